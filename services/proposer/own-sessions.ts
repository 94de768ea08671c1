/**
 * The sessions in which this proposer proposes for callers without a session: one per log. A session is opened through the log when
 * it is first needed. When it has expired, the proposer opens another one under a new client id.
 *
 * Proposals get sequence numbers as their callers take turns, and at most a window of numbers is in use. A number is acknowledged as soon
 * as its proposal is answered, because it is never retried. If one slow proposal keeps the window full, the others go on in a new session.
 */
import { assert } from '../../shared/base/assert.ts';
import { SESSION_OVER } from '../../shared/base/errors.ts';
import { LIMITS, RESERVED_CLIENT_PREFIX } from '../../shared/base/limits.ts';
import { FairQueue } from '../../shared/base/fair-queue.ts';
import { encodeEntry } from '../../shared/machine/entry.ts';
import { sessionOpening } from '../../shared/machine/machines.ts';
import type { Answer, Refused } from '../../shared/paxos/peers.ts';
import type { Clock } from '../../shared/base/clock.ts';
import type { BusyLogs, Origin, Place } from './busy-logs.ts';
import type { Caller, Intake, OnProgress } from './intake.ts';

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
  /** How many proposals may wait for a sequence number, over all logs (R14). */
  readonly waitingMax: number;
  /** Default: a caller may keep any number of logs busy. */
  readonly busyLogs?: BusyLogs | undefined;
}

/** How many logs may have a session. Above that, the oldest idle session is dropped. */
const LOGS_MAX = 10_000;
/** How often a proposal may meet an expired session before it is refused. */
const TRIES_MAX = 3;
/** A session ends if its window is full while a number has been unanswered for this long, and later ones are chosen. Milliseconds. */
const HELD_UP_MS = 1_000;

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
  #waiting = 0;

  constructor(ports: OwnSessionPorts) {
    this.#ports = ports;
  }

  /** Proposals that wait for a sequence number. */
  get waiting(): number {
    return this.#waiting;
  }

  propose(
    log: string,
    payload: Uint8Array,
    timeoutMs: number,
    onProgress?: OnProgress,
    protocol: 'multi' | 'fast' = 'multi',
    origin?: Origin,
  ): Promise<OwnAnswer> {
    const { clock, busyLogs } = this.#ports;
    let place: Place | undefined;
    const answered = new Promise<OwnAnswer>((done) => {
      const job: Job = { payload, protocol, deadline: clock.now() + timeoutMs, done, onProgress, origin, tries: 0 };
      if (origin === undefined || busyLogs?.counts(log) !== true) {
        this.#give(log, job);
        return;
      }
      // It waits before it opens a session: others may need that session, and must not wait behind this caller.
      const start = (given: Place): void => {
        place = given;
        this.#give(log, job);
      };
      const expire = (answer: Answer): void => {
        finish(job, answer);
      };
      busyLogs.enter({ log, origin, bytes: payload.length, timeoutMs, retry: false, start, expire });
    });
    // Not in `done`: thousands that are refused as they start would then start one another, on one stack.
    void answered.then(({ answer }) => {
      if (place !== undefined) busyLogs?.leave(place, answer);
    });
    return answered;
  }

  /** Refuses waiting proposals whose deadline has passed, and ends sessions that hold them up. To be called regularly. */
  tick(): void {
    for (const session of this.#byLog.values()) session.tick();
  }

  #give(log: string, job: Job): void {
    const { waitingMax } = this.#ports;
    if (this.#waiting >= waitingMax) {
      const message = `${this.#waiting} proposals without a session of their own wait here already, and the limit is ${waitingMax} (proposals.in-flight.max)`;
      finish(job, refused('RESOURCE_EXHAUSTED', message));
      return;
    }
    (this.#byLog.get(log) ?? this.#add(log, job)).give(job);
  }

  #add(log: string, first: Job): OwnSession {
    if (this.#byLog.size >= LOGS_MAX)
      for (const [name, old] of this.#byLog) {
        if (!old.isIdle) continue;
        this.#byLog.delete(name);
        break;
      }
    const session = new OwnSession(log, first, this.#ports, {
      counted: (by) => {
        this.#waiting += by;
      },
      ended: (jobs) => {
        if (this.#byLog.get(log) === session) this.#byLog.delete(log);
        for (const job of jobs) this.#give(log, job);
      },
    });
    this.#byLog.set(log, session);
    return session;
  }
}

interface Owner {
  /** The count of waiting proposals changed. */
  counted(by: number): void;
  /** The session has ended. These proposals continue in another one. */
  ended(jobs: readonly Job[]): void;
}

type State =
  { readonly kind: 'opening' } | { readonly kind: 'open'; readonly number: number } | { readonly kind: 'ended' };

