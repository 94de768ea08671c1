/**
 * How a learner gets the commands of stores and state machines into their logs. It sends each command to a proposer, in
 * its own client session. The caller gets the result when this learner applies the command, which it recognizes by
 * session and sequence number; it need not wait for the proposer's response. A command is resent unchanged until it is
 * chosen, and the log's session table makes it take effect only once (R12).
 */
import { Backoff } from '#shared/base/backoff.ts';
import { joined } from '#shared/base/bytes.ts';
import type { Clock, Random } from '#shared/base/clock.ts';
import { SESSION_OVER, shortened, SynodError } from '#shared/base/errors.ts';
import { Fifo } from '#shared/base/fifo.ts';
import { LIMITS } from '#shared/base/limits.ts';
import { isTransient } from '#shared/base/retry.ts';
import { RoundTrip } from '#shared/base/timing.ts';
import type { Timing } from '#shared/base/timing.ts';
import { clientIdOf } from '#shared/machine/client-id.ts';
import type { Command } from '#shared/machine/entry.ts';
import { isStoreLog } from '#shared/machine/stores.ts';
import { stoppedError } from '#shared/replica/damage.ts';
import type { Replica } from '#shared/replica/replica.ts';
import type { CommandResult } from '#shared/replica/types.ts';
import type { Applier } from './apply/applier.ts';
import type { Barrier } from './barrier.ts';
import type { FollowedLogs } from './followed-logs.ts';

export interface ReplicatedLog {
  /**
   * Resolves once the command is applied at this learner. Rejects with a SynodError whose outcome says whether the
   * command may still take effect (R15). `onApplied` gets the result before any later command is applied.
   */
  execute(command: Uint8Array, deadline: Deadline, onApplied?: (result: CommandResult) => void): Promise<Result>;
  /** R13: resolves once this learner has applied every command that was acknowledged anywhere before the call. */
  barrier(timeoutMs: number): Promise<void>;
}

export interface Deadline {
  readonly timeoutMs: number;
  /**
   * A longer timeout for a command that is already chosen, while this learner is busy applying a long command of the
   * same log. Default: `timeoutMs`.
   */
  readonly longMs?: number;
  /** Polled while the command waits. True once the caller has cancelled. */
  readonly isCancelled?: boolean;
}

export interface Result {
  readonly slot: number;
  readonly result: CommandResult;
}

/** Commands with consecutive sequence numbers. */
export interface Proposals {
  readonly firstSequence: number;
  readonly payloads: Uint8Array[];
  /** The request tags of all payloads, concatenated. Absent if the commands have no request ids. */
  readonly requests?: Uint8Array;
  readonly acknowledged: number;
  /** True if an earlier attempt of these commands may have taken effect, or still may. */
  readonly retry: boolean;
}

/** An event on a stream to a proposer. `leader` is the id of the proposer that leads the log, if that is known. */
export type StreamEvent =
  | { readonly kind: 'welcome'; readonly session: number; readonly leader: number | undefined }
  | {
      readonly kind: 'chosen';
      readonly firstSequence: number;
      readonly count: number;
      readonly firstSlot: number;
      readonly leader: number | undefined;
    }
  | { readonly kind: 'refused'; readonly firstSequence: number; readonly count: number; readonly error: SynodError }
  | { readonly kind: 'broken'; readonly error: SynodError };

export interface StreamHello {
  readonly log: string;
  /** The secret from which the client id is derived. */
  readonly key: Uint8Array;
  /** The session to continue. If undefined, the proposer opens a new one. */
  readonly session: number | undefined;
}

export interface ProposalStream {
  send(proposals: Proposals): void;
  close(): void;
}

export interface Proposers {
  /** Returns the ids of the connected proposers, or of all if none is connected. */
  reachable(): readonly number[];
  /** Returns an error message if no proposer has been reachable for a while, and otherwise undefined. */
  whyUnreachable(): string | undefined;
  /** Opens a stream for commands to a proposer. `listener` is never called before this returns. */
  open(proposer: number, hello: StreamHello, listener: (event: StreamEvent) => void): ProposalStream;
}

