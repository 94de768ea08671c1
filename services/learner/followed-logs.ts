/** The logs that a learner follows, and the one function that moves a log from one state to another. A fault stops only its own log. */
import { shortened } from '#shared/base/errors.ts';
import type { Log } from '#shared/base/log.ts';
import { partitionPoint } from '#shared/base/search.ts';
import type { Learner } from '#shared/paxos/learner.ts';
import { ENDED, stoppedError, supersedes } from '#shared/replica/damage.ts';
import type { Replica } from '#shared/replica/replica.ts';
import type { Stopped } from '#shared/replica/types.ts';
import { FollowedLog } from './followed-log.ts';
import type { LogState } from './followed-log.ts';

export type LogEvent =
  /** The replica has stopped the log, or this learner lacks the module of its state machine. */
  | { readonly kind: 'fault'; readonly stopped: Stopped }
  | { readonly kind: 'two values'; readonly slot: number; readonly why: string }
  /** The result of comparing digests. `stopped` is undefined once they no longer differ. */
  | { readonly kind: 'compared'; readonly stopped: Stopped | undefined }
  /** The acceptors cannot supply the next slots, because they have trimmed the log below `floor`. */
  | { readonly kind: 'behind'; readonly floor: number }
  /** A copy has replaced the log in the replica. */
  | { readonly kind: 'copied' }
  /** More of the log is durable. With `isCopy`, the copy that replaced it is now durable. */
  | { readonly kind: 'saved'; readonly isCopy?: boolean }
  | { readonly kind: 'space'; readonly isLacking: boolean }
  /** The log was stopped by this learner's limit on the number of logs, and another log has now been ended. */
  | { readonly kind: 'has a place' }
  | { readonly kind: 'ended' };

export class FollowedLogs {
  readonly #replica: Replica;
  readonly #machine: Learner;
  readonly #logger: Log;
  readonly #onStopChanged: (log: FollowedLog, hasNewFault: boolean) => void;
  readonly #logs = new Map<string, FollowedLog>();
  /** An index of the logs in any other state than `following`, so that frequent queries need not scan 100,000 logs. */
  readonly #notFollowing = new Set<FollowedLog>();
  /** The names of the logs that have a `stop`, sorted. */
  readonly #stopped: string[] = [];
  readonly #differing = new Set<FollowedLog>();

  /** `onStopChanged` is called when a log stops, resumes or ends, and when the reason for its stop changes. */
  constructor(
    replica: Replica,
    machine: Learner,
    logger: Log,
    onStopChanged: (log: FollowedLog, hasNewFault: boolean) => void,
  ) {
    this.#replica = replica;
    this.#machine = machine;
    this.#logger = logger;
    this.#onStopChanged = onStopChanged;
  }

  /**
   * Returns a log's state object, creating it if necessary. For a name from a client use `find`, or arbitrary names
   * would accumulate.
   */
  of(name: string): FollowedLog {
    return this.#logs.getOrInsertComputed(name, () => new FollowedLog(name));
  }

  find(name: string): FollowedLog | undefined {
    return this.#logs.get(name);
  }

  inState(state: Exclude<LogState, 'following'>): FollowedLog[] {
    return [...this.#notFollowing].filter((log) => log.state === state);
  }

  transition(name: string, event: LogEvent): void {
    const log = this.of(name);
    const { fault, differing } = log;
    this.#record(log, event);
    log.state = event.kind === 'ended' ? 'ended' : this.#stateOf(log);
    if (log.state === 'following' || log.state === 'ended') this.#notFollowing.delete(log);
    else this.#notFollowing.add(log);
    if (log.state === 'ended') this.#logs.delete(name);
    // Return if the stop has not changed. The same `compared` event is repeated for as long as digests differ.
    else if (log.fault === fault && log.differing?.reason === differing?.reason) return;
    this.#index(log);
    const hasNewFault = log.fault !== undefined && log.fault !== fault;
    const news = hasNewFault ? log.fault : log.differing !== differing && log.differing;
    if (news) this.#logger.error(news, 'a log is stopped; all others go on');
    else if (log.stop === undefined && log.state !== 'ended')
      this.#logger.info({ log: name }, `a log goes on: ${WHY_GOING_ON[event.kind]}`);
    this.#onStopChanged(log, hasNewFault);
  }

  #record(log: FollowedLog, event: LogEvent): void {
    switch (event.kind) {
      case 'fault':
        return recordFault(log, event.stopped);
      case 'two values': {
        const reason = `${event.why}. A slot has two different values, which cannot happen while all members follow the protocol. See docs/run/alerts.md#synodlogstopped`;
        const { fault } = log;
        recordFault(log, { log: log.name, slot: event.slot, reason });
        log.hasTwoValues ||= log.fault !== fault;
        return;
      }
      case 'compared':
        log.differing = event.stopped;
        return;
      case 'behind':
        log.missingBelow = event.floor;
        return;
      case 'copied':
        log.wasOutvoted ||= log.majority !== undefined;
        [log.fault, log.majority, log.isCopyUnsaved] = [undefined, undefined, true];
        return;
      case 'saved':
        log.isCopyUnsaved &&= event.isCopy !== true;
        return;
      case 'space':
        log.lacksSpace = event.isLacking;
        return;
      case 'has a place':
      case 'ended':
        [log.fault, log.differing] = [undefined, undefined];
    }
  }