class OwnSession {
  readonly #log: string;
  readonly #ports: OwnSessionPorts;
  readonly #owner: Owner;
  readonly #client: string;
  #state: State = { kind: 'opening' };
  readonly #waiting = new FairQueue<Job>();
  #next = 1;
  #floor = 0;
  /** Answered numbers above the floor. */
  readonly #answered = new Set<number>();
  /** The last number that had been given at that time. */
  #mark = { sequence: 0, at: 0 };
  /** The greatest number that was chosen. */
  #chosen = 0;

  constructor(log: string, first: Job, ports: OwnSessionPorts, owner: Owner) {
    this.#log = log;
    this.#ports = ports;
    this.#owner = owner;
    // Each session needs a new client id. Under the old one, the log may have a session whose numbers are used already.
    this.#client = RESERVED_CLIENT_PREFIX + ports.newId().slice(RESERVED_CLIENT_PREFIX.length);
    const entry = encodeEntry(sessionOpening(log, this.#client));
    // The opening counts for the caller that caused it (R14), but others need it too: it neither waits nor ends with that caller.
    const origin = first.origin === undefined ? undefined : { source: first.origin.source, isCancelled: false };
    const demand = { log, entry, protocol: first.protocol, retry: false, timeoutMs: ports.openMs, origin } as const;
    const onAnswer: Caller['onAnswer'] = (_token, answer) => {
      this.#onOpened(answer, origin?.source);
    };
    ports.intake.submit({ ...demand, isPaced: false, hasPlace: true }, { onAnswer });
  }

  get isIdle(): boolean {
    return this.#waiting.length === 0 && this.#floor + 1 === this.#next;
  }

  give(job: Job): void {
    if (this.#waiting.length === 0 && this.#hasRoom()) {
      this.#send(job);
      return;
    }
    this.#waiting.push(job.origin?.source, job);
    this.#owner.counted(1);
  }

  tick(): void {
    const now = this.#ports.clock.now();
    // Deadlines are almost in the order of arrival. A proposal with an earlier deadline waits until those of its caller before it have ended.
    for (const job of this.#waiting.drain(({ deadline }) => deadline <= now)) {
      this.#owner.counted(-1);
      const what =
        this.#state.kind === 'opening'
          ? 'the session of this proposer could not be opened'
          : 'no number of its session became free';
      finish(job, refused('DEADLINE_EXCEEDED', `not proposed in time: ${what}`));
    }
    if (this.#floor >= this.#mark.sequence) this.#mark = { sequence: this.#next - 1, at: now };
    // A proposal can wait long behind the large values of its own caller. If later ones are chosen, the log itself goes on.
    if (now - this.#mark.at >= HELD_UP_MS && this.#chosen > this.#floor && this.#waiting.length > 0) this.#end([]);
  }

  #onOpened(answer: Answer, opener: string | undefined): void {
    if (answer.kind === 'chosen') {
      this.#state = { kind: 'open', number: answer.slot };
      this.#pump();
      return;
    }
    this.#state = { kind: 'ended' };
    const others: Job[] = [];
    for (let job = this.#take(); job !== undefined; job = this.#take()) {
      // Perhaps only the share of the opener was used up.
      const mayFit = answer.code === 'RESOURCE_EXHAUSTED' && job.origin?.source !== opener;
      if (mayFit && job.tries++ < TRIES_MAX) others.push(job);
      // It was not sent, so its outcome is known.
      else finish(job, { ...answer, outcome: 'none' });
    }
    this.#owner.ended(others);
  }

  #hasRoom(): boolean {
    return this.#state.kind === 'open' && this.#next - this.#floor <= LIMITS.sessionWindow;
  }

  #take(): Job | undefined {
    const job = this.#waiting.shift();
    if (job !== undefined) this.#owner.counted(-1);
    return job;
  }

  #pump(): void {
    while (this.#waiting.length > 0 && this.#hasRoom()) {
      const job = this.#take();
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
    const caller: Caller = {
      onAnswer: (_token, answer) => {
        this.#onAnswer(job, session, sequence, answer);
      },
      onProgress: (_token, told) => job.onProgress?.(told),
    };
    const progress = job.onProgress !== undefined;
    const { protocol, origin } = job;
    const demand = { log: this.#log, entry, protocol, retry: false, timeoutMs, progress, origin, hasPlace: true };
    intake.submit(demand, caller);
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
    if (answer.kind === 'chosen') this.#chosen = Math.max(this.#chosen, sequence);
    this.#acknowledge(sequence);
    job.done({ answer, client: this.#client, session, sequence });
    if (isOver) this.#end([]);
    else this.#pump();
  }

  /** These proposals, and all that wait, continue in another session. */
  #end(again: readonly Job[]): void {
    this.#state = { kind: 'ended' };
    const jobs = [...again];
    for (let each = this.#take(); each !== undefined; each = this.#take()) jobs.push(each);
    this.#owner.ended(jobs);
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

function refused(code: Refused['code'], message: string): Refused {
  return { kind: 'refused', code, message, outcome: 'none', leader: undefined };
}

function finish(job: Job, answer: Answer): void {
  job.done({ answer, client: '', session: 0, sequence: 0 });
}
