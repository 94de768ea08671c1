/**
 * The sessions that this proposer opens on behalf of callers without a session, one per log. A session is opened
 * through the log when it is first needed. When it has expired, the proposer opens another one under a new client id.
 *
 * Sequence numbers are assigned round robin between callers, and at most one session window of them is in use. A number
 * is acknowledged as soon as its proposal is answered, because it is never retried. Values that one caller sends at the
 * same time are combined into one proposal.
 */
import { Batch } from '#shared/base/batch.ts';
import { SESSION_OVER } from '#shared/base/errors.ts';
import { LIMITS, RESERVED_CLIENT_PREFIX } from '#shared/base/limits.ts';
import { FairQueue } from '#shared/base/fair-queue.ts';
import { encodeCommands, encodeEntry, encodeRequests } from '#shared/machine/entry.ts';
import { sessionOpening } from '#shared/machine/machines.ts';
import { answerAt } from '#shared/paxos/peers.ts';
import type { Answer } from '#shared/paxos/peers.ts';
import type { Clock } from '#shared/base/clock.ts';
import { refused } from './intake.ts';
import type { Intake, OnProgress, Origin } from './intake.ts';
import type { RequestAges } from './request-ages.ts';

/** An answer, with the id of the proposal. */
export interface OwnAnswer {
  readonly answer: Answer;
  readonly client: string;
  readonly session: number;
  readonly sequence: number;
}

export interface OwnSessionPorts {
  readonly intake: Intake;
  readonly requestAges: RequestAges;
  readonly clock: Clock;
  /** Runs the callback once, after all calls that have already arrived were handled. */
  readonly soon: (callback: () => void) => void;
  /** Generates a random client id: 32 hex digits. */
  readonly newId: () => string;
  /** The timeout for opening a session, in milliseconds. */
  readonly openMs: number;
}

/** How many logs may have a session. Above that, the oldest idle session is dropped. */
const LOGS_MAX = 10_000;
/** Maximum number of times that a proposal moves to a new session because its session has ended. */
const TRIES_MAX = 3;
/**
 * Values are combined only if their deadlines are within this many milliseconds of the first value's. The proposal gets
 * the earliest deadline.
 */
const DEADLINE_SPREAD_MS = 20;

interface Job {
  readonly payload: Uint8Array;
  readonly protocol: 'multi' | 'fast';
  readonly deadline: number;
  readonly done: (answer: OwnAnswer) => void;
  readonly onProgress: OnProgress | undefined;
  readonly origin: Origin | undefined;
  /** The tag of the caller's request id. */
  readonly tag: Uint8Array | undefined;
  tries: number;
}

export class OwnSessions {
  readonly #ports: OwnSessionPorts;
  readonly #byLog = new Map<string, OwnSession>();

  constructor(ports: OwnSessionPorts) {
    this.#ports = ports;
  }

