/**
 * Decides when a log is copied, and from which learner; `receive.ts` receives the copy. Copies let a learner catch up
 * on slots that the acceptors have trimmed, repair damage, and adopt the majority's state after a digest mismatch.
 */
import { messageOf, SynodError } from '#shared/base/errors.ts';
import type { Log } from '#shared/base/log.ts';
import { Parts } from '#shared/replica/parts.ts';
import type { Copy, CopyQuery } from '#shared/replica/parts.ts';
import type { CopyAttempts, FollowedLog } from '../followed-log.ts';
import { receiveBatches, receiveRows } from './receive.ts';
import type { ReceivingNode } from './receive.ts';

/** The form in which a log was copied: `chosen` for batches of entries, `snapshot` for rows. */
export type Outcome = 'chosen' | 'snapshot';

export interface CopierPorts {
  readonly log: Log;
  /** The learners that can be asked: those that are connected, or all others if none is. */
  readonly learners: () => readonly number[];
  readonly copy: (learner: number, question: CopyQuery) => Copy;
  readonly onCopied: (outcome: Outcome | 'failed') => void;
}

/** Maximum number of concurrent copies. A learner with an empty disk may lack 100,000 logs. */
const RUNNING_MAX = 4;
const FAILURES_MAX = 20;
/** The error codes with which a learner reports that it has no more of the log, or only a damaged copy. */
const LACKING: ReadonlySet<string> = new Set(['NOT_FOUND', 'OUT_OF_RANGE', 'FAILED_PRECONDITION']);

export class Copier {
  readonly #node: ReceivingNode;
  readonly #ports: CopierPorts;
  readonly #running = new Set<FollowedLog>();
  /** The logs that wait until fewer than `RUNNING_MAX` copies are running. There may be thousands. */
  readonly #queued = new Set<FollowedLog>();
  /**
   * The learners whose last copy timed out. Others are asked first, because a stalled copy occupies one of the few
   * concurrent places for a long time.
   */
  readonly #slow = new Set<number>();
  #turn = 0;

  constructor(node: ReceivingNode, ports: CopierPorts) {
    this.#node = node;
    this.#ports = ports;
  }

