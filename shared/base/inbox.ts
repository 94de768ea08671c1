/**
 * Drives a machine: events are queued and handled one after the other. When the queue is empty, the turn ends, and everything that was
 * batched is sent. Events that are caused by other events belong to the same turn.
 */
import type { Machine, Moment } from './step.ts';

export interface InboxPorts {
  /** Monotonic milliseconds. */
  now(): number;
  /** A number in [0, 1). */
  random(): number;
  /** Runs the callback once, after the current event. */
  soon(callback: () => void): void;
  /** Whether a long turn may go on. Otherwise its other events wait for the next one. Default: it may. */
  hasTime?(): boolean;
  /** An invariant is broken, or an effect could not be carried out. The owner must end the process. */
  onFatal(error: unknown): void;
}

/** Between two questions for the time. */
const EVENTS_PER_TIME_CHECK = 64;

export class Inbox<Event, Effect> {
  readonly #machine: Machine<Event, Effect>;
  readonly #ports: InboxPorts;
  readonly #perform: (effect: Effect) => void;
  readonly #endTurn: () => void;
  #events: Event[] = [];
  #isScheduled = false;
  #isStopped = false;

  /** `perform` carries out one effect. `endTurn` is called when the queue is empty; it can only post events through `handleNow`. */
  constructor(
    machine: Machine<Event, Effect>,
    ports: InboxPorts,
    perform: (effect: Effect) => void,
    endTurn: () => void,
  ) {
    this.#machine = machine;
    this.#ports = ports;
    this.#perform = perform;
    this.#endTurn = endTurn;
  }

  post(event: Event): void {
    if (this.#isStopped) return;
    this.#events.push(event);
    this.#schedule();
  }

  #schedule(): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    this.#ports.soon(() => {
      this.#turn();
    });
  }

  /** Handles an event immediately; for the end of a turn. */
  handleNow(event: Event): void {
    if (this.#isStopped) return;
    const moment: Moment = { now: this.#ports.now(), random: this.#ports.random() };
    for (const effect of this.#machine.step(event, moment)) this.#perform(effect);
  }

  /** Stops handling events. */
  stop(): void {
    this.#isStopped = true;
    this.#events = [];
  }

  get waiting(): number {
    return this.#events.length;
  }

  #turn(): void {
    this.#isScheduled = false;
    try {
      // Limited to the events that are queued now: events that arrive while effects are carried out wait for the next turn.
      const events = this.#events;
      this.#events = [];
      for (const [at, event] of events.entries()) {
        if (at > 0 && at % EVENTS_PER_TIME_CHECK === 0 && !this.#isStopped && this.#ports.hasTime?.() === false) {
          this.#events = events.slice(at).concat(this.#events);
          this.#schedule();
          break;
        }
        this.handleNow(event);
      }
      if (!this.#isStopped) this.#endTurn();
    } catch (error) {
      // An invariant is broken: the machine's output can no longer be trusted.
      this.#isStopped = true;
      this.#ports.onFatal(error);
    }
  }
}
