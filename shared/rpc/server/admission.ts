/**
 * Where the requests of clients enter a process, at whatever port (R14). A message is admitted once, by its bytes, as soon as its length is
 * known: so whatever has a permit can arrive in full, and half requests never wait for each other. The others are held back by flow control.
 */
import { memoryOf } from '../../base/budget.ts';
import type { Memory, Permit } from '../../base/budget.ts';
import type { Log } from '../../base/log.ts';
import { Scheduler } from '../../base/scheduler.ts';
import { DEFAULT_TIMING } from '../../base/timing.ts';
import type { Timing } from '../../base/timing.ts';
import { realClock } from '../../process/clock.ts';
import { defaultMemoryBytes } from '../../process/heap.ts';

/**
 * Reads wait for memory (base/answers.ts), but the result of a write comes when it is chosen. Beyond so many times the
 * share, a large one is dropped.
 */
const ANSWERS_OVERDRAFT = 4;

export interface Resources {
  readonly memory: Pick<Memory, 'requests' | 'waiting' | 'answers' | 'members'>;
  readonly scheduler: Scheduler;
  readonly timing: Timing;
}

export class Admission implements Resources {
  readonly memory: Resources['memory'];
  readonly scheduler: Scheduler;
  readonly timing: Timing;
  /** Open connections at all ports for clients, which share the descriptors of the process. */
  readonly connections = { count: 0 };
  /** How many messages wait, by connection. */
  readonly #waiting = new Map<string, number>();

  constructor({ memory, scheduler, timing }: Resources) {
    this.memory = memory;
    this.scheduler = scheduler;
    this.timing = timing;
  }

  /** For a server that is no part of a role. */
  static standalone(log: Log, bytes = defaultMemoryBytes()): Admission {
    const scheduler = new Scheduler({ now: () => performance.now(), nextTick: setImmediate });
    return new Admission({ memory: memoryOf(bytes, log, realClock), scheduler, timing: DEFAULT_TIMING });
  }

  /** What the messages that wait for a permit may have sent so far. */
  get waitingBytes(): number {
    return this.memory.waiting.used;
  }

  /** While this is so, new work waits, and readers that stall are evicted soon. */
  get areAnswersFull(): boolean {
    return this.memory.answers.isFull;
  }

  get areAnswersOverdrawn(): boolean {
    const { used, max } = this.memory.answers;
    return used >= ANSWERS_OVERDRAFT * max;
  }

  tryAdmit(bytes: number): Permit | undefined {
    return this.areAnswersFull ? undefined : this.memory.requests.tryTake(bytes);
  }

  /** The line has a limit too. Each connection may have one request in it, so that a busy client shuts nobody out. */
  mayWait(connection: string, heldBytes: number): boolean {
    const { used, max } = this.memory.waiting;
    return used + heldBytes <= max || !this.#waiting.has(connection);
  }

  /** Calls back with a permit, round robin between connections. `heldBytes`: what the message costs meanwhile. Returns how to give up. */
  wait(connection: string, bytes: number, heldBytes: number, onAdmitted: (permit: Permit) => void): () => void {
    const { requests, waiting, answers } = this.memory;
    const held = waiting.force(heldBytes);
    let isWaiting = true;
    const leave = (): void => {
      if (isWaiting) this.#count(connection, -1);
      isWaiting = false;
      held.release();
    };
    this.#count(connection, 1);
    let giveUpRequests: (() => void) | undefined;
    const giveUpAnswers = answers.take(connection, 1, (room) => {
      room.release();
      giveUpRequests = requests.take(connection, bytes, (permit) => {
        leave();
        onAdmitted(permit);
      });
    });
    return () => {
      leave();
      giveUpAnswers();
      giveUpRequests?.();
    };
  }

  #count(connection: string, messages: number): void {
    const count = (this.#waiting.get(connection) ?? 0) + messages;
    if (count === 0) this.#waiting.delete(connection);
    else this.#waiting.set(connection, count);
  }
}
