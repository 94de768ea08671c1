/** The logs that a learner follows, and the one function that moves a log from one state to another. A fault stops only its own log. */
import { shortened } from '../../shared/base/errors.ts';
import type { Log } from '../../shared/base/log.ts';
import { partitionPoint } from '../../shared/base/search.ts';
import type { Learner } from '../../shared/paxos/learner.ts';
import { ENDED, stoppedError, supersedes } from '../../shared/replica/damage.ts';
import type { Replica } from '../../shared/replica/replica.ts';
import type { Stopped } from '../../shared/replica/types.ts';
import { FollowedLog } from './followed-log.ts';
import type { LogState } from './followed-log.ts';

export type LogEvent =
  /** The replica has stopped the log, or this learner lacks the module of its state machine. */
  | { readonly kind: 'fault'; readonly stopped: Stopped }
  | { readonly kind: 'two values'; readonly slot: number; readonly why: string }
  /** `stopped` is undefined once the digests no longer differ. */
  | { readonly kind: 'compared'; readonly stopped: Stopped | undefined }
  /** The acceptors cannot supply the next slots, and hold nothing below `floor`. */
  | { readonly kind: 'behind'; readonly floor: number }
  /** A copy has replaced the log in the replica. */
  | { readonly kind: 'copied' }
  /** More of the log is durable; with `isCopy`, the whole copy is. */
  | { readonly kind: 'saved'; readonly isCopy?: boolean }
  | { readonly kind: 'space'; readonly isLacking: boolean }
  /** The log had no place in the replica, and another one was ended. */
  | { readonly kind: 'has a place' }
  | { readonly kind: 'ended' };

export class FollowedLogs {
  readonly #replica: Replica;
  readonly #machine: Learner;
  readonly #logger: Log;
  readonly #onStopChanged: (log: FollowedLog, hasNewFault: boolean) => void;
  readonly #logs = new Map<string, FollowedLog>();
  /** A damaged disk can stop 100,000 logs, so questions that come several times a second must not go through all logs. */
  readonly #notFollowing = new Set<FollowedLog>();
  /** The names of the logs that have a `stop`, sorted. */
  readonly #stopped: string[] = [];
  readonly #differing = new Set<FollowedLog>();

  /** `onStopChanged` is called when a log stops, goes on, ends, or has another reason. */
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

  /** Clients can name any log, so their questions use `find`, which keeps nothing. */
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
    // The verdict on digests is repeated while they differ.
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
    // A change of the acceptors may have lowered the floor.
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

  /** Where and why a log is stopped, also by damage or by its end. */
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

  /** The first `most` stopped logs by name. */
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

/** The first fault counts, unless a later one `supersedes` it. */
function recordFault(log: FollowedLog, stopped: Stopped): void {
  const { fault } = log;
  if (fault !== undefined && !supersedes(stopped, fault)) return;
  // Damage must not replace two values in a slot as the reason, because a copy would then make the log go on (R9).
  if (fault !== undefined && log.hasTwoValues && fault.slot === stopped.slot) return;
  const now =
    fault !== undefined && log.hasTwoValues
      ? { ...fault, slot: stopped.slot, reason: `${fault.reason}. Also, ${stopped.reason}` }
      : stopped;
  // A status names many reasons, and must still fit into a message.
  log.fault = { ...now, reason: shortened(now.reason) };
}