/** The parts of the learner node that `ReplicatedLogs` uses. */
export interface Applying {
  readonly replica: Pick<Replica, 'progress' | 'isInCommand' | 'resultOfRequest'>;
  readonly followed: Pick<FollowedLogs, 'stopOf' | 'requireUnstopped'>;
  readonly applier: Pick<Applier, 'post'>;
  readonly barrier: Pick<Barrier, 'linearizable'>;
  whyLate(log: string): string;
}

export interface ReplicatedLogPorts {
  readonly clock: Clock;
  readonly random: Random;
  readonly timing: Timing;
  /** Generates the random secret key of a new session. */
  readonly newKey: () => Uint8Array;
  readonly proposers: Proposers;
  readonly learner: Applying;
}

export class ReplicatedLogs {
  readonly #ports: ReplicatedLogPorts;
  readonly #logs = new Map<string, SessionLog>();
  #isStopped = false;

  constructor(ports: ReplicatedLogPorts) {
    this.#ports = ports;
  }

  of(log: string): ReplicatedLog {
    return {
      execute: (command, deadline, onApplied) => this.#execute(log, { command, deadline, onApplied, tag: undefined }),
      barrier: async (timeoutMs) => {
        await this.#ports.learner.barrier.linearizable(log, Infinity, timeoutMs);
      },
    };
  }

  /**
   * Like `ReplicatedLog.execute`, for a command with a request id. If that id took effect before, this resolves with
   * the original slot and result.
   */
  executeRequest(log: string, command: Uint8Array, tag: Uint8Array, deadline: Deadline): Promise<Result> {
    return this.#execute(log, { command, deadline, onApplied: undefined, tag });
  }

  /**
   * Call this for every command that takes effect, whichever learner proposed it. It resolves the waiting caller, if
   * there is one.
   */
  applied(log: string, slot: number, command: Command, result: CommandResult): void {
    this.#logs.get(log)?.applied(slot, command, result);
  }

