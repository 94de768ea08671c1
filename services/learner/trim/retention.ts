/**
 * Drops old entries: automatically from state machine logs and probe logs, and from other logs according to the
 * operators' retention policies.
 */
import { isProbeLog } from '#shared/base/limits.ts';
import type { Scheduler, Steps } from '#shared/base/scheduler.ts';
import { decodeJson, encodeJson } from '#shared/machine/json.ts';
import { RETENTION_LOG } from '#shared/machine/machines.ts';
import { parsePolicyChange, endedBy, hasLimits } from '#shared/machine/retention.ts';
import type { Retention as Limits, RetentionList } from '#shared/machine/retention.ts';
import type { Replica } from '#shared/replica/replica.ts';
import type { Barrier } from '../barrier.ts';
import type { CopySource } from '../copy/source.ts';
import type { CopyLimits } from '../copy/receive.ts';
import type { FollowedLogs } from '../followed-logs.ts';
import type { EndedLogs } from './ended.ts';

interface Node {
  readonly replica: Replica;
  readonly followed: FollowedLogs;
  readonly copies: CopySource;
  readonly barrier: Barrier;
  readonly ended: EndedLogs;
  readonly scheduler: Scheduler;
  readonly copyLimits: CopyLimits;
  readonly isStopping: boolean;
}

/**
 * Maximum bytes of log entries retained for all stores and state machines together. They need their own limit, because
 * no quota covers them and they include refused commands.
 */
export const KEPT_BYTES_MAX = 128 * 1024 * 1024;
const BARRIER_MS = 5_000;
/**
 * R14: while this many bytes are unsaved, no log is loaded just to drop its entries, because that would write its
 * session rows too.
 */
export const UNSAVED_BYTES = 4 * 1024 * 1024;

export class Retention {
  readonly #node: Node;
  readonly #keptBytesMax: number;
  readonly #onFatal: (error: unknown) => void;
  /** The operators' retention policies, by log. They are read on first use, which is slow if there are very many. */
  #limits: Map<string, Limits> | undefined;
  #isDropping = false;

  constructor(node: Node, keptBytesMax: number, onFatal: (error: unknown) => void) {
    this.#node = node;
    this.#keptBytesMax = keptBytesMax;
    this.#onFatal = onFatal;
  }

  /** The number of logs with a retention policy, including logs that have no values yet. */
  get size(): number {
    return this.#readLimits().size;
  }

  /** Updates the cached policies, and drops an ended log, after a command of the retention log was applied. */
  onCommand(command: Uint8Array, result: Uint8Array): void {
    const { log, kept } = parsePolicyChange(command, result);
    if (kept.ended === true) this.#limits?.delete(log);
    else this.#limits?.set(log, kept);
    const ended = endedBy(command);
    if (ended !== undefined) this.#node.ended.drop(ended);
  }

  /** Discards the cached policies. Call this after a copy has replaced the retention log. */
  readAgain(): void {
    this.#limits = undefined;
  }

  /**
   * Drops old entries of state machine logs, whose effects are in their rows. The latest are kept only for learners
   * that are slightly behind, and the largest logs are cut first. Call this before each save, so that entries are
   * dropped as fast as new ones arrive.
   */
  boundMachineLogs(): void {
    const { replica, copies, copyLimits } = this.#node;
    const logs = replica.logsWithRows().sort((a, b) => a.bytes - b.bytes);
    const needed = copies.needed();
    let left = this.#keptBytesMax;
    for (const [at, { log, bytes }] of logs.entries()) {
      const share = left / (logs.length - at);
      if (replica.hasMachine(log))
        this.#retainAtOnce(log, { below: 0, slots: copyLimits.nearSlots, bytes: share }, needed.get(log));
      left -= Math.min(bytes, share);
    }
  }

  /** Drops all entries of a state machine's log, except those that this learner or a running copy still needs. */
  dropAll(log: string): void {
    this.#retainAtOnce(log, { below: Infinity }, this.#node.copies.needed().get(log));
  }

  /**
   * Starts a background pass that applies the retention policies, unless one is running. Call this about once a second.
   */
  tick(): void {
    if (this.#isDropping) return;
    this.#isDropping = true;
    this.#dropByLimits().then(() => (this.#isDropping = false), this.#onFatal);
  }

  /**
   * Drops entries of a state machine's log without yielding. Its session table loads quickly, because only learners
   * have sessions there.
   */
  #retainAtOnce(log: string, limits: Limits, upTo?: number): void {
    for (const _pause of this.#retain(log, limits, upTo));
  }

  *#retain(log: string, limits: Limits, upTo?: number): Steps<void> {
    const { replica } = this.#node;
    if (replica.retain(log, limits, upTo) || replica.unsavedBytes >= UNSAVED_BYTES) return;
    for (const _pause of replica.load(log)) {
      yield;
      if (this.#node.isStopping) return;
    }
    replica.retain(log, limits, upTo);
  }

  async #dropByLimits(): Promise<void> {
    const { replica, barrier, copyLimits } = this.#node;
    const ends = new Map<string, number>();
    const certain: [string, Limits][] = [];
    for (const log of replica.names())
      if (isProbeLog(log)) certain.push([log, { below: 0, slots: copyLimits.nearSlots }]);
    for (const [log, { below, slots = Infinity, bytes = Infinity }] of this.#readLimits()) {
      const has = replica.progress(log);
      if (has !== undefined && has.first < below) certain.push([log, { below }]);
      if (has !== undefined && (has.next - has.first > slots || has.bytes > bytes)) ends.set(log, has.next);
    }
    await this.#inBackground(certain, ([log, limits]) => this.#retain(log, limits));
    if (ends.size === 0) return;
    // A command that is not applied here yet may have lifted a limit. So catch up on the retention log first, and then
    // drop only entries that existed before that.
    const isCurrent = await barrier.linearizable(RETENTION_LOG, Infinity, BARRIER_MS).then(
      () => true,
      () => false,
    );
    if (isCurrent)
      await this.#inBackground(ends, ([log, end]) =>
        this.#retain(log, this.#readLimits().get(log) ?? { below: 0 }, end),
      );
  }

  #inBackground<T>(items: Iterable<T>, work: (item: T) => Steps<void>): Promise<void> {
    const node = this.#node;
    function* all(): Steps<void> {
      for (const item of items) {
        if (node.isStopping) return;
        yield* work(item);
        yield;
      }
    }
    return node.scheduler.run('background', 'retention', all());
  }

  /**
   * Returns the retention policies. They are read once, and `onCommand` keeps them current. If the retention log is
   * stopped before that, there are none.
   */
  #readLimits(): ReadonlyMap<string, Limits> {
    const { replica, followed } = this.#node;
    const limits = new Map<string, Limits>();
    if (this.#limits !== undefined) return this.#limits;
    if (replica.progress(RETENTION_LOG) === undefined || followed.stopOf(RETENTION_LOG) !== undefined) return limits;
    try {
      let more = replica.view(RETENTION_LOG, hasLimits);
      // Verify all rows first. With a corrupt key, the wrong log would lose its entries, or a tombstone would be read
      // as a policy.
      if (more) replica.requireWhole(RETENTION_LOG);
      for (let after: string | undefined; more;) {
        const page = decodeJson(replica.ask(RETENTION_LOG, encodeJson({ after }))) as RetentionList;
        for (const { log, ...ofLog } of page.logs) limits.set(log, ofLog);
        [after, more] = [page.logs.at(-1)?.log, page.more];
      }
      return (this.#limits = limits);
    } catch (error) {
      if (followed.stopOf(RETENTION_LOG) === undefined) throw error;
      return new Map();
    }
  }
}
