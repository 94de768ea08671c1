/**
 * The acceptors that a member inherits from (R17): closed members of the configuration before, until those that answered contain a phase-1
 * and a phase-2 quorum of it; or one complete member of its own.
 */
import { messageOf, SynodError } from '../../base/errors.ts';
import { allLogsMax, isProbeLog, LIMITS } from '../../base/limits.ts';
import { putHex, toHex } from '../../machine/bytes.ts';
import { fromClosed, fromComplete } from '../../paxos/acceptor/inheritance.ts';
import type { Window } from '../../paxos/acceptor/inheritance.ts';
import { fromRivals } from '../../paxos/acceptor/rivals.ts';
import { hasBothQuorums, quorumOf } from '../../paxos/membership/configuration.ts';
import type { Configuration, ConfigurationMember } from '../../paxos/membership/configuration.ts';
import type { Promised } from '../../paxos/messages.ts';
import { isPlausible } from '../../paxos/phase1.ts';
import type { QuorumSystem } from '../../paxos/quorum/quorum.ts';
import type { Clock } from '../../ports/clock.ts';
import type { HandedOver, Source, Wanted } from '../../wire/codec/succession.ts';
import { gather, pause, setOf } from './peer.ts';
import type { Peer } from './peer.ts';
import { SourceCosts } from './source-costs.ts';

/** The position of a source that is complete in the heir's own configuration. */
const COMPLETE = -1;

/** Generous: a member inherits the logs of several acceptors, so it can have more than the limit for new ones (R14). */
const LOGS_MAX = 4 * allLogsMax();

/** How long the others may take to answer in the place of a doubted source. */
const DOUBT_MS = 250;

const TOMBSTONE_BYTES = 16;
/** Tombstones that are packed together. A faulty source could name one at a time, and each array takes some of the heap. */
const PACKED_MIN = 1_000;

/** Answers by the position of their source in the configuration before. */
type Answers<T> = ReadonlyMap<number, T>;

interface Call<T> {
  readonly member: ConfigurationMember;
  readonly answer: Promise<T>;
}

interface Names {
  readonly source: Source;
  readonly logs: readonly string[];
  /** In pages, packed: as texts, the million of each source would take 50 MB of the heap. One may be in several pages. */
  readonly tombstones: readonly Uint8Array[];
}

/** The votes in a log break R8, so no value is safe. Other sources may do better. */
export interface Broken {
  readonly why: string;
}

/** The same, but the answers tell which values to keep. */
export interface Settled extends Window {
  readonly broke: string;
}

type Windows = Map<string, Window | Settled | Broken>;

export interface SourcesOptions {
  /** `inherit.ended.max`. */
  readonly endedMax?: number | undefined;
  /** Without one, the answers of a doubted source are not held back. */
  readonly clock?: Clock;
}

export class Sources {
  /** The most logs that a source had in the last answers of `windows`. */
  logs = 0;
  readonly #previous: Configuration | undefined;
  readonly #own: Configuration;
  readonly #quorum: QuorumSystem | undefined;
  readonly #peerOf: (member: ConfigurationMember) => Peer;
  readonly #clock: Clock | undefined;
  readonly #costs = new SourceCosts();
  readonly #endedMax: number;
  /** How many tombstones each source says that it has, by disk. */
  readonly #ended = new Map<string, number>();
  /** Disks that were waited for in vain, and have not answered since. */
  readonly #silent = new Set<string>();
  /** It has answered as complete, so nobody else is asked for votes while it does. */
  #complete: ConfigurationMember | undefined;

  /** `previous`: undefined if it is not known. Then only complete members count. */
  constructor(
    previous: Configuration | undefined,
    own: Configuration,
    peerOf: (member: ConfigurationMember) => Peer,
    { endedMax = LIMITS.inheritEndedMax, clock }: SourcesOptions = {},
  ) {
    this.#clock = clock;
    this.#endedMax = endedMax;
    this.#previous = previous;
    this.#own = own;
    this.#quorum = previous === undefined ? undefined : quorumOf(previous);
    this.#peerOf = peerOf;
  }

  /** For people: the source that slows the copying, if there is one. */
  get slowness(): string | undefined {
    const [disk, rounds = 0] = this.#costs.slowest ?? [];
    const member = disk === undefined ? undefined : this.#members.get(disk);
    if (member === undefined) return undefined;
    return `acceptor ${String(member.acceptor)} has handed over very little in ${String(rounds)} answers, although more was to come. It is faulty or far behind, or its votes are scattered. If the others are a quorum, stop it until they have handed over`;
  }

