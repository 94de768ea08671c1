/**
 * Writes a backup. In each round it lists the logs of one learner of each group, and writes what is new in them as a segment. It asks
 * as a learner that is behind would, but nobody counts it as a voter or a holder, and nobody waits for it. Every segment is a point of the
 * whole cluster, so none is written while a group with a store cannot be read.
 */
import type { Clock } from '../../shared/base/clock.ts';
import { SynodError } from '../../shared/base/errors.ts';
import { isProbeLog } from '../../shared/base/limits.ts';
import type { Log } from '../../shared/base/log.ts';
import { sleep } from '../../shared/base/retry.ts';
import { readCatalog, segmentName, snapshotName } from '../../shared/backup/catalog.ts';
import type { Catalog } from '../../shared/backup/catalog.ts';
import { isFull, isLost, writeFile } from '../../shared/backup/file.ts';
import type { Frame } from '../../shared/backup/file.ts';
import { LABEL, readLabel } from '../../shared/backup/label.ts';
import type { Target } from '../../shared/backup/target.ts';
import { MACHINE_LOG_PREFIX } from '../../shared/machine/machines.ts';
import type { Placement } from '../../shared/membership/groups.ts';
import { newId } from '../../shared/process/clock.ts';
import { COPY_LAYOUT } from '../../shared/replica/copies.ts';
import { GroupedSource, Uncovered } from './groups.ts';
import { framesOf } from './learner.ts';
import type { Learner, Listing, Source } from './learner.ts';
import { claim, FILE_WEIGHT, resume } from './resume.ts';
import type { Position } from './resume.ts';
import { prune } from './retention.ts';
import { takeSnapshot } from './snapshot.ts';
import type { Snapshot } from './snapshot.ts';

export interface FollowerPorts {
  readonly target: Target;
  /** For each learner, what opens a connection to it. Asked again after each failure. */
  readonly findLearners: () => Promise<readonly (() => Learner)[]>;
  readonly log: Log;
  readonly clock: Clock;
  readonly unixMs: () => number;
}

export interface FollowerSettings {
  readonly intervalMs: number;
  readonly snapshotMs: number;
  readonly keepMs: number;
}

/** While nothing happens, an empty segment says so this often. Milliseconds. */
export const IDLE_MS = 10_000;
/** Every so many segments name the ends of all logs, so a restart reads no more than these. */
const ALL_ENDS_EVERY = 64;
/** A snapshot is due when the segments since the last one weigh twice as much as that, and at least this. */
const WEIGHT_MIN = 64 * 1024 * 1024;
/** With very many logs, to list them takes at most this part of a learner's time. */
const LISTING_PART = 0.1;

/** What can fail, with the words for it. A failure is reported until the same kind of work has succeeded. */
const FAILURES = {
  segment: 'a segment could not be written',
  snapshot: 'a snapshot could not be written',
  loss: 'a file is lost, so a new snapshot is needed',
  retention: 'old files could not be removed',
} as const;
type FailureKind = keyof typeof FAILURES;

/** No further round would help. */
class Refusal extends SynodError {}

export class Follower {
  /** Since the start. */
  readonly counts = { segments: 0, snapshots: 0, gaps: 0, failures: 0, lost: 0, removed: 0 };
  readonly #failures = new Map<FailureKind, string>();
  readonly #ports: FollowerPorts;
  readonly #settings: FollowerSettings;
  readonly #writer = newId();
  readonly #stop = new AbortController();
  /** Empty until the target is taken. */
  #cluster = '';
  #position: Position = { number: 0, ends: undefined, base: undefined, restorableAt: undefined };
  #learner: Chosen | undefined;
  /** Whether the next round goes to the next learner. */
  #mustMove = true;
  /** Counts all moves to another learner, and the rounds that have failed in a row. */
  #turn = 0;
  #tried = 0;
  #listingMs = 0;
  #writtenAt = -Infinity;
  /** The placements as of the last segment, in JSON. Undefined if they are not known. */
  #recorded: string | undefined;
  /** Which stores cannot be read, until a listing succeeds. A round that begins at a learner of their group fails without naming them. */
  #uncovered: string | undefined;
  /** The snapshot that is being written, or that waits for the segment that completes it. */
  #snapshot: { readonly learner: Source; taken?: Snapshot } | undefined;
  #snapshotAfter = -Infinity;
  /** Snapshots and retention, one after the other. Rounds go on meanwhile. */
  #background: Promise<void> = Promise.resolve();
  #isPruneQueued = false;

