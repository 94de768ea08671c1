/**
 * The acceptors that a member inherits from (R17): closed members of the configuration before, until those that answered contain a phase-1
 * and a phase-2 quorum of it; or one complete member of its own.
 */
import { messageOf, SynodError } from '../../../shared/base/errors.ts';
import { putHex, toHex } from '../../../shared/machine/bytes.ts';
import { fromClosed, fromComplete } from '../../../shared/paxos/acceptor/inheritance.ts';
import type { Window } from '../../../shared/paxos/acceptor/inheritance.ts';
import { hasBothQuorums, quorumOf } from '../../../shared/membership/configuration.ts';
import type { Configuration, ConfigurationMember } from '../../../shared/membership/configuration.ts';
import type { Promised, RecordedLearner } from '../../../shared/paxos/messages.ts';
import type { QuorumSystem } from '../../../shared/paxos/quorum/quorum.ts';
import type { Source, Wanted } from '../../../shared/wire/codec/succession.ts';
import { gather, setOf } from '../../../shared/reconfiguration/peer.ts';
import type { Peer } from '../../../shared/reconfiguration/peer.ts';

/** The position of a source that is complete in the new member's own configuration. */
const COMPLETE = -1;

const TOMBSTONE_BYTES = 16;

/** Answers by the position of their source in the configuration before. */
type Answers<T> = ReadonlyMap<number, T>;

interface Names {
  readonly source: Source;
  readonly logs: readonly string[];
  /** In pages, packed: as texts, the million of each source would take 50 MB of the heap. One may be in several pages. */
  readonly tombstones: readonly Uint8Array[];
  readonly learners: readonly RecordedLearner[];
}

/** The votes in a log break R8, so no value is safe. Other sources may do better. */
export interface Broken {
  readonly why: string;
}

type Windows = Map<string, Window | Broken>;

export class Sources {
  /** The most logs that a source had in the last answers of `windows`. */
  logs = 0;
  readonly #previous: Configuration | undefined;
  readonly #own: Configuration;
  readonly #quorum: QuorumSystem | undefined;
  readonly #peerOf: (member: ConfigurationMember) => Peer;
  /** It has answered as complete, so nobody else is asked while it does. */
  #complete: ConfigurationMember | undefined;

  /** `previous`: undefined if it is not known. Then only complete members count. */
  constructor(previous: Configuration | undefined, own: Configuration, peerOf: (member: ConfigurationMember) => Peer) {
    this.#previous = previous;
    this.#own = own;
    this.#quorum = previous === undefined ? undefined : quorumOf(previous);
    this.#peerOf = peerOf;
  }

