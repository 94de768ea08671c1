/**
 * Learners tell one another how far their logs are, and compare digests of their state (R11): a few times a second for logs that
 * changed, once more when they come to rest, round robin for idle logs, and for all logs when a stream is new.
 */
import { bytesEqual } from '../../../shared/base/batch.ts';
import type { Scheduler } from '../../../shared/base/scheduler.ts';
import type { Replica } from '../../../shared/replica/replica.ts';
import type { LogProgress } from '../../../shared/replica/types.ts';
import { logName, refuse, whole } from '../../../shared/wire/codec/fields.ts';
import type { Digest, Learned } from '../../../shared/wire/gen/synod/v1/learner.ts';
import type { Agreement, Divergence } from './agreement.ts';
import type { FollowedLogs } from '../followed-logs.ts';
import type { Placement } from '../placement.ts';

/** What one learner tells another. */
export interface Comparisons {
  readonly digests: readonly Digest[];
  readonly learned: readonly Learned[];
}

/** The learner whose logs are compared. */
export interface Compared {
  readonly id: number;
  readonly replica: Replica;
  readonly agreement: Agreement;
  readonly followed: FollowedLogs;
  readonly scheduler: Scheduler;
  readonly placement: Placement;
  /** Another learner has all slots of the log below `next`. */
  onKnown(log: string, next: number): void;
  /** Learners agree on more of the log. */
  onAgreed(log: string): void;
  /** More is known about digests that differ, or they no longer do. `agreement` has the verdicts. */
  onDivergence(): void;
}

type Send = (learner: number, comparisons: Comparisons) => void;

