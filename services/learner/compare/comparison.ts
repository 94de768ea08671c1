/**
 * The exchange in which learners report their log positions and compare digests (R11). A log is reported in every tick
 * in which it changed, and once more when it becomes idle. Idle logs are reported round robin, and all logs when a
 * stream opens.
 */
import { bytesEqual } from '#shared/base/batch.ts';
import type { Scheduler } from '#shared/base/scheduler.ts';
import type { Replica } from '#shared/replica/replica.ts';
import type { LogProgress } from '#shared/replica/types.ts';
import { logName, refuse, whole } from '#shared/wire/codec/fields.ts';
import type { Digest, Learned } from '#shared/wire/gen/synod/v1/learner.ts';
import type { Agreement, Divergence } from './agreement.ts';
import type { FollowedLogs } from '../followed-logs.ts';
import type { Placement } from '../placement.ts';

/** The digests and log positions that one learner sends to another. */
export interface Comparisons {
  readonly digests: readonly Digest[];
  readonly learned: readonly Learned[];
}

/** The parts of the learner node that the comparison uses. */
export interface Compared {
  readonly id: number;
  readonly replica: Replica;
  readonly agreement: Agreement;
  readonly followed: FollowedLogs;
  readonly scheduler: Scheduler;
  readonly placement: Placement;
  /** Called when another learner reports that it has all slots of the log below `next`. */
  onKnown(log: string, next: number): void;
  /** Called when the slot up to which another learner has the same digest has risen. */
  onAgreed(log: string): void;
  /** Called when a digest mismatch has appeared, changed or ended. The verdicts are in `agreement`. */
  onDivergence(): void;
}

type Send = (learner: number, comparisons: Comparisons) => void;

const LOGS_A_TICK = 1_000;
/** Maximum number of newly idle logs reported in one tick, so that the message fits even with the longest names. */
const RESTED_LOGS_A_TICK = 2_000;
/**
 * How many idle logs of each kind are reported per tick. Logs whose end is not confirmed yet (`large` and `open`) get
 * more turns, because they keep the acceptors from trimming their journals.
 */
const IDLE_LOGS_A_TICK = { large: 100, open: 100, agreed: 20 };
/**
 * Unconfirmed idle logs of at least this many bytes have their own round robin, so that they do not wait behind small
 * ones.
 */
const LARGE_BYTES = 64 * 1024;
/** Maximum number of logs examined per tick in the search for idle logs of one kind. */
const LOOKED_AT_A_TICK = 5_000;
const DIGEST_BYTES = 32;

type IdleKind = keyof typeof IDLE_LOGS_A_TICK;

interface Gathered {
  readonly digests: Digest[];
  readonly learned: Learned[];
}

export class Comparison {
  readonly #node: Compared;
  readonly #send: Send;
  /** For each connected learner, the logs that are yet to be reported to it. */
  readonly #changed = new Map<number, Set<string>>();
  /** Logs that changed since the last tick. */
  readonly #moving = new Set<string>();
  /**
   * Logs that have just become idle, whose end digests are compared next. The round robin would be too slow when a
   * client creates many logs.
   */
  readonly #rested = new Set<string>();
  /**
   * The round robin position for each kind of idle log. With a shared one, the search for a rare kind would skip the
   * turns of a common kind.
   */
  readonly #idle = new Map<IdleKind, Iterator<LogProgress>>();
  /**
   * For each log that is stalled here, the applied positions that connected learners have reported since, by learner
   * id.
   */
  #stalled = new Map<string, Map<number, number>>();
  #divergences: Iterator<Divergence & { readonly log: string }> | undefined;
  #isLoading = false;

  constructor(node: Compared, send: Send) {
    this.#node = node;
    this.#send = send;
  }

  /** Call this when a stream to another learner opens. All logs are then reported to it. */
  up(learner: number): void {
    this.#changed.set(learner, new Set(this.#node.replica.names()));
  }