  /**
   * Starts or queues a copy of a log. Call this repeatedly while the log needs one: after failures, a growing number of
   * calls is skipped as backoff.
   */
  ask(log: FollowedLog): void {
    if (this.#node.isStopping || this.#running.has(log) || !this.#node.placement.follows(log.name)) return;
    const attempts = (log.attempts ??= this.#newAttempts());
    // Try each learner once without delay. After every full round of failures, skip one more call, because an aborted
    // copy leaves rows to clean up.
    const rounds = Math.floor(attempts.failures / (this.#ports.learners().length || Infinity));
    if (attempts.skipped++ < rounds) return;
    if (this.#running.size < RUNNING_MAX) this.#start(log, attempts);
    else this.#queued.add(log);
  }

  /**
   * Call this when a learner connects. It may have a different data directory now, so the logs whose copies have failed
   * are retried at once.
   */
  askAgain(learner: number, missing: Iterable<FollowedLog>): void {
    for (const log of missing) {
      const { attempts } = log;
      if (attempts === undefined || attempts.failures + attempts.lacking.size === 0) continue;
      attempts.lacking.delete(learner);
      attempts.failures = 0;
      if (!this.#slow.has(learner)) attempts.preferred ??= learner;
      this.ask(log);
    }
  }

  /** Whether each of these learners has responded that it cannot supply the missing part of a log. */
  isLost(name: string, learners: readonly number[]): boolean {
    const { from, whole } = this.#questionAbout(name);
    // Only a response to the current request counts. A learner that had nothing from an earlier slot on may have
    // advanced since, or may have the rows that are now damaged here.
    return learners.every((learner) => {
      const asked = this.#node.followed.find(name)?.attempts?.lacking.get(learner);
      return asked?.from === from && asked.whole === whole;
    });
  }

  stop(): void {
    for (const { attempts } of this.#running) attempts?.running?.close();
  }

  #newAttempts(): CopyAttempts {
    return {
      running: undefined,
      failures: 0,
      skipped: 0,
      turn: this.#turn++,
      preferred: undefined,
      lacking: new Map(),
    };
  }

  #questionAbout(log: string): CopyQuery {
    const { replica, followed } = this.#node;
    return { log, from: replica.progress(log)?.next ?? 0, whole: followed.find(log)?.isDamaged === true };
  }

  #start(log: FollowedLog, attempts: CopyAttempts): void {
    this.#queued.delete(log);
    const learners = this.#ports.learners().filter((each) => log.majority?.includes(each) ?? true);
    // Prefer the responsive learners that own the log. After a failure, or if those have nothing, try all: only the
    // learners of a store's former group may have it.
    const isLikely = (each: number): boolean =>
      each === attempts.preferred || (this.#node.placement.isOwnedBy(each, log.name) && !this.isLost(log.name, [each]));
    const quick = attempts.failures > 0 ? [] : learners.filter((each) => isLikely(each) && !this.#slow.has(each));
    const among = quick.length > 0 ? quick : learners;
    const learner = among.find((each) => each === attempts.preferred) ?? among[attempts.turn++ % among.length];
    attempts.preferred = undefined;
    if (learner === undefined || log.state === 'ended') return;
    this.#running.add(log);
    void this.#copy(log, attempts, learner)
      .catch((error: unknown) => {
        [attempts.failures, attempts.skipped] = [Math.min(attempts.failures + 1, FAILURES_MAX), 0];
        if (error instanceof SynodError && error.code === 'DEADLINE_EXCEEDED') this.#slow.add(learner);
        this.#ports.log.warn(
          { log: log.name, learner, error: messageOf(error) },
          'a log could not be copied from another learner',
        );
        return 'failed' as const;
      })
      .then((outcome) => {
        attempts.running?.close();
        attempts.running = undefined;
        this.#running.delete(log);
        for (const next of this.#queued)
          if (this.#running.size === RUNNING_MAX || this.#node.isStopping) break;
          else this.#start(next, next.attempts as CopyAttempts);
        this.#ports.onCopied(outcome);
      });
  }

  async #copy(log: FollowedLog, attempts: CopyAttempts, learner: number): Promise<Outcome> {
    const question = this.#questionAbout(log.name);
    const copy = (attempts.running = this.#ports.copy(learner, question));
    const lacks = (): void => {
      if (copy.isUnconfirmed !== true) attempts.lacking.set(learner, question);
    };
    /** If the local log is damaged, the slot at which the other learner's intact copy ends. */
    let soundBelow: number | undefined;
    try {
      const parts = new Parts(copy, this.#node.newHash());
      const header = await parts.header(log.name, question.from);
      const hasRows = header.layout > 0;
      if (question.whole && hasRows) soundBelow = header.to;
      // Use the header to decide whether the learner has more of the log, because what it sends is applied here only
      // later.
      if (header.to > question.from || soundBelow !== undefined) attempts.lacking.delete(learner);
      else if (!hasRows) lacks();
      if (header.to < question.from)
        throw new SynodError('OUT_OF_RANGE', `log "${log.name}" ends before slot ${header.to} at ${copy.from}`);
      if (hasRows) await receiveRows(this.#node, log, header, parts, learner);
      else await receiveBatches(this.#node, log, parts);
      attempts.failures = 0;
      if (header.to > question.from) attempts.preferred = learner;
      this.#slow.delete(learner);
      return hasRows ? 'snapshot' : 'chosen';
    } catch (error) {
      const code = error instanceof SynodError ? error.code : '';
      if (code === 'OUT_OF_RANGE' && soundBelow !== undefined) throw behindError(log.name, soundBelow, copy);
      if (LACKING.has(code)) lacks();
      throw error;
    }
  }
}

function behindError(log: string, end: number, { from }: Copy): SynodError {
  return new SynodError(
    'UNAVAILABLE',
    `${from} has log "${log}" without damage, but only below slot ${end}. It is copied once that learner has caught up: keep its disk, and give it space if it needs more. If it cannot catch up, see docs/run/alerts.md#synodlogstopped`,
  );
}
