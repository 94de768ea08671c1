/**
 * R14: admission control for the client requests at all ports of a process. Each message gets one memory permit for its
 * full size as soon as its length is known. An admitted message can therefore always be received completely, and partly
 * received messages cannot deadlock. Flow control holds back the others.
 */
import { memoryOf } from '#shared/base/budget.ts';
import type { Memory, Permit } from '#shared/base/budget.ts';
import type { Log } from '#shared/base/log.ts';
import { Scheduler } from '#shared/base/scheduler.ts';
import { DEFAULT_TIMING } from '#shared/base/timing.ts';
import type { Timing } from '#shared/base/timing.ts';
import { realClock } from '#shared/process/clock.ts';
import { defaultMemoryBytes } from '#shared/process/heap.ts';

/**
 * Large responses are dropped once unsent responses use this multiple of their memory share. Reads wait for memory
 * (base/answers.ts), but a write's result arrives when it is chosen and cannot wait.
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
  /** The number of open connections at all client ports, which share this process's file descriptors. */
  readonly connections = { count: 0 };
  /** The number of messages that wait for a permit, by connection. */
  readonly #waiting = new Map<string, number>();

  constructor({ memory, scheduler, timing }: Resources) {
    this.memory = memory;
    this.scheduler = scheduler;
    this.timing = timing;
  }

  /** Creates an Admission with its own budget and scheduler, for a server that is not part of a role. */
  static standalone(log: Log, bytes = defaultMemoryBytes()): Admission {
    const scheduler = new Scheduler({ now: () => performance.now(), nextTick: setImmediate });
    return new Admission({ memory: memoryOf(bytes, log, realClock), scheduler, timing: DEFAULT_TIMING });
  }

  /** An upper bound on the bytes already received of messages that wait for a permit. */
  get waitingBytes(): number {
    return this.memory.waiting.used;
  }

  /**
   * Whether unsent responses have used up their memory share. If so, new requests wait, and stalled readers are evicted
   * sooner.
   */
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

  /**
   * Whether a request may join the queue for permits, which has its own memory limit. Even when the queue is full, each
   * connection may have one request in it, so that a busy client cannot lock others out.
   */
  mayWait(connection: string, heldBytes: number): boolean {
    const { used, max } = this.memory.waiting;
    return used + heldBytes <= max || !this.#waiting.has(connection);
  }

  /**
   * Queues a message for a permit of `bytes`. Connections are served round robin. `heldBytes` is the memory that the
   * message uses while it waits. Returns a function that cancels the wait.
   */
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
    let cancelRequestWait: (() => void) | undefined;
    const cancelAnswerWait = answers.take(connection, 1, (room) => {
      room.release();
      cancelRequestWait = requests.take(connection, bytes, (permit) => {
        leave();
        onAdmitted(permit);
      });
    });
    return () => {
      leave();
      cancelAnswerWait();
      cancelRequestWait?.();
    };
  }

  #count(connection: string, messages: number): void {
    const count = (this.#waiting.get(connection) ?? 0) + messages;
    if (count === 0) this.#waiting.delete(connection);
    else this.#waiting.set(connection, count);
  }
}