  /** By disk. Where a member of both configurations has moved, the newer address counts. */
  get #members(): Map<string, ConfigurationMember> {
    return new Map([...(this.#previous?.members ?? []), ...this.#own.members].map((member) => [member.disk, member]));
  }

  /** All that there is to inherit. Rejects if too few answer. */
  async list(): Promise<Omit<Names, 'source'>> {
    let isWanted = true;
    const answers = await this.#ask((peer) => namesAt(peer, this.#own.number, () => isWanted));
    isWanted = false;
    const lists = [...answers.values()];
    return {
      logs: [...new Set(lists.flatMap(({ logs }) => logs))],
      tombstones: lists.flatMap(({ tombstones }) => tombstones),
      learners: lists.flatMap(({ learners }) => learners),
    };
  }

  /**
   * The next part of each log. Logs that did not fit into the answers are missing, but never the first. Rejects if too few
   * answer. `bytesMax`: of the values in one record.
   */
  async windows(wanted: readonly Wanted[], bytesMax: number): Promise<Windows> {
    const answers = await this.#ask((peer) => peer.handOver(this.#own.number, wanted));
    this.logs = Math.max(...[...answers.values()].map(({ logs }) => logs));
    const ended = new Set([...answers.values()].flatMap((answer) => answer.ended));
    const byLog = new Map(wanted.map(({ log }) => [log, new Map<number, Promised>()]));
    for (const [position, { pages }] of answers) for (const page of pages) byLog.get(page.log)?.set(position, page);
    const windows: Windows = new Map();
    for (const { log, from } of wanted) {
      const pages = new Map([...(byLog.get(log) ?? [])].filter(([, page]) => continuesAt(page, from)));
      const complete = pages.get(COMPLETE);
      // One acceptor that says so must be enough: it has dropped its votes, and the others may be too few without them.
      if (ended.has(log)) windows.set(log, { records: [{ kind: 'ended', log }], next: undefined });
      else if (complete !== undefined) windows.set(log, fromComplete(complete, from, bytesMax));
      else if (this.#quorum !== undefined && this.#isEnough([...pages.keys()]))
        windows.set(log, orBroken(pages, this.#quorum, from, bytesMax));
    }
    return windows;
  }

  /** With a phase-2 quorum among them, no reader finds a phase-1 quorum in the configuration before any more. */
  #isEnough(positions: readonly number[]): boolean {
    return (
      positions.includes(COMPLETE) || (this.#quorum !== undefined && hasBothQuorums(this.#quorum, setOf(positions)))
    );
  }

  async #ask<T extends { readonly source: Source }>(call: (peer: Peer) => Promise<T>): Promise<Answers<T>> {
    const asked = this.#complete === undefined ? [...this.#members.values()] : [this.#complete];
    const ask = async (member: ConfigurationMember): Promise<[number, T, ConfigurationMember]> => {
      const answer = await call(this.#peerOf(member));
      return [this.#positionOf(member, answer.source), answer, member];
    };
    const isEnough = (answers: readonly [number, ...unknown[]][]): boolean => this.#isEnough(answers.map(([at]) => at));
    const { answers, failures } = await gather(
      asked.map((member) => [member.acceptor, ask(member)]),
      isEnough,
    );
    const complete = answers.find(([position]) => position === COMPLETE);
    // If only that one was asked and has failed, the next attempt asks the others.
    this.#complete = complete?.[2];
    if (isEnough(answers)) return new Map((complete ? [complete] : answers).map(([at, answer]) => [at, answer]));
    throw new SynodError(
      'UNAVAILABLE',
      `too few acceptors of configuration ${this.#own.number - 1} hand over their logs, and no other member has them all: ${failures.join('; ')}`,
    );
  }

  /** Throws if the answer is from another disk or configuration than was meant (R5). */
  #positionOf({ disk }: ConfigurationMember, source: Source): number {
    if (source.disk !== disk) throw new SynodError('FAILED_PRECONDITION', `it has disk ${source.disk}, not ${disk}`);
    const of = [this.#previous, this.#own].find((each) => each?.id === source.configuration);
    const position = of?.members.findIndex((member) => member.disk === disk) ?? -1;
    if (position < 0)
      throw new SynodError('FAILED_PRECONDITION', `it answers for configuration ${source.configuration}`);
    return of === this.#own ? COMPLETE : position;
  }
}

/** Both lists must come from the same journal: a log that only one source has ended would be in neither if another one named the tombstones. */
async function namesAt(peer: Peer, number: number, isWanted: () => boolean): Promise<Names> {
  const [logs, tombstones]: [string[], Uint8Array[]] = [[], []];
  let source: Source | undefined;
  let learners: readonly RecordedLearner[] = [];
  for (const list of ['logs', 'tombstones'] as const)
    for (let [more, after] = [true, '']; more;) {
      if (!isWanted()) throw new SynodError('CANCELLED', 'enough others have named their logs');
      const page = await peer.list({ number, tombstones: list === 'tombstones', after });
      source ??= page.source;
      if (page.source.disk !== source.disk || page.source.configuration !== source.configuration)
        throw new SynodError('ABORTED', 'it went on to another journal while it named its logs');
      if (list === 'logs') logs.push(...page.names);
      else if (page.names.length > 0) tombstones.push(packTombstones(page.names));
      after = page.names.at(-1) ?? after;
      ({ more, learners } = page);
    }
  return { source: source as Source, logs, tombstones, learners };
}

function packTombstones(tombstones: readonly string[]): Uint8Array {
  const page = new Uint8Array(TOMBSTONE_BYTES * tombstones.length);
  for (const [at, tombstone] of tombstones.entries()) putHex(page, TOMBSTONE_BYTES * at, tombstone);
  return page;
}

/** The tombstones in a page of `Sources.list`. */
export function tombstonesIn(page: Uint8Array): string[] {
  const length = page.length / TOMBSTONE_BYTES;
  return Array.from({ length }, (_, at) => toHex(page.subarray(TOMBSTONE_BYTES * at, TOMBSTONE_BYTES * (at + 1))));
}

function orBroken(pages: Answers<Promised>, quorum: QuorumSystem, from: number, bytesMax: number): Window | Broken {
  try {
    return fromClosed(pages, quorum, from, bytesMax);
  } catch (error) {
    return { why: messageOf(error) };
  }
}

/** R10: whether the page reports the slots from here on, and at least one of them. */
function continuesAt(page: Promised, from: number): boolean {
  return page.from === Math.max(from, page.floor) && (page.until ?? Infinity) > page.from;
}