  /** By disk. Where a member of both configurations has moved, the newer address counts. */
  get #members(): Map<string, ConfigurationMember> {
    return new Map([...(this.#previous?.members ?? []), ...this.#own.members].map((member) => [member.disk, member]));
  }

  /** All that there is to inherit. Rejects if too few answer. */
  async list(): Promise<Omit<Names, 'source'>> {
    let isWanted = true;
    // All are asked: a list with many made-up names takes longer than the sound ones, and is then not needed.
    this.#complete = undefined;
    const answers = await this.#ask((peer, { disk }) =>
      namesAt(
        peer,
        this.#own.number,
        () => isWanted,
        (count) => {
          this.#checkEnded(disk, count);
        },
      ),
    );
    isWanted = false;
    const lists = [...answers.values()];
    return {
      logs: [...new Set(lists.flatMap(({ logs }) => logs))],
      tombstones: lists.flatMap(({ tombstones }) => tombstones),
    };
  }

  /**
   * The next part of each log. Logs that did not fit into the answers are missing, but never the first. Rejects if too few
   * answer. `bytesMax`: of the values in one record. `mayWait`: for all sources, if the answers of a quorum leave a log broken.
   */
  async windows(wanted: readonly Wanted[], bytesMax: number, mayWait = false): Promise<Windows> {
    const windows = await this.#windows(wanted, bytesMax, false);
    const isBroken = [...windows.values()].some((window) => 'why' in window);
    return mayWait && isBroken ? this.#windows(wanted, bytesMax, true) : windows;
  }

  async #windows(wanted: readonly Wanted[], bytesMax: number, waitsForAll: boolean): Promise<Windows> {
    const answers = await this.#ask(
      async (peer) => withFirstOf(wanted, await peer.handOver(this.#own.number, wanted)),
      ({ pages }) => pages.every(isPlausible),
      waitsForAll,
    );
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
        windows.set(log, orBroken(log, pages, this.#quorum, from, bytesMax));
    }
    const asked = wanted.flatMap(({ log }) => {
      const window = windows.get(log);
      return window !== undefined && 'why' in window ? [] : [{ log, window }];
    });
    this.#costs.count([...answers.values()], asked);
    return windows;
  }

  /**
   * R14. Tombstones that a faulty source has made up stay for good, so sound sources can have any number. With a fixed limit, no later
   * change would complete.
   */
  #checkEnded(disk: string, count: number): void {
    this.#ended.set(disk, count);
    const others = Math.max(0, ...[...this.#ended].map(([each, said]) => (each === disk ? 0 : said)));
    if (count <= others + this.#endedMax) return;
    throw new SynodError(
      'RESOURCE_EXHAUSTED',
      `it names ${String(count)} ended logs, and no other more than ${String(others)}; the limit for the difference is ${String(this.#endedMax)}. It has made them up, or inherited made-up ones. If no other acceptor can take its place, raise inherit.ended.max, and the heap with it`,
    );
  }

  /** With a phase-2 quorum among them, no reader finds a phase-1 quorum in the configuration before any more. */
  #isEnough(positions: readonly number[]): boolean {
    return (
      positions.includes(COMPLETE) || (this.#quorum !== undefined && hasBothQuorums(this.#quorum, setOf(positions)))
    );
  }

  /** Answers that are not `isGood` count only if the others are too few: the fastest source must not make a sound log look broken. */
  async #ask<T extends { readonly source: Source }>(
    call: (peer: Peer, member: ConfigurationMember) => Promise<T>,
    isGood: (answer: T) => boolean = () => true,
    waitsForAll = false,
  ): Promise<Answers<T>> {
    const all = this.#members;
    const { doubted } = this.#costs;
    const asked =
      this.#complete === undefined || this.#complete.disk === doubted ? [...all.values()] : [this.#complete];
    const ask = async (member: ConfigurationMember): Promise<[number, T, ConfigurationMember]> => {
      const answer = await call(this.#peerOf(member), member);
      this.#silent.delete(member.disk);
      return [this.#positionOf(member, answer.source), answer, member];
    };
    const isEnough = (answers: readonly [number, ...unknown[]][]): boolean => this.#isEnough(answers.map(([at]) => at));
    const calls = asked.map((member) => ({ member, answer: ask(member) }));
    const others = calls.filter(({ member }) => member.disk !== doubted && !this.#silent.has(member.disk));
    const { answers: given, failures } = await gather(
      calls.map(({ member, answer }) => [
        member.acceptor,
        member.disk === doubted ? this.#after(others, answer) : answer,
      ]),
      (answers) => !waitsForAll && isEnough(answers.filter(([, answer]) => isGood(answer))),
    );
    const good = given.filter(([, answer]) => isGood(answer));
    // If only one was asked, the next attempt asks the others.
    const answers = isEnough(good) || asked.length < all.size ? good : given;
    const complete = answers.find(([position]) => position === COMPLETE);
    this.#complete = answers === good ? complete?.[2] : undefined;
    if (isEnough(answers)) return new Map((complete ? [complete] : answers).map(([at, answer]) => [at, answer]));
    throw new SynodError(
      'UNAVAILABLE',
      `too few acceptors of configuration ${String(this.#own.number - 1)} hand over their logs, and no other member has them all: ${failures.join('; ')}`,
    );
  }

  /**
   * Holds back the answer of a doubted source, so that the others are taken if they are enough. A dead one is waited for only once: most
   * changes have one, and a sound source that alone is complete is doubted, too.
   */
  async #after<T>(others: readonly Call<T>[], answer: Promise<T>): Promise<T> {
    const given = await answer;
    if (this.#clock === undefined) return given;
    const missing = new Set(others.map(({ member }) => member.disk));
    const ends = others.map((call) => call.answer.then(() => missing.delete(call.member.disk)));
    await Promise.race([Promise.allSettled(ends), pause(this.#clock, DOUBT_MS)]);
    for (const disk of missing) this.#silent.add(disk);
    return given;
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
async function namesAt(
  peer: Peer,
  number: number,
  isWanted: () => boolean,
  checkEnded: (count: number) => void,
): Promise<Names> {
  const [logs, tombstones]: [string[], Uint8Array[]] = [[], []];
  const unpacked: string[] = [];
  let source: Source | undefined;
  for (const list of ['logs', 'tombstones'] as const)
    for (let [more, after, count] = [true, '', 0]; more;) {
      if (!isWanted()) throw new SynodError('CANCELLED', 'enough others have named their logs');
      const page = await peer.list({ number, tombstones: list === 'tombstones', after });
      source ??= page.source;
      if (page.source.disk !== source.disk || page.source.configuration !== source.configuration)
        throw new SynodError('ABORTED', 'it went on to another journal while it named its logs');
      count += page.names.length;
      // The first page tells the length of the list, so one that is too long is not fetched again and again.
      if (list === 'tombstones') checkEnded(Math.max(count, page.total));
      else if (count > LOGS_MAX)
        throw new SynodError(
          'RESOURCE_EXHAUSTED',
          `it names more than ${String(LOGS_MAX)} logs, which no acceptor has`,
        );
      for (const name of page.names) (list === 'logs' ? logs : unpacked).push(name);
      if (unpacked.length >= PACKED_MIN) tombstones.push(packTombstones(unpacked.splice(0)));
      after = page.names.at(-1) ?? after;
      more = page.more;
    }
  if (unpacked.length > 0) tombstones.push(packTombstones(unpacked));
  return { source: source as Source, logs, tombstones };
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

/** A sound source always has room for the first log. An answer without it must not take the place of a slower one in the quorum. */
function withFirstOf([first]: readonly Wanted[], answer: HandedOver): HandedOver {
  if (first === undefined || answer.ended.includes(first.log)) return answer;
  // The last page of a log is the one that `windows` uses.
  const page = answer.pages.findLast(({ log }) => log === first.log);
  if (page !== undefined && continuesAt(page, first.from)) return answer;
  throw new SynodError('UNAVAILABLE', `its answer lacks log "${first.log}" from slot ${String(first.from)} on`);
}

function orBroken(
  log: string,
  pages: Answers<Promised>,
  quorum: QuorumSystem,
  from: number,
  bytesMax: number,
): Window | Settled | Broken {
  try {
    return fromClosed(pages, quorum, from, bytesMax);
  } catch (error) {
    // Nobody needs the values of probes, and not all of their logs can be ended. So those of any source will do.
    const [page] = pages.values();
    if (isProbeLog(log) && page !== undefined) return fromComplete(page, from, bytesMax);
    try {
      return { ...fromRivals(pages, quorum, from, bytesMax), broke: messageOf(error) };
    } catch {
      return { why: messageOf(error) };
    }
  }
}

/** R10: whether the page reports the slots from here on, and at least one of them. */
function continuesAt(page: Promised, from: number): boolean {
  return page.from === Math.max(from, page.floor) && (page.until ?? Infinity) > page.from;
}
