/**
 * The contract between a machine and its shell: `step(event, moment) → effects`.
 *
 * A machine is synchronous and accepts every event. Time and randomness come with each event; its requests are returned as effects, in
 * order. The shell (the node of a role, in production and in the simulator) makes every `persist` durable before it carries out a `send` or
 * `answer` of the same or a later step (R3).
 */

/** The time at which an event is handled: monotonic milliseconds of this process, and a new random number in [0, 1). */
export interface Moment {
  readonly now: number;
  readonly random: number;
}

export interface Machine<Event, Effect> {
  step(event: Event, moment: Moment): Effect[];
}