  /**
   * Closes the streams of idle logs, so that a proposer need not keep one for each of a thousand quiet stores. Call
   * this periodically.
   */
  closeIdle(): void {
    for (const log of this.#logs.values()) log.closeIfIdle();
  }

  stop(): void {
    this.#isStopped = true;
    for (const log of this.#logs.values()) log.failAll(stoppingError());
  }

  #execute(name: string, order: Order): Promise<Result> {
    if (this.#isStopped) return Promise.reject(stoppingError());
    let log = this.#logs.get(name);
    if (log === undefined) this.#logs.set(name, (log = new SessionLog(name, this.#ports)));
    return log.execute(order);
  }
}

/** The flow control window of a stream: maximum bytes of commands that are sent but not yet chosen. */
const WINDOW_BYTES = 2 * LIMITS.messageBytesMax;

interface Order {
  readonly command: Uint8Array;
  readonly deadline: Deadline;
  readonly onApplied: ((result: CommandResult) => void) | undefined;
  readonly tag: Uint8Array | undefined;
}

/** A command whose caller is still waiting for the result. */
interface Pending extends Order {
  readonly since: number;
  readonly resolve: (result: Result) => void;
  readonly reject: (error: SynodError) => void;
  /** The command's sequence number in the session, or 0 until it has been assigned one. */
  sequence: number;
  state: 'unsent' | 'sent' | 'chosen' | 'done';
  /** The command's slot. Valid only once it is chosen. */
  slot: number;
  /** True if an earlier attempt may have taken effect, or still may. */
  isInDoubt: boolean;
}

interface Session {
  readonly key: Uint8Array;
  readonly client: string;
  /** The session's number. Undefined until a proposer has opened the session. */
  number: number | undefined;
  lastSequence: number;
  /** True if the session accepts no new commands. A new session replaces it once all its commands have finished. */
  isOver: boolean;
}

interface Link {
  readonly proposer: number;
  readonly stream: ProposalStream;
  isWelcome: boolean;
}

/** Proposes this learner's commands to one log, through one session and one stream at a time. */
class SessionLog {
  readonly #log: string;
  readonly #ports: ReplicatedLogPorts;
  readonly #backoff: Backoff;
  readonly #roundTrip: RoundTrip;
  /** Commands without a sequence number, the oldest first. */
  readonly #queue = new Fifo<Pending>();
  /** The unfinished commands that have a sequence number, in ascending order of that number. */
  readonly #numbered = new Map<number, Pending>();
  #session: Session;
  #link: Link | undefined;
  #sentBytes = 0;
  /** True if some commands in `#numbered` must be sent again. */
  #mustResend = false;
  #isFlushDue = false;
  #isBackingOff = false;
  #cancelTick: (() => void) | undefined;
  #tickAt = Infinity;
  /** The id of the proposer to try first for the next stream. */
  #preferred: number | undefined;
  /**
   * The proposer that failed last. For a while the stream does not move to it even if it leads, because other proposers
   * can forward to it.
   */
  #failed: { readonly proposer: number; readonly until: number } | undefined;
  /** The number of consecutive streams that were refused before their welcome message. */
  #refusals = 0;
  /**
   * How long a response from the proposer has been outstanding. This is summed tick by tick, so that a pause of this
   * process does not count.
   */
  #silentMs = 0;
  /** The number of consecutive streams that timed out, up to 2. Each doubles the timeout of the next stream. */
  #silences = 0;
  /** Why the last attempt failed, for error messages. */
  #lastFailure = '';
  /**
   * One above the highest slot of a store's command that was chosen, but whose caller timed out before it was applied.
   */
  #abandonedBelow = 0;
  #usedAt = 0;

  constructor(log: string, ports: ReplicatedLogPorts) {
    const { timing, random } = ports;
    this.#log = log;
    this.#ports = ports;
    this.#backoff = new Backoff(timing.backoffMsMin, timing.roundMs, random);
    this.#roundTrip = new RoundTrip({ ...timing, roundMs: timing.roundMs / 4 });
    this.#session = this.#newSession();
  }

  execute({ command, deadline, onApplied, tag }: Order): Promise<Result> {
    const stopped = this.#ports.learner.followed.stopOf(this.#log);
    if (stopped !== undefined) return Promise.reject(stoppedError(stopped));
    return new Promise((resolve, reject) => {
      const since = (this.#usedAt = this.#ports.clock.now());
      const state = 'unsent';
      this.#queue.push({
        command,
        deadline,
        onApplied,
        tag,
        since,
        resolve,
        reject,
        sequence: 0,
        state,
        slot: 0,
        isInDoubt: false,
      });
      this.#tickWithin(deadline.timeoutMs, since);
      this.#flushSoon();
    });
  }

  applied(slot: number, { client, session, sequence }: Command, result: CommandResult): void {
    if (client !== this.#session.client || session !== this.#session.number) return;
    const pending = this.#numbered.get(sequence);
    if (pending === undefined) return;
    this.#chosen(pending, slot);
    // R11: the result may come from a state that differs from that of the other learners.
    const stopped = this.#ports.learner.followed.stopOf(this.#log);
    if (stopped !== undefined && stopped.slot <= slot) return this.#fail(pending, stoppedError(stopped));
    pending.onApplied?.(result);
    this.#finish(pending);
    pending.resolve({ slot, result });
  }

  closeIfIdle(): void {
    const { clock, timing } = this.#ports;
    if (this.#isIdle && clock.now() - this.#usedAt >= timing.callMs) this.#close();
  }

  failAll(error: SynodError): void {
    for (const pending of [...this.#numbered.values(), ...this.#queue.drain()]) this.#fail(pending, error);
    this.#close();
  }

  /** All slots of the log below this one are applied at this learner. */
  get #applied(): number {
    return this.#ports.learner.replica.progress(this.#log)?.next ?? 0;
  }

  get #isIdle(): boolean {
    return this.#queue.length === 0 && this.#numbered.size === 0;
  }

  // ── sending ────────────────────────────────────────────────────────────────────────────────────────────────────────────

  /** Sends in a microtask, so that commands submitted in the same turn go out in one message. */
  #flushSoon(): void {
    if (this.#isFlushDue) return;
    this.#isFlushDue = true;
    void Promise.resolve().then(this.#flush);
  }

  readonly #flush = (): void => {
    this.#isFlushDue = false;
    if (this.#isIdle || this.#isBackingOff) return;
    if (this.#session.isOver && this.#numbered.size === 0) {
      this.#close();
      this.#session = this.#newSession();
    }
    const link = (this.#link ??= this.#open());
    if (link?.isWelcome !== true) return;
    if (this.#mustResend) {
      this.#mustResend = false;
      this.#send(
        link,
        [...this.#numbered.values()].filter(({ state }) => state === 'unsent'),
      );
    }
    this.#send(link, this.#takeNew());
  };

  /** Assigns sequence numbers to as many queued commands as the session's window and the stream's window allow. */
  #takeNew(): Pending[] {
    const session = this.#session;
    // Send nothing new until the commands of timed-out callers are applied. Each timeout frees room in the window, so
    // the unapplied backlog could otherwise grow without bound.
    const isBehind = this.#abandonedBelow > 0 && this.#applied < this.#abandonedBelow;
    if (session.isOver || isBehind) return [];
    const taken: Pending[] = [];
    const lastSequence = this.#acknowledged + LIMITS.sessionWindow;
    for (let bytes = this.#sentBytes; bytes < WINDOW_BYTES && session.lastSequence < lastSequence;) {
      const pending = this.#queue.shift();
      if (pending === undefined) break;
      pending.sequence = ++session.lastSequence;
      this.#numbered.set(pending.sequence, pending);
      bytes += pending.command.length;
      taken.push(pending);
    }
    return taken;
  }

  /** The highest sequence number up to which all commands have finished, and so will never be sent again. */
  get #acknowledged(): number {
    return (this.#numbered.keys().next().value ?? this.#session.lastSequence + 1) - 1;
  }

  #send({ stream }: Link, commands: readonly Pending[]): void {
    const acknowledged = this.#acknowledged;
    let run: Proposals | undefined;
    let runBytes = 0;
    const tags: Uint8Array[] = [];
    const send = (proposals: Proposals): void =>
      stream.send(tags.length === 0 ? proposals : { ...proposals, requests: joined(tags.splice(0)) });
    for (const pending of commands) {
      const { sequence, command, isInDoubt: retry, tag } = pending;
      const isAlike = (tags.length === 0) === (tag === undefined);
      const isNext = isAlike && run?.retry === retry && run.firstSequence + run.payloads.length === sequence;
      if (run === undefined || !isNext || runBytes + command.length > LIMITS.batchBytesMax) {
        if (run !== undefined) send(run);
        run = { firstSequence: sequence, payloads: [], acknowledged, retry };
        runBytes = 0;
      }
      run.payloads.push(command);
      if (tag !== undefined) tags.push(tag);
      runBytes += command.length;
      this.#move(pending, 'sent');
    }
    if (run !== undefined) send(run);
  }

  #move(pending: Pending, state: Pending['state']): void {
    if (pending.state === 'sent') this.#sentBytes -= pending.command.length;
    pending.state = state;
    if (state === 'sent') this.#sentBytes += pending.command.length;
    if (state === 'unsent') this.#mustResend = true;
  }

  #newSession(): Session {
    const key = this.#ports.newKey();
    return { key, client: clientIdOf(key), number: undefined, lastSequence: 0, isOver: false };
  }

  // ── the stream ─────────────────────────────────────────────────────────────────────────────────────────────────────────

  #open(): Link | undefined {
    const { proposers } = this.#ports;
    const ids = [...proposers.reachable()].sort((a, b) => a - b);
    const proposer = ids.find((id) => id >= (this.#preferred ?? 0)) ?? ids[0];
    if (proposer === undefined) return undefined;
    const hello = { log: this.#log, key: this.#session.key, session: this.#session.number };
    const stream = proposers.open(proposer, hello, (event) => {
      if (this.#link?.stream === stream) this.#onEvent(this.#link, event);
    });
    this.#silentMs = 0;
    return { proposer, stream, isWelcome: false };
  }

  #close(): void {
    this.#link?.stream.close();
    this.#link = undefined;
    for (const pending of this.#numbered.values()) {
      if (pending.state !== 'sent') continue;
      pending.isInDoubt = true;
      this.#move(pending, 'unsent');
    }
  }

  #onEvent(link: Link, event: StreamEvent): void {
    this.#silentMs = 0;
    switch (event.kind) {
      case 'welcome':
        this.#session.number = event.session;
        link.isWelcome = true;
        this.#refusals = 0;
        this.#lastFailure = '';
        this.#follow(link, event.leader);
        return this.#flushSoon();
      case 'chosen':
        for (const pending of this.#sentAmong(event)) {
          this.#chosen(pending, event.firstSlot + pending.sequence - event.firstSequence);
          this.#resolveFromStoredResult(pending);
        }
        return this.#follow(link, event.leader);
      case 'refused':
        for (const pending of this.#sentAmong(event)) this.#refused(pending, event.error);
        return this.#backOff();
      case 'broken':
        return this.#onBroken(link, event.error);
    }
  }

  *#sentAmong({ firstSequence, count }: { firstSequence: number; count: number }): Iterable<Pending> {
    for (let sequence = firstSequence; sequence < firstSequence + count; sequence++) {
      const pending = this.#numbered.get(sequence);
      if (pending?.state === 'sent') yield pending;
    }
  }

  /**
   * Moves the stream to the log's leader, if it is reachable. This only saves a hop, because any proposer forwards to
   * the leader.
   */
  #follow(link: Link, leader: number | undefined): void {
    if (leader === undefined || leader === link.proposer) return;
    const { clock, proposers } = this.#ports;
    const hasFailed = this.#failed?.proposer === leader && clock.now() < this.#failed.until;
    if (hasFailed || !proposers.reachable().includes(leader)) return;
    this.#preferred = leader;
    this.#close();
    this.#flushSoon();
  }

  #onBroken({ proposer, isWelcome }: Link, error: SynodError): void {
    this.#lastFailure = error.message;
    const { clock, timing } = this.#ports;
    // Avoid the proposer only briefly if it had accepted this stream, because it may just have been slow for a moment.
    this.#failed = { proposer, until: clock.now() + (isWelcome ? timing.tickMs : timing.stallMs) };
    this.#preferred = proposer + 1;
    this.#close();
    this.#refusals = isWelcome || isTransient(error) ? 0 : this.#refusals + 1;
    if (this.#refusals < Math.max(1, this.#ports.proposers.reachable().length)) return this.#backOff();
    this.#refusals = 0;
    // Every proposer refuses this learner's settings or credentials. That is not the client's fault, so report
    // UNAVAILABLE and let it try another learner.
    const refusal = new SynodError('UNAVAILABLE', `proposers refuse this learner: ${error.message}`);
    this.failAll(error.code === 'NOT_FOUND' ? error : refusal);
  }

  #backOff(): void {
    if (this.#isBackingOff || this.#isIdle) return;
    this.#isBackingOff = true;
    this.#ports.clock.after(this.#backoff.next(), () => {
      this.#isBackingOff = false;
      this.#flush();
    });
  }

  // ── answers ────────────────────────────────────────────────────────────────────────────────────────────────────────────

  #chosen(pending: Pending, slot: number): void {
    if (pending.state === 'sent') {
      this.#roundTrip.measured(this.#ports.clock.now() - pending.since);
      this.#backoff.reset();
      this.#silentMs = this.#silences = 0;
      this.#lastFailure = '';
    }
    pending.slot = slot;
    this.#move(pending, 'chosen');
    if (this.#queue.length > 0) this.#flushSoon();
  }

  /**
   * Resolves a command with a request id from its stored result, if its slot is already applied. That happens when an
   * earlier attempt took effect, or when the slot arrived in a copy of the log.
   */
  #resolveFromStoredResult(pending: Pending): void {
    const { tag, state, slot } = pending;
    if (tag === undefined || state !== 'chosen' || slot >= this.#applied) return;
    const { followed, replica } = this.#ports.learner;
    this.#finish(pending);
    try {
      followed.requireUnstopped(this.#log);
      pending.resolve({ slot, result: replica.resultOfRequest(this.#log, slot) });
    } catch (error) {
      if (!(error instanceof SynodError)) throw error;
      pending.reject(new SynodError(error.code, error.message, 'unknown', error));
    }
  }

  #refused(pending: Pending, error: SynodError): void {
    this.#lastFailure = error.message;
    pending.isInDoubt ||= error.outcome === 'unknown';
    this.#move(pending, 'unsent');
    // Leave transient refusals to be retried, except a full table of request ids: room appears only after minutes, and
    // every retry would use up a slot.
    if (isTransient(error) && error.reason !== 'too-many-request-ids') return;
    if (!SESSION_OVER.has(error.code)) return this.#fail(pending, error);
    this.#session.isOver = true;
    if (pending.isInDoubt) return this.#fail(pending, error);
    // R12: queue the command for the next session. This is safe only because it certainly had no effect in this one.
    this.#numbered.delete(pending.sequence);
    pending.sequence = 0;
    this.#queue.push(pending);
  }

  /** Marks a command as done. If it has no sequence number, the caller must remove it from `#queue`. */
  #finish(pending: Pending): void {
    this.#move(pending, 'done');
    this.#numbered.delete(pending.sequence);
    if (this.#queue.length > 0) this.#flushSoon();
  }

  #fail(pending: Pending, error: SynodError): void {
    const { state, slot, isInDoubt } = pending;
    this.#finish(pending);
    if (state !== 'chosen') {
      const outcome = state === 'sent' || isInDoubt ? 'unknown' : 'none';
      return pending.reject(new SynodError(error.code, error.message, outcome, error));
    }
    // Shorten the message before appending the advice, because long messages are truncated in transit and the advice
    // matters more than a module's error text.
    const again = pending.tag === undefined ? 'do not send it again' : 'send it again only with the same request id';
    const advice = `The command is chosen in slot ${slot} and takes effect when that slot is applied: ${again}`;
    pending.reject(new SynodError(error.code, `${shortened(error.message, 800)}. ${advice}`, 'unknown', error));
  }

  // ── timeouts: one timer for all commands, running only while some are waiting
  // ──────────────────────────────────────────

  #tickWithin(ms: number, now: number): void {
    const waitMs = Math.max(0, Math.min(ms, this.#ports.timing.heartbeatMs));
    if (this.#tickAt <= now + waitMs) return;
    this.#cancelTick?.();
    this.#tickAt = now + waitMs;
    this.#cancelTick = this.#ports.clock.after(waitMs, () => {
      this.#tickAt = Infinity;
      this.#tick(waitMs);
    });
  }

  #tick(elapsedMs: number): void {
    const { clock, learner, timing } = this.#ports;
    const stopped = learner.followed.stopOf(this.#log);
    if (stopped !== undefined) return this.failAll(stoppedError(stopped));
    this.#watchStream(elapsedMs);
    const now = clock.now();
    let [leftMs, wanted] = [Infinity, -1];
    for (const pending of [...this.#numbered.values(), ...this.#queue.toArray()]) {
      this.#resolveFromStoredResult(pending);
      if (pending.state === 'done') continue;
      const error = this.#whyOver(pending, now - pending.since);
      if (pending.state === 'chosen') wanted = Math.max(wanted, pending.slot);
      if (error === undefined) {
        const ms = pending.since + pending.deadline.timeoutMs - now;
        if (ms > 0) leftMs = Math.min(leftMs, ms);
        continue;
      }
      if (pending.state === 'chosen' && isStoreLog(this.#log))
        this.#abandonedBelow = Math.max(this.#abandonedBelow, pending.slot + 1);
      this.#fail(pending, error);
    }
    this.#queue.drop(({ state }) => state === 'done');
    wanted = Math.max(wanted, this.#abandonedBelow - 1);
    if (wanted >= this.#applied) learner.applier.post({ kind: 'wanted', log: this.#log, slot: wanted });
    if (this.#isIdle) return;
    // Limit the tick rate. Each tick visits every command, and during an outage one of thousands times out every
    // millisecond.
    this.#tickWithin(Math.max(timing.heartbeatMs / 10, leftMs), now);
    this.#flush();
  }

  /** Returns the error with which a waiting command must fail now, or undefined if it should keep waiting. */
  #whyOver({ state, slot, deadline }: Pending, waitedMs: number): SynodError | undefined {
    const { learner, proposers, timing } = this.#ports;
    const { timeoutMs, longMs = timeoutMs } = deadline;
    const log = this.#log;
    if (deadline.isCancelled === true) return new SynodError('CANCELLED', 'the caller has left');
    if (state === 'chosen') {
      if (slot < this.#applied)
        return new SynodError(
          'ABORTED',
          `this learner does not know the result of a command: it copied the state of log "${log}" after it from another one. Ask for the present state`,
        );
      if (waitedMs < timeoutMs || (waitedMs < longMs && learner.replica.isInCommand(log))) return undefined;
      return new SynodError(
        'DEADLINE_EXCEEDED',
        `log "${log}" is applied here up to slot ${this.#applied}; the rest did not come in time: ${learner.whyLate(log)}`,
      );
    }
    // If no proposer is reachable, fail before the deadline, so that the client has time to try another learner.
    const unreachable = waitedMs >= Math.min(timeoutMs / 2, timing.tickMs) ? proposers.whyUnreachable() : undefined;
    if (unreachable !== undefined) return new SynodError('UNAVAILABLE', unreachable);
    if (waitedMs < timeoutMs) return undefined;
    const why = this.#lastFailure === '' ? '' : `; last: ${this.#lastFailure}`;
    return new SynodError(
      'DEADLINE_EXCEEDED',
      `the command was not chosen within ${Math.round(timeoutMs)} ms${why}`,
    ).because('not-chosen');
  }

  /**
   * Treats the stream as broken if the proposer has been silent for too long. A paused or partitioned proposer does not
   * close its streams.
   */
  #watchStream(elapsedMs: number): void {
    const link = this.#link;
    if (link === undefined || (link.isWelcome && this.#sentBytes === 0)) return;
    // Only a response resets this time. It must not restart with each command, because callers may all time out sooner
    // than the limit.
    this.#silentMs += elapsedMs;
    const { roundMs, stallMs } = this.#ports.timing;
    // Allow extra time for large commands. The measured round trips may be those of small ones, and resending large
    // ones only slows the cluster.
    const bulkMs = roundMs * Math.floor(this.#sentBytes / LIMITS.batchBytesMax);
    // The limit is at least half an election round, so that the commands reach the next proposer about when it takes
    // over from a silent leader.
    const limitMs = Math.min(2 * this.#roundTrip.timeoutMs * 2 ** this.#silences + bulkMs, stallMs);
    if (this.#silentMs <= limitMs) return;
    this.#silences = Math.min(this.#silences + 1, 2);
    const message = `proposer ${link.proposer} answered nothing within ${Math.round(limitMs)} ms`;
    this.#onBroken(link, new SynodError('DEADLINE_EXCEEDED', this.#lastFailure || message));
  }
}

function stoppingError(): SynodError {
  return new SynodError('UNAVAILABLE', 'this learner is stopping').because('shutting-down');
}
