/**
 * The follower continuously copies a cluster's logs into a backup. Each round lists the logs at one learner of each
 * group, and writes their new entries as a segment file. It uses the same calls as a learner that is catching up, but
 * is not a member, so the cluster never waits for it. Each segment is a restore point for the whole cluster, so none is
 * written while a group that has a store is unreachable.
 */
import type { Clock } from '#shared/base/clock.ts';
import { SynodError } from '#shared/base/errors.ts';
import { isProbeLog } from '#shared/base/limits.ts';
import type { Log } from '#shared/base/log.ts';
import { sleep } from '#shared/base/retry.ts';
import { readCatalog, segmentName, snapshotName } from '#shared/backup/catalog.ts';
import type { Catalog } from '#shared/backup/catalog.ts';
import { isFull, isLost, writeFile } from '#shared/backup/file.ts';
import type { Frame } from '#shared/backup/file.ts';
import { LABEL, readLabel } from '#shared/backup/label.ts';
import type { Target } from '#shared/backup/target.ts';
import { MACHINE_LOG_PREFIX } from '#shared/machine/machines.ts';
import type { Placement } from '#shared/membership/groups.ts';
import { newId } from '#shared/process/clock.ts';
import { COPY_LAYOUT } from '#shared/replica/copies.ts';
import { GroupedSource, Uncovered } from './groups.ts';
import { copyFrames } from './learner.ts';
import type { Learner, Listing, Source } from './learner.ts';
import { claim, FILE_WEIGHT, resume } from './resume.ts';
import type { Position } from './resume.ts';
import { prune } from './retention.ts';
import { takeSnapshot } from './snapshot.ts';
import type { Snapshot } from './snapshot.ts';

export interface FollowerPorts {
  readonly target: Target;
  /** Returns a function for each learner that connects to it. It is called again after each failure. */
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

/**
 * While no log changes, an empty segment is written at this interval, in milliseconds, to show that the backup is
 * current.
 */
export const IDLE_MS = 10_000;
/** One segment in this many records the end of every log, so a restart reads at most this many segments. */
const ALL_ENDS_EVERY = 64;
/** A new snapshot is due once the segments since the last one weigh twice its size, and at least this many bytes. */
const WEIGHT_MIN = 64 * 1024 * 1024;
/** With very many logs, rounds are spaced out so that listing them takes at most this fraction of a learner's time. */
const LISTING_PART = 0.1;

/** The kinds of failure, with their messages. A failure is reported until the same kind of work succeeds. */
const FAILURES = {
  segment: 'a segment could not be written',
  snapshot: 'a snapshot could not be written',
  loss: 'a file is lost, so a new snapshot is needed',
  retention: 'old files could not be removed',
} as const;
type FailureKind = keyof typeof FAILURES;

/** A fatal error, which retrying cannot fix. */
class Refusal extends SynodError {}

export class Follower {
  /** Event counts since the process started. */
  readonly counts = { segments: 0, snapshots: 0, gaps: 0, failures: 0, lost: 0, removed: 0 };
  readonly #failures = new Map<FailureKind, string>();
  readonly #ports: FollowerPorts;
  readonly #settings: FollowerSettings;
  readonly #writer = newId();
  readonly #stop = new AbortController();
  /** The cluster's id; empty until the target has been claimed. */
  #cluster = '';
  #position: Position = { number: 0, ends: undefined, base: undefined, restorableAt: undefined };
  #learner: Chosen | undefined;
  /** Whether the next round must connect to the next learner. */
  #mustMove = true;
  /** `#turn` counts the switches to another learner, and `#tried` the consecutive failed rounds. */
  #turn = 0;
  #tried = 0;
  #listingMs = 0;
  #writtenAt = -Infinity;
  /** The placements as of the last segment, as JSON; undefined if they are unknown. */
  #recorded: string | undefined;
  /**
   * The error that names the stores whose group is unreachable, kept until a listing succeeds. It is reported instead
   * of later errors, because a round that starts at a learner of that group fails without naming the stores.
   */
  #uncovered: string | undefined;
  /** The snapshot in progress. `taken` is set once it is written, while it waits for the segment that completes it. */
  #snapshot: { readonly learner: Source; taken?: Snapshot } | undefined;
  #snapshotAfter = -Infinity;
  /** The queue of snapshots and retention passes. They run one at a time, concurrently with the rounds. */
  #background: Promise<void> = Promise.resolve();
  #isPruneQueued = false;

  constructor(ports: FollowerPorts, settings: FollowerSettings) {
    this.#ports = ports;
    this.#settings = settings;
  }

  /** The cluster's id; undefined until a learner has responded and the target has been claimed. */
  get cluster(): string | undefined {
    return this.#cluster === '' ? undefined : this.#cluster;
  }