  #stateOf(log: FollowedLog): LogState {
    if (log.isDamaged || log.isCopyUnsaved) return 'copying';
    if (log.stop !== undefined) return 'stopped';
    // Use the acceptors' current floor if it is lower, as it may be after a reconfiguration.
    const floor = Math.min(log.missingBelow, this.#machine.floor(log.name));
    if ((this.#replica.progress(log.name)?.held ?? 0) < floor) return 'copying';
    log.missingBelow = 0;
    return log.lacksSpace ? 'out of space' : 'following';
  }

  #index(log: FollowedLog): void {
    const at = partitionPoint(this.#stopped, (name) => name < log.name);
    this.#stopped.splice(at, Number(this.#stopped[at] === log.name), ...(log.stop === undefined ? [] : [log.name]));
    if (log.differing === undefined) this.#differing.delete(log);
    else this.#differing.add(log);
  }

  // ── stopped logs ───────────────────────────────────────────────────────────────────────────────────────────────────

  /**
   * Returns where and why a log is stopped, or undefined if it is running. An ended log counts as stopped at slot 0.
   */
  stopOf(name: string): Stopped | undefined {
    return this.#replica.isGone(name)
      ? { log: name, slot: 0, reason: `it ${ENDED}`, isEnded: true }
      : this.find(name)?.stop;
  }

  /** Throws if the log is stopped below the slot `next`; by default, if it is stopped at all. */
  requireUnstopped(name: string, next = Infinity): void {
    const stopped = this.stopOf(name);
    if (stopped !== undefined && next > stopped.slot) throw stoppedError(stopped);
  }

  get stoppedCount(): number {
    return this.#stopped.length;
  }

  /** Returns at most `most` stopped logs, in the order of their names. */
  stopped(most = Infinity): Stopped[] {
    return this.#stopped.slice(0, most).flatMap((name) => this.find(name)?.stop ?? []);
  }

  /** The names of the stopped logs that begin with `prefix`, sorted. */
  stoppedNames(prefix = ''): string[] {
    const from = partitionPoint(this.#stopped, (name) => name < prefix);
    return this.#stopped.slice(
      from,
      partitionPoint(this.#stopped, (name) => name.startsWith(prefix), from),
    );
  }

  /** The logs whose digests differ from those of other learners. */
  get differing(): ReadonlySet<FollowedLog> {
    return this.#differing;
  }
}

const WHY_GOING_ON: Partial<Record<LogEvent['kind'], string>> = {
  copied: 'it was copied from another learner',
  compared: 'its digests no longer differ',
  'has a place': 'another one was ended, so there is a place for it',
};

/** Records a log's fault. The first fault is kept, unless a later one `supersedes` it. */
function recordFault(log: FollowedLog, stopped: Stopped): void {
  const { fault } = log;
  if (fault !== undefined && !supersedes(stopped, fault)) return;
  // R9: keep "two values in one slot" as the reason. If damage replaced it, a copy would be allowed to resume the log.
  if (fault !== undefined && log.hasTwoValues && fault.slot === stopped.slot) return;
  const now =
    fault !== undefined && log.hasTwoValues
      ? { ...fault, slot: stopped.slot, reason: `${fault.reason}. Also, ${stopped.reason}` }
      : stopped;
  // Shorten the reason, because a status response lists many of them and must fit into one message.
  log.fault = { ...now, reason: shortened(now.reason) };
}
