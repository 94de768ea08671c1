/**
 * The sessions in which this proposer proposes for callers without a session: one per log. A session is opened through
 * the log when it is first needed. When it has expired, the proposer opens another one under a new client id.
 *
 * Proposals get sequence numbers round robin between their callers, and at most a window of numbers is in use. A number
 * is acknowledged as soon as its proposal is answered, because it is never retried.
 */
import { assert } from '../../shared/base/assert.ts';
import { SESSION_OVER } from '../../shared/base/errors.ts';
import { LIMITS, RESERVED_CLIENT_PREFIX } from '../../shared/base/limits.ts';
import { FairQueue } from '../../shared/base/fair-queue.ts';
import { encodeEntry } from '../../shared/machine/entry.ts';
import { sessionOpening } from '../../shared/machine/machines.ts';
import type { Answer } from '../../shared/paxos/peers.ts';
import type { Clock } from '../../shared/base/clock.ts';
import { refused } from './intake.ts';
import type { Intake, OnProgress, Origin } from './intake.ts';

/** An answer, with the id of the proposal. */
export interface OwnAnswer {
  readonly answer: Answer;
  readonly client: string;
  readonly session: number;
  readonly sequence: number;
}

export interface OwnSessionPorts {
  readonly intake: Intake;
  readonly clock: Clock;
  /** Generates a random client id: 32 hex digits. */
  readonly newId: () => string;
  /** How long it may take to open a session. Milliseconds. */
  readonly openMs: number;
}

/** How many logs may have a session. Above that, the oldest idle session is dropped. */
const LOGS_MAX = 10_000;
/** How often a proposal may meet an expired session before it is refused. */
const TRIES_MAX = 3;

interface Job {
  readonly payload: Uint8Array;
  readonly protocol: 'multi' | 'fast';
  readonly deadline: number;
  readonly done: (answer: OwnAnswer) => void;
  readonly onProgress: OnProgress | undefined;
  readonly origin: Origin | undefined;
  tries: number;
}

export class OwnSessions {
  readonly #ports: OwnSessionPorts;
  readonly #byLog = new Map<string, OwnSession>();

  constructor(ports: OwnSessionPorts) {
    this.#ports = ports;
  }