  /** The time of the newest point that can be restored, in milliseconds since 1970; undefined if none is known. */
  get restorableAt(): number | undefined {
    return this.#position.restorableAt;
  }

  /** The errors that currently affect the backup; undefined while it is healthy. */
  get failure(): string | undefined {
    return this.#failures.size === 0 ? undefined : [...this.#failures.values()].join('; ');
  }

  /** Lists the backup's files. If the last snapshot or a later segment is missing, a new snapshot becomes due. */
  async survey(): Promise<Catalog> {
    // Capture the position first. Rounds continue during the listing, so it need only contain what was written before
    // it began.
    const { base, number } = this.#position;
    const catalog = await readCatalog(this.#ports.target);
    const chain = catalog.chains.find(({ bases }) => bases.some(({ name }) => name === base?.name));
    if (base !== undefined && base === this.#position.base && (chain?.segments.at(-1)?.number ?? 0) < number)
      this.#loseBase(catalog.missing.at(-1) ?? `segment ${number} is missing`);
    return catalog;
  }

  /**
   * Runs rounds until `signal` aborts. Rejects if the target belongs to another follower or cluster, or the settings
   * are wrong.
   */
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
        // After a failed round, try the next learner without a pause, unless all of them have just failed.
        if (!(await this.round()) && this.#tried <= (this.#learner?.learnerCount ?? 0)) continue;
        const pauseMs = Math.max(this.#settings.intervalMs, Math.min(IDLE_MS, this.#listingMs / LISTING_PART));
        await sleep(clock, Math.max(0, began + pauseMs - clock.now()), signal);
      }
    } finally {
      stop();
      await this.#background;
    }
  }

  /** Resolves when the queued snapshots and retention passes have finished. */
  settled(): Promise<void> {
    return this.#background;
  }

  /**
   * Writes one segment if one is due. Returns false on a failure, and the next round then uses another learner. Rejects
   * on the same fatal errors as `run`.
   */
  async round(): Promise<boolean> {
    try {
      const { connected, learnerCount } = await this.#connect();
      if (this.#cluster === '') await this.#claimTarget(await connected.cluster());
      await this.#checkSnapshot();
      // Reject a learner that may be behind only until all have been tried. A log that is stuck on every learner must
      // not block the backup of the others.
      const { number } = this.#position;
      await this.#follow(connected, this.#tried < learnerCount && learnerCount > 1);
      // Start a snapshot only right after writing a segment, because it is named after that segment's number.
      if (this.#position.number > number && this.#isSnapshotDue()) this.#beginSnapshot(connected.fork());
      this.#tried = 0;
      this.#failures.delete('segment');
      return true;
    } catch (error) {
      if (this.#stop.signal.aborted) return false;
      if (!(error instanceof SynodError) || error instanceof Refusal || (this.#cluster === '' && isWrongSetup(error)))
        throw error;
      if (error instanceof Uncovered) this.#uncovered = error.message;
      // Report the failure only once every learner has failed. One restarting learner is not a failure of the backup.
      this.#fail('segment', this.#uncovered ?? error.message, ++this.#tried > (this.#learner?.learnerCount ?? 0));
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

  /**
   * Checks that the last snapshot still exists. This runs every round instead of waiting for a survey, because no new
   * segment can be restored without it.
   */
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
    return (this.#learner = { connected: new GroupedSource(open, others), learnerCount: all.length });
  }

  async #claimTarget(cluster: string): Promise<void> {
    const { target, log } = this.#ports;
    const catalog = await claim(target, { cluster, writer: this.#writer }, () => this.#prune());
    const position = await resume(catalog, (what) => {
      log.warn({ what }, 'a file of the backup is lost');
    });
    this.#position = position;
    this.#cluster = cluster;
    log.info({ cluster, to: target.where, segment: position.number }, 'following');
    // Run retention now, because `keep` may have been lowered since the last run.
    this.#queuePrune();
  }

  /**
   * Throws a fatal error unless the label still names this process as the writer. This also detects a target that was
   * emptied or unmounted.
   */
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

  /**
   * Lists the learner's logs, and writes a segment or a gap if one is due. With `rejectsLagging`, rejects instead if
   * another learner may be further ahead.
   */
  async #follow(learner: Source, rejectsLagging: boolean): Promise<void> {
    const { clock, unixMs, log } = this.#ports;
    const position = this.#position;
    // Read this before listing. Only a listing made after the snapshot can complete it, because only that shows which
    // logs ended meanwhile.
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
    // Look for a state machine's log whose next entries the learner has already dropped, which forces a gap. A plain
    // log can be copied as rows instead, since those contain all its retained entries. A state machine's rows are only
    // its latest state, so the points in between could not be restored.
    const dropped =
      ends && logs.find((each) => each.first > endOf(each.log) && each.log.startsWith(MACHINE_LOG_PREFIX));
    const doubt = listing.doubt ?? behind ?? (dropped && `it has dropped entries of log "${dropped.log}"`);
    if (doubt !== undefined && rejectsLagging)
      throw new SynodError('UNAVAILABLE', `another learner may have more: ${doubt}`);
    if (ends === undefined || dropped !== undefined) {
      if (dropped !== undefined) {
        log.warn({ log: dropped.log }, 'the backup has a gap: the learners no longer have the entries that it lacks');
        this.counts.gaps++;
      }
      return this.#writeGap(time, applied);
    }
    const grown = logs.filter((each) => each.applied > endOf(each.log));
    const isCovered = ([name, end]: [string, number]): boolean =>
      !ends.has(name) || Math.max(endOf(name), applied.get(name) ?? 0) >= end;
    const completes = taken !== undefined && [...taken.ends].every(isCovered) ? taken : undefined;
    const { placements } = listing;
    const isMoved = JSON.stringify(placements) !== this.#recorded;
    const isIdle = grown.length === 0 && !isMoved && completes === undefined && !this.#isSnapshotDue();
    if (!isIdle || clock.now() - this.#writtenAt >= IDLE_MS)
      await this.#writeSegment(learner, { time, grown, ends, completes, placements, isMoved });
  }

  /** Removes ended logs from `ends`. Returns a message if the learner is behind the backup in any other log. */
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
    // Reset the position before the write, and leave it reset on a failure, because the gap file may exist anyway.
    position.ends = undefined;
    position.base = undefined;
    this.#dropSnapshot();
    const index = { cluster: this.#cluster, ends: [...ends], hasAllEnds: true };
    await this.#write({ time, isGap: true, completes: undefined }, [{ $case: 'index', value: index }]);
    position.ends = ends;
  }

  async #writeSegment(learner: Source, round: Round): Promise<void> {
    const { time, grown, ends, completes, placements, isMoved } = round;
    const position = this.#position;
    const cluster = this.#cluster;
    const reached = new Map<string, number>();
    let weight = FILE_WEIGHT;
    async function* frames(): AsyncGenerator<Frame> {
      for (const { log, first, applied } of grown) {
        const layout = first === 0 || log.startsWith(MACHINE_LOG_PREFIX) ? 0 : COPY_LAYOUT;
        const question = { log, from: ends.get(log) ?? 0, layout, whole: false };
        for await (const frame of copyFrames(learner, cluster, question, applied)) {
          if (frame.$case === 'header') reached.set(log, frame.value.to);
          if (frame.$case === 'batch') weight += frame.value.values.length;
          if (frame.$case === 'rows') for (const { value } of frame.value.rows) weight += value.length;
          yield frame;
        }
      }
      // A segment that completes a snapshot also records all ends, because retention may delete all segments before
      // that snapshot.
      const hasAllEnds = completes !== undefined || (position.number + 1) % ALL_ENDS_EVERY === 0;
      const named = hasAllEnds ? new Map([...ends, ...reached]) : reached;
      const revisions = completes && [...completes.revisions];
      const placed = isMoved || hasAllEnds ? placements : undefined;
      yield { $case: 'index', value: { cluster, ends: [...named], hasAllEnds, revisions, placements: placed } };
    }
    // A write that reports failure may still have stored these placements. Mark them unknown, so that the next segment
    // records them again.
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
    // Delete expired files first, because the disk may have no room for the snapshot otherwise.
    this.#queuePrune();
    this.#inBackground('snapshot', async () => {
      const began = clock.now();
      try {
        snapshot.taken = await takeSnapshot(target, learner, this.#cluster, after);
      } catch (error) {
        if (this.#snapshot !== snapshot) return;
        this.#snapshot = undefined;
        // Wait as long as the failed attempt took, so that failures use at most half of the time, and retry at the next
        // learner.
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
  /** The number of known learners. */
  readonly learnerCount: number;
}

interface Round {
  readonly time: number;
  /** The logs with entries that the backup lacks. */
  readonly grown: Listing['logs'];
  readonly ends: Map<string, number>;
  readonly completes: Snapshot | undefined;
  readonly placements: readonly Placement[];
  /** Whether the placements may differ from those of the last segment. */
  readonly isMoved: boolean;
}

/** Whether an error during startup indicates a wrong setting, credential or target, so that retrying is pointless. */
function isWrongSetup({ code }: SynodError): boolean {
  return ['INVALID_ARGUMENT', 'FAILED_PRECONDITION', 'PERMISSION_DENIED', 'DATA_LOSS'].includes(code);
}