  constructor(ports: FollowerPorts, settings: FollowerSettings) {
    this.#ports = ports;
    this.#settings = settings;
  }

  /** The id of the cluster; undefined until a learner has answered, and the target is taken. */
  get cluster(): string | undefined {
    return this.#cluster === '' ? undefined : this.#cluster;
  }

  /** The time of the newest point that can be restored, in milliseconds since 1970; undefined if none is known. */
  get restorableAt(): number | undefined {
    return this.#position.restorableAt;
  }

  /** Why the backup cannot do its work at present; undefined while it works. */
  get failure(): string | undefined {
    return this.#failures.size === 0 ? undefined : [...this.#failures.values()].join('; ');
  }

  /** Lists the backup. If a file between the last snapshot and the last segment is gone, a new snapshot becomes due. */
  async survey(): Promise<Catalog> {
    // Rounds go on during the listing, so only what was written before it must be in it.
    const { base, number } = this.#position;
    const catalog = await readCatalog(this.#ports.target);
    const chain = catalog.chains.find(({ bases }) => bases.some(({ name }) => name === base?.name));
    if (base !== undefined && base === this.#position.base && (chain?.segments.at(-1)?.number ?? 0) < number)
      this.#loseBase(catalog.missing.at(-1) ?? `segment ${number} is missing`);
    return catalog;
  }

  /** Resolves once the signal has come. Rejects if the target is not this follower's, or the settings are wrong. */
  async run(signal: AbortSignal): Promise<void> {
    const { clock } = this.#ports;
    const stop = (): void => {
      this.#stop.abort();
      this.#learner?.connected.close();
      this.#dropSnapshot();
    };
    signal.addEventListener('abort', stop);
    try {
      while (!signal.aborted) {
        const began = clock.now();
        // The next learner is asked at once, unless all have just failed.
        if (!(await this.round()) && this.#tried <= (this.#learner?.among ?? 0)) continue;
        const pauseMs = Math.max(this.#settings.intervalMs, Math.min(IDLE_MS, this.#listingMs / LISTING_PART));
        await sleep(clock, Math.max(0, began + pauseMs - clock.now()), signal);
      }
    } finally {
      stop();
      await this.#background;
    }
  }

  /** Resolves when no snapshot and no retention is under way. */
  settled(): Promise<void> {
    return this.#background;
  }

  /** Writes one segment, if one is due. False if that failed; the next round then asks another learner. Rejects as `run`. */
  async round(): Promise<boolean> {
    try {
      const { connected, among } = await this.#connect();
      if (this.#cluster === '') await this.#takeTarget(await connected.cluster());
      await this.#checkSnapshot();
      // Once all learners have been tried, a log that is in trouble everywhere must not hold up the others.
      const { number } = this.#position;
      await this.#follow(connected, this.#tried < among && among > 1);
      // It has the number of the segment that was just written.
      if (this.#position.number > number && this.#isSnapshotDue()) this.#beginSnapshot(connected.fork());
      this.#tried = 0;
      this.#failures.delete('segment');
      return true;
    } catch (error) {
      if (this.#stop.signal.aborted) return false;
      if (!(error instanceof SynodError) || error instanceof Refusal || (this.#cluster === '' && isWrongSetup(error)))
        throw error;
      if (error instanceof Uncovered) this.#uncovered = error.message;
      // A learner that restarts is no failure of the backup as long as another one can still be asked.
      this.#fail('segment', this.#uncovered ?? error.message, ++this.#tried > (this.#learner?.among ?? 0));
      if (isFull(error) && this.#cluster !== '') this.#queuePrune();
      this.#mustMove = true;
      return false;
    }
  }

  #fail(kind: FailureKind, cause: string, isReported = true): void {
    this.counts.failures++;
    if (isReported) this.#failures.set(kind, `${FAILURES[kind]}: ${cause}`);
    this.#ports.log.warn({ learner: this.#learner?.connected.address, error: cause }, FAILURES[kind]);
  }

  /** Without its snapshot no new segment can be restored, so this does not wait for the next survey. */
  async #checkSnapshot(): Promise<void> {
    const { base } = this.#position;
    if (base !== undefined && !(await this.#ports.target.has(base.name))) this.#loseBase(`${base.name} is missing`);
  }

  #loseBase(cause: string): void {
    this.#position.base = undefined;
    this.#position.restorableAt = undefined;
    this.counts.lost++;
    this.#fail('loss', cause);
  }

  async #connect(): Promise<Chosen> {
    if (this.#learner !== undefined && !this.#mustMove) return this.#learner;
    this.#learner?.connected.close();
    const all = await this.#ports.findLearners();
    const at = this.#turn++ % all.length;
    const [open, ...others] = [...all.slice(at), ...all.slice(0, at)];
    if (open === undefined || this.#stop.signal.aborted) throw new SynodError('UNAVAILABLE', 'no learner is known');
    this.#mustMove = false;
    return (this.#learner = { connected: new GroupedSource(open, others), among: all.length });
  }

  async #takeTarget(cluster: string): Promise<void> {
    const { target, log } = this.#ports;
    const catalog = await claim(target, { cluster, writer: this.#writer }, () => this.#prune());
    const position = await resume(catalog, (what) => {
      log.warn({ what }, 'a file of the backup is lost');
    });
    this.#position = position;
    this.#cluster = cluster;
    log.info({ cluster, to: target.where, segment: position.number }, 'following');
    // The time to keep may be shorter than before this start.
    this.#queuePrune();
  }

  /** Also notices a target that was emptied, or is no longer mounted. */
  async #requireOwnTarget(): Promise<void> {
    const { target } = this.#ports;
    const { writer } = await readLabel(target).catch((error: unknown) => {
      throw isLost(error)
        ? new Refusal('FAILED_PRECONDITION', `the backup is no longer there: ${error.message}`)
        : error;
    });
    if (writer !== this.#writer)
      throw new Refusal(
        'FAILED_PRECONDITION',
        `another follower has taken over ${target.where} (${LABEL}): run only one`,
      );
  }

  /** `isChoosy`: rejects if another learner may have more. */
  async #follow(learner: Source, isChoosy: boolean): Promise<void> {
    const { clock, unixMs, log } = this.#ports;
    const position = this.#position;
    // Only a listing that is later than the snapshot knows of the logs that ended while it was taken.
    const taken = this.#snapshot?.taken;
    const began = clock.now();
    const listing = await learner.list(this.#cluster);
    this.#uncovered = undefined;
    const time = unixMs();
    this.#listingMs = clock.now() - began;
    const logs = listing.logs.filter(({ log: name, applied }) => applied > 0 && !isProbeLog(name));
    const { ends } = position;
    const endOf = (name: string): number => ends?.get(name) ?? 0;
    const applied = new Map(logs.map((each) => [each.log, each.applied]));
    const behind = ends && (await this.#behind(learner, applied, ends));
    // The rows of a plain log hold all that its limits keep. Those of a state machine would hide the points before them.
    const dropped =
      ends && logs.find((each) => each.first > endOf(each.log) && each.log.startsWith(MACHINE_LOG_PREFIX));
    const doubt = listing.doubt ?? behind ?? (dropped && `it has dropped entries of log "${dropped.log}"`);
    if (doubt !== undefined && isChoosy) throw new SynodError('UNAVAILABLE', `another learner may have more: ${doubt}`);
    if (ends === undefined || dropped !== undefined) {
      if (dropped !== undefined) {
        log.warn({ log: dropped.log }, 'the backup has a gap: the learners no longer have the entries that it lacks');
        this.counts.gaps++;
      }
      return this.#writeGap(time, applied);
    }
    const news = logs.filter((each) => each.applied > endOf(each.log));
    const isCovered = ([name, end]: [string, number]): boolean =>
      !ends.has(name) || Math.max(endOf(name), applied.get(name) ?? 0) >= end;
    const completes = taken !== undefined && [...taken.ends].every(isCovered) ? taken : undefined;
    const { placements } = listing;
    const isMoved = JSON.stringify(placements) !== this.#recorded;
    const isIdle = news.length === 0 && !isMoved && completes === undefined && !this.#isSnapshotDue();
    if (!isIdle || clock.now() - this.#writtenAt >= IDLE_MS)
      await this.#writeSegment(learner, { time, news, ends, completes, placements, isMoved });
  }

  /** Forgets the logs that were ended. Returns in which other one the learner is behind the backup, if in any. */
  async #behind(
    learner: Source,
    applied: ReadonlyMap<string, number>,
    ends: Map<string, number>,
  ): Promise<string | undefined> {
    let behind: string | undefined;
    for (const [log, end] of ends)
      if (!applied.has(log) && (await learner.isEnded(this.#cluster, log))) ends.delete(log);
      else if ((applied.get(log) ?? 0) < end) behind = `it is behind the backup in log "${log}"`;
    return behind;
  }

  async #writeGap(time: number, ends: Map<string, number>): Promise<void> {
    const position = this.#position;
    // For good, even if the write seems to fail: the file may be there.
    position.ends = undefined;
    position.base = undefined;
    this.#dropSnapshot();
    const index = { cluster: this.#cluster, ends: [...ends], hasAllEnds: true };
    await this.#write({ time, isGap: true, completes: undefined }, [{ $case: 'index', value: index }]);
    position.ends = ends;
  }

  async #writeSegment(learner: Source, round: Round): Promise<void> {
    const { time, news, ends, completes, placements, isMoved } = round;
    const position = this.#position;
    const cluster = this.#cluster;
    const reached = new Map<string, number>();
    let weight = FILE_WEIGHT;
    async function* frames(): AsyncGenerator<Frame> {
      for (const { log, first, applied } of news) {
        const layout = first === 0 || log.startsWith(MACHINE_LOG_PREFIX) ? 0 : COPY_LAYOUT;
        const question = { log, from: ends.get(log) ?? 0, layout, whole: false };
        for await (const frame of framesOf(learner, cluster, question, applied)) {
          if (frame.$case === 'header') reached.set(log, frame.value.to);
          if (frame.$case === 'batch') weight += frame.value.values.length;
          if (frame.$case === 'rows') for (const { value } of frame.value.rows) weight += value.length;
          yield frame;
        }
      }
      // Retention keeps the segments from a base on, so one that completes a snapshot names all ends, too.
      const hasAllEnds = completes !== undefined || (position.number + 1) % ALL_ENDS_EVERY === 0;
      const named = hasAllEnds ? new Map([...ends, ...reached]) : reached;
      const revisions = completes && [...completes.revisions];
      const placed = isMoved || hasAllEnds ? placements : undefined;
      yield { $case: 'index', value: { cluster, ends: [...named], hasAllEnds, revisions, placements: placed } };
    }
    // A write that seems to fail may leave its file, with placements that the next segment must correct.
    if (isMoved) this.#recorded = undefined;
    await this.#write({ time, isGap: false, completes: completes?.number }, frames());
    this.#recorded = JSON.stringify(placements);
    for (const [log, end] of reached) ends.set(log, end);
    if (completes !== undefined) this.#complete(completes, time);
    if (position.base === undefined) return;
    position.base.weight += weight;
    position.restorableAt = time;
  }

  async #write(
    named: { readonly time: number; readonly isGap: boolean; readonly completes: number | undefined },
    frames: AsyncIterable<Frame> | Iterable<Frame>,
  ): Promise<void> {
    await this.#requireOwnTarget();
    await writeFile(this.#ports.target, segmentName({ ...named, number: this.#position.number + 1 }), frames);
    this.#position.number++;
    this.#writtenAt = this.#ports.clock.now();
    this.counts.segments++;
  }

  #isSnapshotDue(): boolean {
    if (this.#snapshot !== undefined || this.#ports.clock.now() < this.#snapshotAfter) return false;
    const { base } = this.#position;
    if (base === undefined || base.weight >= Math.max(WEIGHT_MIN, 2 * base.bytes)) return true;
    return Math.abs(this.#ports.unixMs() - base.time) >= this.#settings.snapshotMs;
  }

  #beginSnapshot(learner: Source): void {
    const { target, clock } = this.#ports;
    const after = { number: this.#position.number, ends: new Map(this.#position.ends) };
    const snapshot: { readonly learner: Source; taken?: Snapshot } = (this.#snapshot = { learner });
    // Expired files go first, because the disk may have no room for the snapshot beside them.
    this.#queuePrune();
    this.#inBackground('snapshot', async () => {
      const began = clock.now();
      try {
        snapshot.taken = await takeSnapshot(target, learner, this.#cluster, after);
      } catch (error) {
        if (this.#snapshot !== snapshot) return;
        this.#snapshot = undefined;
        // Attempts that fail take at most half of the time, and go to the learners in turn.
        this.#snapshotAfter = 2 * clock.now() - began;
        this.#mustMove = true;
        throw error;
      } finally {
        learner.close();
      }
    });
  }

  #dropSnapshot(): void {
    this.#snapshot?.learner.close();
    this.#snapshot = undefined;
  }

  #complete({ number, bytes }: Snapshot, time: number): void {
    this.#snapshot = undefined;
    this.#failures.delete('snapshot');
    this.#failures.delete('loss');
    this.#position.base = { name: snapshotName(number), time, bytes, weight: 0 };
    this.counts.snapshots++;
    this.#ports.log.info({ snapshot: number, bytes }, 'a snapshot is complete');
    this.#queuePrune();
  }

  #queuePrune(): void {
    if (this.#isPruneQueued) return;
    this.#isPruneQueued = true;
    this.#inBackground('retention', () => {
      this.#isPruneQueued = false;
      return this.#prune();
    });
  }

  async #prune(): Promise<void> {
    const files = await prune(this.#ports.target, {
      keepMs: this.#settings.keepMs,
      pending: this.#snapshot?.taken?.number,
      onDamaged: (snapshot, cause) => {
        if (snapshot === this.#position.base?.name) this.#loseBase(cause);
        else this.#ports.log.warn({ what: cause }, 'a file of the backup is lost');
      },
      signal: this.#stop.signal,
    });
    this.#failures.delete('retention');
    this.counts.removed += files;
    if (files > 0) this.#ports.log.info({ files }, 'old files are removed');
  }

  #inBackground(kind: FailureKind, work: () => Promise<void>): void {
    this.#background = this.#background.then(work).catch((error: unknown) => {
      if (!(error instanceof SynodError)) throw error;
      this.#fail(kind, error.message);
    });
  }
}

interface Chosen {
  readonly connected: GroupedSource;
  /** How many learners there are. */
  readonly among: number;
}

interface Round {
  readonly time: number;
  /** The logs that have more than the backup. */
  readonly news: Listing['logs'];
  readonly ends: Map<string, number>;
  readonly completes: Snapshot | undefined;
  readonly placements: readonly Placement[];
  /** Whether the placements may differ from those of the last segment. */
  readonly isMoved: boolean;
}

/** At the start, these mean a wrong setting, a wrong credential or a wrong target. */
function isWrongSetup({ code }: SynodError): boolean {
  return ['INVALID_ARGUMENT', 'FAILED_PRECONDITION', 'PERMISSION_DENIED', 'DATA_LOSS'].includes(code);
}