  /** Proposals that wait for a sequence number. */
  get waiting(): number {
    let waiting = 0;
    for (const session of this.#byLog.values()) waiting += session.waiting;
    return waiting;
  }

  propose(
    log: string,
    payload: Uint8Array,
    timeoutMs: number,
    onProgress?: OnProgress,
    protocol: 'multi' | 'fast' = 'multi',
    origin?: Origin,
  ): Promise<OwnAnswer> {
    const deadline = this.#ports.clock.now() + timeoutMs;
    return new Promise((done) => {
      this.#give(log, { payload, protocol, deadline, done, onProgress, origin, tries: 0 });
    });
  }

  /** Refuses waiting proposals whose deadline has passed. To be called regularly. */
  tick(): void {
    for (const session of this.#byLog.values()) session.tick();
  }

  #give(log: string, job: Job): void {
    (this.#byLog.get(log) ?? this.#add(log, job)).give(job);
  }

  #add(log: string, first: Job): OwnSession {
    if (this.#byLog.size >= LOGS_MAX)
      for (const [name, old] of this.#byLog) {
        if (!old.isIdle) continue;
        this.#byLog.delete(name);
        break;
      }
    const session = new OwnSession(log, first.protocol, this.#ports, (jobs) => {
      if (this.#byLog.get(log) === session) this.#byLog.delete(log);
      for (const job of jobs) this.#give(log, job);
    });
    this.#byLog.set(log, session);
    return session;
  }
}

/** The session has ended. These proposals continue in another one. */
type OnEnded = (jobs: readonly Job[]) => void;

type State =
  { readonly kind: 'opening' } | { readonly kind: 'open'; readonly number: number } | { readonly kind: 'ended' };

class OwnSession {
  readonly #log: string;
  readonly #ports: OwnSessionPorts;
  readonly #onEnded: OnEnded;
  readonly #client: string;
  #state: State = { kind: 'opening' };
  readonly #waiting = new FairQueue<Job>();
  #next = 1;
  #floor = 0;
  /** Answered numbers above the floor. */
  readonly #answered = new Set<number>();

  constructor(log: string, protocol: Job['protocol'], ports: OwnSessionPorts, onEnded: OnEnded) {
    this.#log = log;
    this.#ports = ports;
    this.#onEnded = onEnded;
    // Each session needs a new client id. Under the old one, the log may have a session whose numbers are used already.
    this.#client = RESERVED_CLIENT_PREFIX + ports.newId().slice(RESERVED_CLIENT_PREFIX.length);
    const entry = encodeEntry(sessionOpening(log, this.#client));
    ports.intake.submit({ log, entry, protocol, retry: false, timeoutMs: ports.openMs }, (answer) => {
      this.#onOpened(answer);
    });
  }

  get waiting(): number {
    return this.#waiting.length;
  }

  get isIdle(): boolean {
    return this.#waiting.length === 0 && this.#floor + 1 === this.#next;
  }

  give(job: Job): void {
    if (this.#waiting.length === 0 && this.#hasNumber()) this.#send(job);
    else this.#waiting.push(job.origin?.source, job);
  }

  tick(): void {
    if (this.#waiting.length === 0) return;
    const now = this.#ports.clock.now();
    // Deadlines are almost in the order of arrival. A proposal with an earlier deadline waits until those of its caller
    // before it have ended.
    for (const job of this.#waiting.drain(({ deadline }) => deadline <= now)) {
      const what =
        this.#state.kind === 'opening'
          ? 'the session of this proposer could not be opened'
          : 'no number of its session became free';
      finish(job, refused('DEADLINE_EXCEEDED', `not proposed in time: ${what}`));
    }
  }

  #onOpened(answer: Answer): void {
    if (answer.kind === 'chosen') {
      this.#state = { kind: 'open', number: answer.slot };
      this.#pump();
      return;
    }
    this.#state = { kind: 'ended' };
    // They were not sent, so their outcome is known.
    for (const job of this.#waiting.drain()) finish(job, { ...answer, outcome: 'none' });
    this.#onEnded([]);
  }

  #hasNumber(): boolean {
    return this.#state.kind === 'open' && this.#next - this.#floor <= LIMITS.sessionWindow;
  }

  #pump(): void {
    while (this.#waiting.length > 0 && this.#hasNumber()) {
      const job = this.#waiting.shift();
      if (job !== undefined) this.#send(job);
    }
  }

  #send(job: Job): void {
    const state = this.#state;
    assert(state.kind === 'open', 'R12', () => `${this.#log}: a number was given in a session that is not open`);
    const { intake, clock } = this.#ports;
    const session = state.number;
    const sequence = this.#next++;
    const entry = encodeEntry({
      kind: 'command',
      client: this.#client,
      session,
      sequence,
      acknowledged: this.#floor,
      payload: job.payload,
    });
    const timeoutMs = Math.max(1, job.deadline - clock.now());
    const { protocol, origin, onProgress } = job;
    intake.submit({ log: this.#log, entry, protocol, retry: false, timeoutMs, onProgress, origin }, (answer) => {
      this.#onAnswer(job, session, sequence, answer);
    });
  }

  #onAnswer(job: Job, session: number, sequence: number, answer: Answer): void {
    // If the log is stopped, opening the next session fails with the reason.
    const isOver = answer.kind === 'refused' && SESSION_OVER.has(answer.code);
    // Only a proposal that had no effect may be sent in another session (R12).
    if (isOver && answer.outcome === 'none' && job.tries < TRIES_MAX) {
      job.tries++;
      this.#end([job]);
      return;
    }
    this.#acknowledge(sequence);
    job.done({ answer, client: this.#client, session, sequence });
    if (isOver) this.#end([]);
    else this.#pump();
  }

  /** These proposals, and all that wait, continue in another session. */
  #end(again: readonly Job[]): void {
    this.#state = { kind: 'ended' };
    this.#onEnded([...again, ...this.#waiting.drain()]);
  }

  #acknowledge(sequence: number): void {
    if (sequence !== this.#floor + 1) {
      this.#answered.add(sequence);
      return;
    }
    this.#floor = sequence;
    while (this.#answered.delete(this.#floor + 1)) this.#floor++;
  }
}

function finish(job: Job, answer: Answer): void {
  job.done({ answer, client: '', session: 0, sequence: 0 });
}