  /** The number of proposals that wait for a sequence number. */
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
    tag?: Uint8Array,
  ): Promise<OwnAnswer> {
    const deadline = this.#ports.clock.now() + timeoutMs;
    return new Promise((done) => {
      this.#give(log, { payload, protocol, deadline, done, onProgress, origin, tag, tries: 0 });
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

/** Called when a session has ended, with the proposals that must continue in a new session. */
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
  #isPumpDue = false;
  /** The sequence numbers above `#floor` that have been answered. All numbers up to `#floor` are acknowledged. */
  readonly #answered = new Set<number>();

  constructor(log: string, protocol: Job['protocol'], ports: OwnSessionPorts, onEnded: OnEnded) {
    this.#log = log;
    this.#ports = ports;
    this.#onEnded = onEnded;
    // Use a new client id for each session. Under an old id, the log may still have a session whose sequence numbers
    // are already used.
    this.#client = RESERVED_CLIENT_PREFIX + ports.newId().slice(RESERVED_CLIENT_PREFIX.length);
    const entries = Batch.of([encodeEntry(sessionOpening(this.#client))]);
    ports.intake.submit({ log, entries, protocol, retry: false, timeoutMs: ports.openMs }, (answer) => {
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
    this.#waiting.push(job.origin?.source, job);
    if (this.#isPumpDue) return;
    this.#isPumpDue = true;
    this.#ports.soon(() => {
      this.#isPumpDue = false;
      this.#pump();
    });
  }

  tick(): void {
    if (this.#waiting.length === 0) return;
    const now = this.#ports.clock.now();
    // Check only the front of each caller's queue, because deadlines are almost in order of arrival. A proposal with an
    // earlier deadline expires once those ahead of it have ended.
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
    // The waiting proposals were never sent, so their outcome is `none`, whatever happened to the opening of the
    // session.
    for (const job of this.#waiting.drain()) finish(job, { ...answer, outcome: 'none' });
    this.#onEnded([]);
  }

  #pump(): void {
    if (this.#state.kind !== 'open' || this.#waiting.length === 0) return;
    const groups: Job[][] = [];
    const lastOf = new Map<string | undefined, Job[]>();
    for (const job of this.#waiting.take(this.#floor + LIMITS.sessionWindow + 1 - this.#next)) {
      const group = lastOf.get(job.origin?.source);
      if (group !== undefined && mayJoin(group[0] as Job, job)) group.push(job);
      else lastOf.set(job.origin?.source, (groups[groups.length] = [job]));
    }
    for (const jobs of groups) {
      const payloads = jobs.map(({ payload }) => payload);
      for (let from = 0, to = 0; from < jobs.length; from = to) {
        to += this.#ports.intake.countForProposal(this.#log, payloads, from);
        this.#send(this.#state.number, jobs.slice(from, to), payloads.slice(from, to));
      }
    }
  }

  #send(session: number, jobs: readonly Job[], payloads: readonly Uint8Array[]): void {
    const { intake, clock, requestAges } = this.#ports;
    const { protocol, onProgress, origin: first, tag } = jobs[0] as Job;
    const deadline = jobs.reduce((earliest, job) => Math.min(earliest, job.deadline), Infinity);
    const sequence = this.#next;
    this.#next += jobs.length;
    const place = { client: this.#client, session, sequence, acknowledged: this.#floor };
    const tags = tag && jobs.map((job) => job.tag as Uint8Array);
    const entries = tags
      ? encodeRequests(place, payloads, tags, requestAges.expiredBelow(this.#log))
      : encodeCommands(place, payloads);
    const timeoutMs = Math.max(1, deadline - clock.now());
    const origin = first && new Callers(first.source, jobs);
    intake.submit({ log: this.#log, entries, protocol, retry: false, timeoutMs, onProgress, origin }, (answer) => {
      if (tags) requestAges.note(this.#log, answer);
      this.#onAnswer(jobs, session, sequence, answer);
    });
  }

  #onAnswer(jobs: readonly Job[], session: number, first: number, whole: Answer): void {
    const again: Job[] = [];
    let hasEnded = false;
    for (let at = 0; at < jobs.length; at++) {
      const job = jobs[at] as Job;
      const answer = answerAt(whole, at);
      // A stopped log gives the same code as an expired session. In that case, opening the next session fails with the
      // real reason.
      const isOver = answer.kind === 'refused' && SESSION_OVER.has(answer.code);
      hasEnded ||= isOver;
      // Only a proposal that had no effect may be sent in another session (R12).
      if (isOver && answer.outcome === 'none' && job.tries++ < TRIES_MAX) again.push(job);
      else job.done({ answer, client: this.#client, session, sequence: first + at });
      this.#acknowledge(first + at);
    }
    if (hasEnded) this.#end(again);
    else this.#pump();
  }

  /** Ends the session. The proposals in `again` and all waiting ones continue in a new session. */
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
    while (this.#answered.size > 0 && this.#answered.delete(this.#floor + 1)) this.#floor++;
  }
}

function mayJoin(first: Job, job: Job): boolean {
  const isClose =
    job.deadline <= first.deadline + DEADLINE_SPREAD_MS && first.deadline <= job.deadline + DEADLINE_SPREAD_MS;
  return isClose && (first.tag === undefined) === (job.tag === undefined) && isPlain(first) && isPlain(job);
}

function isPlain({ protocol, onProgress }: Job): boolean {
  return protocol === 'multi' && onProgress === undefined;
}

/** The calls whose values were combined into one proposal. It counts as cancelled only when all of them are. */
class Callers implements Origin {
  readonly source: Origin['source'];
  readonly #jobs: readonly Job[];

  constructor(source: Origin['source'], jobs: readonly Job[]) {
    this.source = source;
    this.#jobs = jobs;
  }

  get isCancelled(): boolean {
    return this.#jobs.every(({ origin }) => origin?.isCancelled === true);
  }
}

function finish(job: Job, answer: Answer): void {
  job.done({ answer, client: '', session: 0, sequence: 0 });
}
