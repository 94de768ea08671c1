/** Hands out what a journal holds to acceptors that inherit from it (R17). */
import { assert } from '../../../shared/base/assert.ts';
import { partitionPoint } from '../../../shared/base/search.ts';
import type { Promised } from '../../../shared/paxos/messages.ts';
import type { HandedOver, Listed, Listing, Source, Wanted } from '../../../shared/wire/codec/succession.ts';
import type { Core } from '../core.ts';
import { CALL_MS } from '../../../shared/reconfiguration/peer.ts';

/** Names in one answer. */
const NAMES_MAX = 4_000;
/** An answer ends before the page that would take it beyond this. The first page always fits. */
const ANSWER_BYTES = 2 * 1024 * 1024;
const RANGE_BYTES = 64;

export class TransferSource {
  readonly #core: Core;
  readonly #source: Source;
  /**
   * Sorted, by the configuration of the new members. They do not get out of date: new members in the journal's own configuration need what was there
   * when the acceptor became complete, and those in the next one ask only when it is closed.
   */
  readonly #lists = new Map<number, { readonly logs: readonly string[]; tombstones?: readonly string[] }>();

  constructor(core: Core, source: Source) {
    this.#core = core;
    this.#source = source;
  }

  async list({ number, tombstones, after }: Listing): Promise<Listed> {
    const { calls } = this.#core;
    const { state } = this.#core.machine;
    // Events that begin a log may still wait before the one that closes the journal.
    if (!this.#lists.has(number))
      await calls.ask(CALL_MS.handOver, (from) => ({ kind: 'inherit', from, records: [], learners: [] }));
    const lists = this.#lists.get(number) ?? { logs: [...state.logs.keys()].sort() };
    this.#lists.set(number, lists);
    // The tombstones come second: a log that is ended in between is in both lists, and never in neither.
    const all = tombstones ? (lists.tombstones ??= [...state.tombstones].sort()) : lists.logs;
    const first = partitionPoint(all, (name) => name <= after);
    const names = all.slice(first, first + NAMES_MAX);
    return { source: this.#source, names, more: first + names.length < all.length, learners: state.learners };
  }

  /** One page of each log, as far as they fit. All of it is durable (R3). */
  async pages(logs: readonly Wanted[]): Promise<HandedOver> {
    const answer = {
      source: this.#source,
      pages: new Array<Promised>(),
      ended: new Array<string>(),
      logs: this.#core.machine.state.logCount,
    };
    let bytes = 0;
    for (const some of this.#groups(logs)) {
      for (const page of await Promise.all(some.map((wanted) => this.#page(wanted)))) {
        if (typeof page === 'string') answer.ended.push(page);
        else if ((bytes += bytesOf(page)) > ANSWER_BYTES && answer.pages.length > 0) return answer;
        else answer.pages.push(page);
      }
    }
    return answer;
  }

  /** Logs that are read at a time. They share their reads of the journal, and hold about as much as one answer takes. */
  *#groups(logs: readonly Wanted[]): Iterable<Wanted[]> {
    let [group, bytes] = [new Array<Wanted>(), 0];
    for (const wanted of logs) {
      group.push(wanted);
      const kept = this.#core.machine.state.logs.get(wanted.log)?.index ?? { bytes: 0, records: 0 };
      bytes += kept.bytes + kept.records * RANGE_BYTES;
      if (bytes < ANSWER_BYTES) continue;
      yield group;
      [group, bytes] = [[], 0];
    }
    yield group;
  }

  /** The name of the log if it was ended. */
  async #page({ log, from: slot }: Wanted): Promise<Promised | string> {
    const answer = await this.#core.calls.ask(CALL_MS.handOver, (from) => ({ kind: 'hand-over', from, log, slot }));
    if (answer.kind === 'rejected') return log;
    assert(answer.kind === 'promised', 'R17', () => `a request to hand over was answered by ${answer.kind}`);
    return answer;
  }
}

function bytesOf({ log, votes }: Promised): number {
  return votes.reduce((sum, { batch }) => sum + RANGE_BYTES + batch.bytes.length, RANGE_BYTES + log.length);
}
