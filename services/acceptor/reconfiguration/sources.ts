/**
 * Fetches logs for a member of a new configuration (R17). The sources are either closed members of the previous
 * configuration, which must include a phase-1 and a phase-2 quorum, or a single member of the new configuration that
 * already has all logs (is "complete").
 */
import { messageOf, SynodError } from '#shared/base/errors.ts';
import { putHex, toHex } from '#shared/machine/bytes.ts';
import { fromClosed, fromComplete } from '#shared/paxos/acceptor/inheritance.ts';
import type { Window } from '#shared/paxos/acceptor/inheritance.ts';
import { hasBothQuorums, quorumOf } from '#shared/membership/configuration.ts';
import type { Configuration, ConfigurationMember } from '#shared/membership/configuration.ts';
import type { Promised, RecordedLearner } from '#shared/paxos/messages.ts';
import type { QuorumSystem } from '#shared/paxos/quorum/quorum.ts';
import type { Source, Wanted } from '#shared/wire/codec/succession.ts';
import { gather, setOf } from '#shared/reconfiguration/peer.ts';
import type { Peer } from '#shared/reconfiguration/peer.ts';

/** Used in place of an index for a source that is a complete member of the new configuration. */
const COMPLETE = -1;

const TOMBSTONE_BYTES = 16;

/** Answers, keyed by their source's index in the previous configuration, or by `COMPLETE`. */
type Answers<T> = ReadonlyMap<number, T>;

interface Names {
  readonly source: Source;
  readonly logs: readonly string[];
  /**
   * Tombstones of ended logs, packed into binary pages. As strings, a million from each source would take 50 MB of
   * heap. A tombstone may appear in several pages.
   */
  readonly tombstones: readonly Uint8Array[];
  readonly learners: readonly RecordedLearner[];
}

/** Marks a log whose votes violate R8, so that no value is safe to copy. A different set of sources may succeed. */
export interface Broken {
  readonly why: string;
}

type Windows = Map<string, Window | Broken>;

export class Sources {
  /** The largest number of logs that any source reported in the last call of `windows`. */
  logs = 0;
  readonly #previous: Configuration | undefined;
  readonly #own: Configuration;
  readonly #quorum: QuorumSystem | undefined;
  readonly #peerOf: (member: ConfigurationMember) => Peer;
  /** A source that answered as complete. While it keeps answering, no other source is asked. */
  #complete: ConfigurationMember | undefined;

  /** `previous` is undefined if that configuration is unknown here. Only complete members can be sources then. */
  constructor(previous: Configuration | undefined, own: Configuration, peerOf: (member: ConfigurationMember) => Peer) {
    this.#previous = previous;
    this.#own = own;
    this.#quorum = previous === undefined ? undefined : quorumOf(previous);
    this.#peerOf = peerOf;
  }

  /** The members of both configurations, keyed by disk id. For a disk that is in both, the newer address wins. */
  get #members(): Map<string, ConfigurationMember> {
    return new Map([...(this.#previous?.members ?? []), ...this.#own.members].map((member) => [member.disk, member]));
  }

  /** Lists all logs, tombstones and recorded learners that must be copied. Rejects if too few sources answer. */
  async list(): Promise<Omit<Names, 'source'>> {
    let isWanted = true;
    const answers = await this.#ask((peer) => fetchNames(peer, this.#own.number, () => isWanted));
    isWanted = false;
    const lists = [...answers.values()];
    return {
      logs: [...new Set(lists.flatMap(({ logs }) => logs))],
      tombstones: lists.flatMap(({ tombstones }) => tombstones),
      learners: lists.flatMap(({ learners }) => learners),
    };
  }

  /**
   * Fetches the next range of slots of each wanted log, as journal records with at most `bytesMax` of values each. Logs
   * that did not fit into the responses are left out, but never the first. Rejects if too few sources answer.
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
      // One source reporting the log as ended must suffice: that source has dropped its votes, and the others alone may
      // not form a quorum.
      if (ended.has(log)) windows.set(log, { records: [{ kind: 'ended', log }], next: undefined });
      else if (complete !== undefined) windows.set(log, fromComplete(complete, from, bytesMax));
      else if (this.#quorum !== undefined && this.#isEnough([...pages.keys()]))
        windows.set(log, orBroken(pages, this.#quorum, from, bytesMax));
    }
    return windows;
  }

  /**
   * Whether these sources suffice. The phase-1 quorum reveals every chosen value. The closed phase-2 quorum ensures
   * that no read can still get a phase-1 quorum in the previous configuration.
   */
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
    // If the complete source has just failed, this clears it, and the next attempt asks all members again.
    this.#complete = complete?.[2];
    if (isEnough(answers)) return new Map((complete ? [complete] : answers).map(([at, answer]) => [at, answer]));
    throw new SynodError(
      'UNAVAILABLE',
      `too few acceptors of configuration ${this.#own.number - 1} hand over their logs, and no other member has them all: ${failures.join('; ')}`,
    );
  }

  /**
   * Returns the source's index in the previous configuration, or `COMPLETE`. Throws if the answer came from an
   * unexpected disk or configuration (R5).
   */
  #positionOf({ disk }: ConfigurationMember, source: Source): number {
    if (source.disk !== disk) throw new SynodError('FAILED_PRECONDITION', `it has disk ${source.disk}, not ${disk}`);
    const of = [this.#previous, this.#own].find((each) => each?.id === source.configuration);
    const position = of?.members.findIndex((member) => member.disk === disk) ?? -1;
    if (position < 0)
      throw new SynodError('FAILED_PRECONDITION', `it answers for configuration ${source.configuration}`);
    return of === this.#own ? COMPLETE : position;
  }
}

/**
 * Pages through one source's log names, then its tombstones. Both lists must come from the same journal: with logs from
 * one and tombstones from another, a log that only the first has ended would be in neither.
 */
async function fetchNames(peer: Peer, number: number, isWanted: () => boolean): Promise<Names> {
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

/** Unpacks a page of tombstones from `Sources.list` into hex strings. */
export function unpackTombstones(page: Uint8Array): string[] {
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

/** R10: whether the page begins exactly at `from` (or at the floor, if that is higher) and covers at least one slot. */
function continuesAt(page: Promised, from: number): boolean {
  return page.from === Math.max(from, page.floor) && (page.until ?? Infinity) > page.from;
}
