/** Serves the contents of one journal to the members of a new configuration that copy from it (R17). */
import { assert } from '#shared/base/assert.ts';
import { partitionPoint } from '#shared/base/search.ts';
import type { Promised } from '#shared/paxos/messages.ts';
import type { HandedOver, Listed, Listing, Source, Wanted } from '#shared/wire/codec/succession.ts';
import type { Core } from '../core.ts';
import { CALL_MS } from '#shared/reconfiguration/peer.ts';

/** Maximum number of log names or tombstones in one response. */
const NAMES_MAX = 4_000;
/** Size limit of a response. The first page is always included, even if it is larger. */
const ANSWER_BYTES = 2 * 1024 * 1024;
const RANGE_BYTES = 64;

export class TransferSource {
  readonly #core: Core;
  readonly #source: Source;
  /**
   * Cached sorted lists, keyed by the number of the callers' configuration. They never need refreshing: members of this
   * journal's own configuration need only what existed when this acceptor finished copying, and members of the next one
   * ask only after the journal is closed.
   */
  readonly #lists = new Map<number, { readonly logs: readonly string[]; tombstones?: readonly string[] }>();

  constructor(core: Core, source: Source) {
    this.#core = core;
    this.#source = source;
  }

  async list({ number, tombstones, after }: Listing): Promise<Listed> {
    const { calls } = this.#core;
    const { state } = this.#core.machine;
    // Post an empty event as a barrier. Events that create logs may still be in the inbox, ahead of the one that closes
    // the journal.
    if (!this.#lists.has(number))
      await calls.ask(CALL_MS.handOver, (from) => ({ kind: 'inherit', from, records: [], learners: [] }));
    const lists = this.#lists.get(number) ?? { logs: [...state.logs.keys()].sort() };
    this.#lists.set(number, lists);
    // Take the snapshot of the tombstones after that of the logs. A log that is ended in between then appears in both
    // lists, rather than in neither.
    const all = tombstones ? (lists.tombstones ??= [...state.tombstones].sort()) : lists.logs;
    const first = partitionPoint(all, (name) => name <= after);
    const names = all.slice(first, first + NAMES_MAX);
    return { source: this.#source, names, more: first + names.length < all.length, learners: state.learners };
  }

  /**
   * Returns one page of votes for each requested log, for as many logs as fit into a response. All of it is durable
   * (R3).
   */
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

  /**
   * Splits the logs into groups of about one response's size. The logs of a group are loaded together, and share their
   * journal reads.
   */
  *#groups(logs: readonly Wanted[]): Iterable<Wanted[]> {
    let [group, bytes] = [new Array<Wanted>(), 0];
    for (const wanted of logs) {
      group.push(wanted);
      const size = this.#core.machine.state.logs.get(wanted.log)?.index ?? { bytes: 0, records: 0 };
      bytes += size.bytes + size.records * RANGE_BYTES;
      if (bytes < ANSWER_BYTES) continue;
      yield group;
      [group, bytes] = [[], 0];
    }
    yield group;
  }

  /** Returns one page of a log's votes, or the log's name if it was ended. */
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
