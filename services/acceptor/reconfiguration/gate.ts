/**
 * R17: a member of a new configuration must copy ("inherit") a log before it promises, votes or answers a read in it.
 * This gate holds the requests for each log until then.
 */
import { allLogsMax } from '#shared/base/limits.ts';
import type { AcceptorEvent } from '#shared/paxos/acceptor/acceptor.ts';
import { valueBytesOf, type JoinedLearner } from '#shared/paxos/acceptor/types.ts';
import type { Core, Gate } from '../core.ts';
import { PROBE } from '#shared/paxos/messages.ts';

/** Estimated memory overhead of one waiting event, in bytes. */
const EVENT_BYTES = 512;
/** Maximum number of logs in each of the gate's maps and sets. */
const LOGS_MAX = allLogsMax();

export class TransferGate implements Gate {
  readonly #core: Pick<Core, 'machine' | 'post'>;
  readonly #bytesMax: number;
  readonly #onWanted: () => void;
  /** The waiting events of each log, in the order in which the logs were first requested. */
  readonly #waiting = new Map<string, AcceptorEvent[]>();
  #waitingBytes = 0;
  /**
   * Logs that turned out to have nothing to copy. They are remembered only in memory, because a journal record would
   * let every read of an unknown name create a log.
   */
  readonly #empty = new Set<string>();
  /**
   * The latest `held` report for each log and learner disk. Learners do not repeat a report, so it must be saved, but
   * it does not make copying the log urgent.
   */
  readonly #reports = new Map<string, Map<string, AcceptorEvent>>();
  /** The token of the latest stream, and the disk id, of each learner. */
  readonly #learners = new Map<number | string, { readonly from: string; readonly disk: string }>();

  /** `onWanted` is called when the first request for a log begins to wait. */
  constructor(core: Pick<Core, 'machine' | 'post'>, bytesMax: number, onWanted: () => void) {
    this.#bytesMax = bytesMax;
    this.#core = core;
    this.#onWanted = onWanted;
  }

  /** The logs for which requests wait. */
  get wanted(): Iterable<string> {
    return this.#waiting.keys();
  }

  isWanted(log: string): boolean {
    return this.#waiting.has(log);
  }

  get learners(): string[] {
    return Array.from(this.#learners.values(), ({ from }) => from);
  }

  /** Whether the log has been copied completely, or has nothing to copy. */
  isWhole(log: string): boolean {
    return this.#empty.has(log) || this.#core.machine.state.isWhole(log);
  }

  passes(event: AcceptorEvent): boolean {
    if (event.kind === 'learner-joined') this.#onJoined(event);
    const log = logOf(event);
    if (log === undefined || (!this.#waiting.has(log) && this.isWhole(log))) return true;
    if (event.kind === 'learner' && event.message.kind === 'held') this.#report(log, event.disk, event);
    else this.#hold(log, event);
    return false;
  }

  /** Posts the events that waited for a log, now that it is copied. `isEmpty` means that it had nothing to copy. */
  open(log: string, isEmpty: boolean): void {
    if (this.#empty.size >= LOGS_MAX) this.#empty.clear();
    if (isEmpty) this.#empty.add(log);
    const waiting = this.#waiting.get(log) ?? [];
    const reports = this.#reports.get(log)?.values() ?? [];
    this.#waiting.delete(log);
    this.#reports.delete(log);
    for (const event of waiting) this.#waitingBytes -= EVENT_BYTES + valueBytesOf(event);
    for (const event of [...waiting, ...reports]) this.#core.post(event);
  }

  /** Posts all waiting events. Call it after removing the gate from the core. */
  openAll(): void {
    for (const log of [...this.#waiting.keys(), ...this.#reports.keys()]) this.open(log, false);
  }

  #hold(log: string, event: AcceptorEvent): void {
    // Drop the event if the buffer is full. Its sender retries, as for any lost message.
    const fits = this.#waitingBytes < this.#bytesMax;
    const others = this.#waiting.get(log);
    if (fits) this.#waitingBytes += EVENT_BYTES + valueBytesOf(event);
    if (fits && others !== undefined) others.push(event);
    if (others !== undefined || (!fits && this.#waiting.size >= LOGS_MAX)) return;
    // Mark the log as wanted even if the event was dropped. Requests for a log that cannot be copied may fill the
    // buffer, and must not starve the other logs.
    this.#waiting.set(log, fits ? [event] : []);
    this.#onWanted();
  }

  #report(log: string, holder: string, event: AcceptorEvent): void {
    const reports = this.#reports.get(log) ?? new Map<string, AcceptorEvent>();
    if (this.#reports.size < LOGS_MAX || reports.size > 0) this.#reports.set(log, reports.set(holder, event));
  }

  /** Discards the saved reports of a learner that has reconnected. It will report again, possibly less than before. */
  #onJoined({ from, disk, learner }: JoinedLearner & { readonly from: string }): void {
    const before = this.#learners.get(learner ?? disk)?.disk ?? disk;
    this.#learners.set(learner ?? disk, { from, disk });
    for (const reports of this.#reports.values()) for (const each of [disk, before]) reports.delete(each);
  }
}

/**
 * Returns the log that must be copied before this event is handled, if any. An event that ends a log never waits,
 * because it needs none of the log's state.
 */
function logOf(event: AcceptorEvent): string | undefined {
  switch (event.kind) {
    case 'proposer':
      return event.message.kind === 'alive' ? undefined : event.message.log;
    case 'learner':
      return event.message.kind === 'fetch' || event.message.kind === 'held' ? event.message.log : undefined;
    case 'question':
      return event.message.id === PROBE.id ? undefined : event.message.log;
    default:
      return undefined;
  }
}
