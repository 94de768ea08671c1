/** R17: before a member promises, votes or answers a read in a log, it must have inherited that log. Until then, requests wait here. */
import { allLogsMax } from '../../../shared/base/limits.ts';
import type { AcceptorEvent } from '../../../shared/paxos/acceptor/acceptor.ts';
import { valueBytesOf, type JoinedLearner } from '../../../shared/paxos/acceptor/types.ts';
import type { Core, Gate } from '../core.ts';
import { PROBE } from '../../../shared/paxos/messages.ts';

/** What an event takes of the memory beside its values. */
const EVENT_BYTES = 512;
/** Logs of which something is remembered here. */
const LOGS_MAX = allLogsMax();

export class TransferGate implements Gate {
  readonly #core: Pick<Core, 'machine' | 'post'>;
  readonly #bytesMax: number;
  readonly #onWanted: () => void;
  /** By log, the one that was wanted first at the head. */
  readonly #waiting = new Map<string, AcceptorEvent[]>();
  #waitingBytes = 0;
  /** Logs in which there is nothing to inherit. They get no record, or every read of an unknown name would make a log. */
  readonly #empty = new Set<string>();
  /** What learners hold, by log and learner disk. They say it once, and it is no reason to hurry. */
  readonly #reports = new Map<string, Map<string, AcceptorEvent>>();
  /** The latest stream and disk of each learner. */
  readonly #learners = new Map<number | string, { readonly from: string; readonly disk: string }>();

  /** `onWanted`: a request waits for a log for which none did. */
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

  /** Whether there is nothing more to inherit in the log. */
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

  /** The log is whole. `isEmpty`: although nothing was stored. */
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

  /** Passes on all that waits. Call it when the gate is taken away. */
  openAll(): void {
    for (const log of [...this.#waiting.keys(), ...this.#reports.keys()]) this.open(log, false);
  }

  #hold(log: string, event: AcceptorEvent): void {
    // What does not fit is sent again, like any lost message.
    const isKept = this.#waitingBytes < this.#bytesMax;
    const others = this.#waiting.get(log);
    if (isKept) this.#waitingBytes += EVENT_BYTES + valueBytesOf(event);
    if (isKept && others !== undefined) others.push(event);
    if (others !== undefined || (!isKept && this.#waiting.size >= LOGS_MAX)) return;
    // Also for a request that is dropped: requests for a log that cannot be inherited may have taken all room.
    this.#waiting.set(log, isKept ? [event] : []);
    this.#onWanted();
  }

  #report(log: string, holder: string, event: AcceptorEvent): void {
    const reports = this.#reports.get(log) ?? new Map<string, AcceptorEvent>();
    if (this.#reports.size < LOGS_MAX || reports.size > 0) this.#reports.set(log, reports.set(holder, event));
  }

  /** It tells anew what it holds, which may be less than before. */
  #onJoined({ from, disk, learner }: JoinedLearner & { readonly from: string }): void {
    const before = this.#learners.get(learner ?? disk)?.disk ?? disk;
    this.#learners.set(learner ?? disk, { from, disk });
    for (const reports of this.#reports.values()) for (const each of [disk, before]) reports.delete(each);
  }
}

/** The log that must be whole for this event. A log may be ended at any time: nothing of it is needed then. */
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