const LOGS_A_TICK = 1_000;
/** Logs that have come to rest, in one tick. With the longest names, the message still fits. The others wait for the next tick. */
const RESTED_LOGS_A_TICK = 2_000;
/** Idle logs that are told of in each tick: those on which the others do not agree yet keep the acceptors' journals from being trimmed. */
const IDLE_LOGS_A_TICK = { large: 100, open: 100, agreed: 20 };
/** Idle logs with at least so many bytes have their own turn, so that they do not wait behind small ones. */
const LARGE_BYTES = 64 * 1024;
/** Idle logs that are looked at for each kind. */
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
  /** The learners that are connected, and the logs that each is to be told of. */
  readonly #changed = new Map<number, Set<string>>();
  /** Logs that changed since the last tick. */
  readonly #moving = new Set<string>();
  /** Logs whose ends are to be compared next. The turns of idle logs are too slow for a client that makes many. */
  readonly #rested = new Set<string>();
  /** Each kind has its own turn: a search for the few of one kind would pass over the many of the other. */
  readonly #idle = new Map<IdleKind, Iterator<LogProgress>>();
  /** Logs that do not go on here, and the watermarks that connected learners have answered since. */
  #stalled = new Map<string, Map<number, number>>();
  #divergences: Iterator<Divergence & { readonly log: string }> | undefined;
  #isLoading = false;

  constructor(node: Compared, send: Send) {
    this.#node = node;
    this.#send = send;
  }

  /** A stream to another learner is open: it is told of all logs. */
  up(learner: number): void {
    this.#changed.set(learner, new Set(this.#node.replica.names()));
  }

  down(learner: number): void {
    this.#changed.delete(learner);
    for (const said of this.#stalled.values()) said.delete(learner);
  }

  /** A learner is no longer a member, or began again on an empty disk: see `Agreement.forget`. */
  forget(learner: number): void {
    const { agreement } = this.#node;
    const hadDiverged = agreement.hasDiverged();
    agreement.forget(learner);
    if (hadDiverged) this.#node.onDivergence();
  }

  /** Takes up the divergences that an earlier start has left open, by log. */
  restore(divergences: ReadonlyMap<string, Divergence>): void {
    for (const [log, divergence] of divergences) this.#node.agreement.restore(log, divergence);
    this.#node.onDivergence();
  }

  /** More of a log can be read here. */
  changed(log: string): void {
    for (const logs of this.#changed.values()) logs.add(log);
    this.#moving.add(log);
    this.#rested.delete(log);
  }

  /** These logs do not go on here. The next tick asks how far the others are, unless one has said that it has more. Call it now and then. */
  askAbout(logs: readonly string[]): void {
    this.#stalled = new Map(logs.map((log) => [log, this.#stalled.get(log) ?? new Map<number, number>()]));
    for (const [log, said] of this.#stalled) if (!this.#isFurtherElsewhere(log, said)) this.changed(log);
  }

  /**
   * The stalled logs of which all `connected` learners have answered that they have no more. Silence does not count: a learner that is far
   * behind has many logs that only wait for their turn.
   */
  noFurtherElsewhere(connected: readonly number[]): string[] {
    return [...this.#stalled]
      .filter(([log]) => connected.length > 0 || this.#node.agreement.isAloneWith(log))
      .filter(([log, said]) => connected.every((learner) => said.has(learner)) && !this.#isFurtherElsewhere(log, said))
      .map(([log]) => log);
  }

  #isFurtherElsewhere(log: string, said: ReadonlyMap<number, number>): boolean {
    return Math.max(0, ...said.values()) > (this.#node.replica.progress(log)?.next ?? 0);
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

  /** By log. Open ends for which there is no time left wait for a later tick. */
  #digestsAtRest(logs: readonly string[]): Map<string, Digest | undefined> {
    const digests = new Map<string, Digest | undefined>();
    for (const log of new Set(logs))
      if (digests.size === 0 || this.#node.scheduler.hasTime('member') || this.#openEnd(log) === undefined)
        digests.set(log, this.#atRest(log));
      else this.#rested.add(log);
    return digests;
  }

  /** Takes in what another learner tells, and returns this learner's digests at the same slots. Throws INVALID_ARGUMENT. */
  answer(told: Comparisons): Comparisons {
    const out: Gathered = { digests: [], learned: [] };
    for (const digest of told.digests) this.#answerDigest(out, digest);
    for (const { log } of told.learned) this.#addLearned(out, log);
    return out;
  }

  #answerDigest(out: Gathered, { log, slot, digest: theirs }: Digest): void {
    const here = this.#digestAt(log, slot);
    // Only answers count, and this learner may have asked before the other one got there. So it asks again.
    if (here !== undefined && slot === this.#openEnd(log) && bytesEqual(here, theirs) && !this.#moving.has(log))
      this.#rested.add(log);
    const digest = here === undefined ? this.#newest(log) : { log, slot, digest: here };
    if (digest !== undefined) out.digests.push(digest);
  }

  /** Takes in what another learner tells. Throws INVALID_ARGUMENT. */
  hear(learner: number, { digests, learned }: Comparisons): void {
    const { agreement } = this.#node;
    const hadDiverged = agreement.hasDiverged();
    this.#hearLearned(learner, learned);
    for (const digest of digests) this.#hearDigest(learner, digest);
    // One more digest may make a majority, or end the divergence.
    if (hadDiverged || agreement.hasDiverged()) this.#node.onDivergence();
  }

  #hearLearned(learner: number, learned: readonly Learned[]): void {
    const { replica, agreement, followed } = this.#node;
    for (const report of learned) {
      const { log, watermark, held, source } = report;
      this.#node.placement.onReport(learner, report);
      agreement.reached(learner, log, watermark);
      this.#stalled.get(log)?.set(learner, whole(watermark, 'learned.watermark'));
      // Only acceptors name logs that are not here.
      if (replica.progress(logName(log)) === undefined && followed.find(log)?.fault === undefined) continue;
      agreement.copied(learner, log, source);
      this.#node.onKnown(log, whole(watermark, 'learned.watermark'));
      // Also without its module or without space, so that this learner knows what it lacks.
      if (
        replica.hasMachine(log) ||
        replica.missingMachine(log) !== undefined ||
        followed.find(log)?.lacksSpace === true
      )
        agreement.holds(learner, log, whole(held, 'learned.held'));
    }
  }

  #hearDigest(learner: number, { log, slot, digest }: Digest): void {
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
    // What is damaged counts as nothing until a copy has replaced it, also if digests of it were sent before.
    const progress = followed.find(log)?.isDamaged === true ? undefined : replica.progress(log);
    const { next = 0, held = 0, first = 0, source = 0 } = progress ?? {};
    out.learned.push({ log, watermark: next, held, first, source, placedBy: this.#node.placement.placedBy(log) });
  }

  /** The digest at the end of a log needs its session table. While a large one is being loaded there is none, and a later tick compares it. */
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

  /** The digest at the end of a log that has not moved: once another learner has the same, acceptors may trim all of it. */
  #atRest(log: string): Digest | undefined {
    const slot = this.#openEnd(log);
    const digest = slot === undefined ? undefined : this.#digestAt(log, slot);
    return slot === undefined || digest === undefined ? this.#newest(log) : { log, slot, digest };
  }

  /** The end of a log, unless learners agree up to there. */
  #openEnd(log: string): number | undefined {
    const { replica, agreement } = this.#node;
    const end = replica.progress(log)?.next ?? 0;
    return agreement.agreed(log, end) < end ? end : undefined;
  }

  /** The next logs that have come to rest. Those that changed since the last tick have done so by the next, unless they change again. */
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

  /** This learner's digests in the next divergences, round robin. Those that a majority has decided stay, and there may be thousands. */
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