  down(learner: number): void {
    this.#changed.delete(learner);
    for (const positions of this.#stalled.values()) positions.delete(learner);
  }

  /** Discards a learner's digests, because it has left the cluster or has started again on an empty disk. */
  forget(learner: number): void {
    const { agreement } = this.#node;
    const hadDiverged = agreement.hasDiverged();
    agreement.forget(learner);
    if (hadDiverged) this.#node.onDivergence();
  }

  /** Restores the unresolved divergences, by log, that were saved before this process started. */
  restore(divergences: ReadonlyMap<string, Divergence>): void {
    for (const [log, divergence] of divergences) this.#node.agreement.restore(log, divergence);
    this.#node.onDivergence();
  }

  /** Marks a log to be reported to all connected learners in the next tick. */
  changed(log: string): void {
    for (const logs of this.#changed.values()) logs.add(log);
    this.#moving.add(log);
    this.#rested.delete(log);
  }

  /**
   * Sets the logs that are stalled here. The next tick asks the other learners for their positions in each, unless one
   * is already known to be ahead. Call this periodically.
   */
  askAbout(logs: readonly string[]): void {
    this.#stalled = new Map(logs.map((log) => [log, this.#stalled.get(log) ?? new Map<number, number>()]));
    for (const [log, positions] of this.#stalled) if (!this.#isFurtherElsewhere(log, positions)) this.changed(log);
  }

  /**
   * Returns the stalled logs in which all `connected` learners have reported being no further ahead. A missing response
   * does not count, because a learner that is far behind has many logs that are merely waiting for their turn.
   */
  noFurtherElsewhere(connected: readonly number[]): string[] {
    return [...this.#stalled]
      .filter(([log]) => connected.length > 0 || this.#node.agreement.isAloneWith(log))
      .filter(
        ([log, positions]) =>
          connected.every((learner) => positions.has(learner)) && !this.#isFurtherElsewhere(log, positions),
      )
      .map(([log]) => log);
  }

  #isFurtherElsewhere(log: string, positions: ReadonlyMap<number, number>): boolean {
    return Math.max(0, ...positions.values()) > (this.#node.replica.progress(log)?.next ?? 0);
  }

  /** Call every `compare.interval`. */
  tick(): void {
    const rested = this.#someRested();
    const diverged = this.#someDiverged();
    const idle = [...this.#someIdle('large'), ...this.#someIdle('open'), ...this.#someIdle('agreed')];
    const atRest = this.#digestsAtRest(this.#changed.size > 0 ? [...rested, ...idle] : []);
    for (const [learner, changed] of this.#changed) {
      const out: Gathered = { digests: [], learned: [] };
      for (const digest of diverged) this.#add(out, digest.log, digest);
      const moved = new Set<string>();
      for (const log of changed) {
        if (moved.size >= LOGS_A_TICK) break;
        changed.delete(log);
        moved.add(log);
        this.#add(out, log, this.#newest(log));
      }
      for (const [log, digest] of atRest) if (!moved.has(log) || rested.has(log)) this.#add(out, log, digest);
      if (out.learned.length + out.digests.length > 0) this.#send(learner, out);
    }
  }

  /**
   * Computes the end digests of idle logs, by name. If the time slice runs out, the remaining unconfirmed logs wait for
   * a later tick.
   */
  #digestsAtRest(logs: readonly string[]): Map<string, Digest | undefined> {
    const digests = new Map<string, Digest | undefined>();
    for (const log of new Set(logs))
      if (digests.size === 0 || this.#node.scheduler.hasTime('member') || this.#openEnd(log) === undefined)
        digests.set(log, this.#atRest(log));
      else this.#rested.add(log);
    return digests;
  }

  /**
   * Builds the response to another learner's message: this learner's digests at the same slots, and its positions.
   * Throws INVALID_ARGUMENT.
   */
  answer(received: Comparisons): Comparisons {
    const out: Gathered = { digests: [], learned: [] };
    for (const digest of received.digests) this.#answerDigest(out, digest);
    for (const { log } of received.learned) this.#addLearned(out, log);
    return out;
  }

  #answerDigest(out: Gathered, { log, slot, digest: theirs }: Digest): void {
    const here = this.#digestAt(log, slot);
    // Only responses are compared, and this learner may have asked before the other one reached the log's end. Now that
    // the digests match, ask again.
    if (here !== undefined && slot === this.#openEnd(log) && bytesEqual(here, theirs) && !this.#moving.has(log))
      this.#rested.add(log);
    const digest = here === undefined ? this.#newest(log) : { log, slot, digest: here };
    if (digest !== undefined) out.digests.push(digest);
  }

  /** Records another learner's positions, and compares its digests with the local ones. Throws INVALID_ARGUMENT. */
  receive(learner: number, { digests, learned }: Comparisons): void {
    const { agreement } = this.#node;
    const hadDiverged = agreement.hasDiverged();
    this.#receivePositions(learner, learned);
    for (const digest of digests) this.#receiveDigest(learner, digest);
    // One more digest may make a majority, or end the divergence.
    if (hadDiverged || agreement.hasDiverged()) this.#node.onDivergence();
  }

  #receivePositions(learner: number, learned: readonly Learned[]): void {
    const { replica, agreement, followed } = this.#node;
    for (const report of learned) {
      const { log, watermark, held, source } = report;
      this.#node.placement.onReport(learner, report);
      agreement.reached(learner, log, watermark);
      this.#stalled.get(log)?.set(learner, whole(watermark, 'learned.watermark'));
      // Ignore a log that this learner does not know: it learns of new logs only from acceptors.
      if (replica.progress(logName(log)) === undefined && followed.find(log)?.fault === undefined) continue;
      agreement.copied(learner, log, source);
      this.#node.onKnown(log, whole(watermark, 'learned.watermark'));
      // Record the peer's durable position also if this learner lacks the log's module or disk space, so that it knows
      // what it is missing.
      if (
        replica.hasMachine(log) ||
        replica.missingMachine(log) !== undefined ||
        followed.find(log)?.lacksSpace === true
      )
        agreement.holds(learner, log, whole(held, 'learned.held'));
    }
  }

  #receiveDigest(learner: number, { log, slot, digest }: Digest): void {
    if (digest.length !== DIGEST_BYTES)
      refuse(`a digest has ${digest.length} bytes: ${String(DIGEST_BYTES)} are needed`);
    const mine = this.#node.placement.isPeer(learner, log) ? this.#digestAt(log, slot) : undefined;
    if (mine === undefined || slot === 0) return;
    const { id, replica, agreement } = this.#node;
    if (agreement.compare(learner, log, slot, mine, digest)) this.#node.onAgreed(log);
    if (replica.progress(log)?.source === 0 || !agreement.isConfirmed(log)) return;
    replica.confirm(log);
    agreement.copied(id, log, 0);
    this.changed(log);
  }

  #add(out: Gathered, log: string, digest: Digest | undefined): void {
    this.#addLearned(out, log);
    if (digest !== undefined) out.digests.push(digest);
  }

  #addLearned(out: Gathered, log: string): void {
    const { replica, followed } = this.#node;
    // Report a damaged log as empty until a copy has replaced it, even if its digests were sent before.
    const progress = followed.find(log)?.isDamaged === true ? undefined : replica.progress(log);
    const { next = 0, held = 0, first = 0, source = 0 } = progress ?? {};
    out.learned.push({ log, watermark: next, held, first, source, placedBy: this.#node.placement.placedBy(log) });
  }

  /**
   * Returns a log's digest at `slot`. The digest at a log's end needs the session table. If that takes more than one
   * step to load, this returns undefined, and a later tick makes the comparison.
   */
  #digestAt(log: string, slot: number): Uint8Array | undefined {
    const { replica, scheduler } = this.#node;
    if (replica.needsLoadForDigest(log, slot)) {
      const steps = replica.load(log);
      if (this.#isLoading) return undefined;
      this.#isLoading = steps.next().done !== true;
      if (this.#isLoading)
        return void scheduler.run('background', 'comparison', steps).then(() => (this.#isLoading = false));
    }
    return replica.digestAt(log, slot);
  }

  /** The digest at the last checkpoint. */
  #newest(log: string): Digest | undefined {
    const slot = this.#node.replica.lastCheckpoint(log);
    const digest = slot === 0 ? undefined : this.#node.replica.digestAt(log, slot);
    return digest === undefined ? undefined : { log, slot, digest };
  }

  /**
   * Returns the digest at the end of an idle log, so that acceptors can trim all of it once another learner matches.
   * Falls back to the last checkpoint.
   */
  #atRest(log: string): Digest | undefined {
    const slot = this.#openEnd(log);
    const digest = slot === undefined ? undefined : this.#digestAt(log, slot);
    return slot === undefined || digest === undefined ? this.#newest(log) : { log, slot, digest };
  }

  /** Returns the end of a log, or undefined if another learner has already confirmed the digest there. */
  #openEnd(log: string): number | undefined {
    const { replica, agreement } = this.#node;
    const end = replica.progress(log)?.next ?? 0;
    return agreement.agreed(log, end) < end ? end : undefined;
  }

  /**
   * Takes the next logs that have become idle and whose end is unconfirmed. Logs that changed since the last tick are
   * queued for the next, unless they change again.
   */
  #someRested(): Set<string> {
    const out = new Set<string>();
    for (const log of this.#rested) {
      if (out.size >= RESTED_LOGS_A_TICK) break;
      this.#rested.delete(log);
      if (this.#openEnd(log) !== undefined) out.add(log);
    }
    for (const log of this.#moving) this.#rested.add(log);
    this.#moving.clear();
    return out;
  }

  /**
   * Returns this learner's digests for the next divergences, round robin. There may be thousands, because those that a
   * majority has decided stay on the list.
   */
  #someDiverged(): Digest[] {
    const out: Digest[] = [];
    this.#divergences ??= this.#node.agreement.divergences()[Symbol.iterator]();
    while (this.#divergences !== undefined && out.length < LOGS_A_TICK) {
      const next = this.#divergences.next();
      if (next.done === true) this.#divergences = undefined;
      else out.push({ log: next.value.log, slot: next.value.slot, digest: next.value.mine });
    }
    return out;
  }

  /** The next few logs of a kind, round robin. */
  #someIdle(kind: IdleKind): string[] {
    const { agreement, replica } = this.#node;
    const out: string[] = [];
    const logs = this.#idle.get(kind) ?? replica.logs()[Symbol.iterator]();
    this.#idle.set(kind, logs);
    for (let looked = 0; looked < LOOKED_AT_A_TICK && out.length < IDLE_LOGS_A_TICK[kind]; looked++) {
      const next = logs.next();
      if (next.done === true) {
        this.#idle.delete(kind);
        break;
      }
      const { log, held, bytes } = next.value;
      const open = bytes >= LARGE_BYTES ? 'large' : 'open';
      if (kind === (agreement.agreed(log, held) < held ? open : 'agreed')) out.push(log);
    }
    return out;
  }
}
