/**
 * Drives a state machine: events are queued, and handled one after the other in a turn. At the end of the turn,
 * everything that was batched is sent. Events that are posted during a turn wait for the next one.
 */
import type { Machine, Moment } from './step.ts';

export interface InboxPorts {
  /** Monotonic milliseconds. */
  now(): number;
  /** A number in [0, 1). */
  random(): number;
  /** Runs the callback once, after the current event. */
  soon(callback: () => void): void;
  /**
   * Whether a long turn may continue. If not, its remaining events wait for the next turn. By default, a turn is never
   * cut short.
   */
  hasTime?(): boolean;
  /** An invariant is broken, or an effect could not be carried out. The owner must end the process. */
  onFatal(error: unknown): void;
}

/** The number of events that are handled between two calls of `hasTime`. */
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

  /** Handles an event immediately, bypassing the queue. Meant for use in `endTurn`. */
  handleNow(event: Event): void {
    if (this.#isStopped) return;
    const moment: Moment = { now: this.#ports.now(), random: this.#ports.random() };
    for (const effect of this.#machine.step(event, moment)) this.#perform(effect);
  }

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
