/**
 * The entry point for proposals: limits how many are pending, passes them through the `Window` to the Paxos core, and
 * routes each answer to its caller.
 */
import type { Batch } from '#shared/base/batch.ts';
import { BusyMap } from '#shared/base/busy-map.ts';
import type { Clock } from '#shared/base/clock.ts';
import { LIMITS } from '#shared/base/limits.ts';
import { isStoreLog } from '#shared/machine/stores.ts';
import type { Answer, Progress, Refused } from '#shared/paxos/peers.ts';
import type { ProposerEvent } from '#shared/paxos/proposer/proposer.ts';
import type { Call } from '#shared/wire/calls.ts';
import type { Protocol } from '#shared/wire/codec/client.ts';
import { Window } from './window.ts';
import type { Item } from './window.ts';

export type Origin = Pick<Call, 'source' | 'isCancelled'>;
export type OnAnswer = (answer: Answer) => void;
export type OnProgress = (progress: Progress) => void;

export interface Demand {
  readonly log: string;
  /**
   * One entry, or several commands with consecutive sequence numbers, at most as many as `countForProposal` allows.
   * They get one answer.
   */
  readonly entries: Batch;
  readonly protocol: Protocol;
  /** Whether the entry is a decree, the value of slot 0. By default, only a Basic proposal is. */
  readonly decree?: boolean;
  /** The caller sent this proposal before (R12). */
  readonly retry: boolean;
  /** Milliseconds after which the proposal is answered at the latest. */
  readonly timeoutMs: number;
  /** Receives progress reports until the proposal is answered. */
  readonly onProgress?: OnProgress | undefined;
  /** The learners that wait for the votes; see `Accept.awaitedBy`. */
  readonly awaitedBy?: number | undefined;
  /** The call that carried the proposal. Without it, the proposal is never cancelled. */
  readonly origin?: Origin | undefined;
}

export interface IntakePorts {
  readonly clock: Pick<Clock, 'now'>;
  readonly post: (event: ProposerEvent) => void;
  /** Returns the reason if the log is stopped at all learners, and otherwise undefined. */
  readonly stoppedBecause: (log: string) => string | undefined;
  /** The setting `proposals.in-flight.max`. */
  readonly proposalsMax: number;
}

interface Pending extends Item {
  readonly token: number;
  readonly demand: Demand;
  readonly deadline: number;
  readonly onAnswer: OnAnswer;
  state: 'waiting' | 'started' | 'refused';
}

/**
 * A started proposal with a timeout above this many milliseconds is cancelled when its caller has gone. Shorter ones
 * are left to expire.
 */
const LONG_MS = 30_000;

/** An upper bound on the bytes that the entry header and the batch framing add to a payload. */
const ENVELOPE_BYTES = 100;

export class Intake {
  readonly #ports: IntakePorts;
  readonly #window: Window<Pending>;
  readonly #pending = new BusyMap<Pending>();
  /** The proposals in the core whose timeout exceeds `LONG_MS`. */
  readonly #long = new Set<Pending>();
  readonly #moves = new Map<number, OnAnswer>();
  #nextToken = 1;
  /** The number of entries in all pending proposals. */
  #count = 0;

  constructor(ports: IntakePorts) {
    this.#ports = ports;
    this.#window = new Window(
      () => ports.clock.now(),
      (pending) => {
        pending.state = 'started';
        if (pending.demand.timeoutMs > LONG_MS) this.#long.add(pending);
        this.#post(pending, this.#stopped(pending.log));
      },
    );
  }

  /** The number of entries that wait for room in the window. */
  get waiting(): number {
    return this.#window.waiting;
  }

  /** For each log, how many entries have no answer yet, and when the oldest came. */
  unanswered(): Iterable<{ log: string; count: number; since: number }> {
    const logs = new Map<string, { log: string; count: number; since: number }>();
    for (const { log, count, deadline, demand } of this.#pending.values()) {
      const { count: before = 0, since = Infinity } = logs.get(log) ?? {};
      logs.set(log, { log, count: before + count, since: Math.min(since, deadline - demand.timeoutMs) });
    }
    return logs.values();
  }

  /**
   * Returns how many payloads, starting at index `from`, can be submitted as one proposal. They must fit into one
   * Accept, and into the remaining in-flight limit, because a proposal is admitted or refused as a whole.
   */
  countForProposal(log: string, payloads: readonly Uint8Array[], from: number): number {
    const room = this.#roomFor(log);
    const most = Math.min(payloads.length - from, LIMITS.batchValuesMax, room > 0 ? room : Infinity);
    for (let count = 0, bytes = 0; count < most; count++) {
      bytes += ENVELOPE_BYTES + (payloads[from + count] as Uint8Array).length;
      if (bytes > LIMITS.batchBytesMax) return Math.max(1, count);
    }
    return most;
  }

  #roomFor(log: string): number {
    return Math.ceil((isStoreLog(log) ? 1.25 : 1) * this.#ports.proposalsMax) - this.#count;
  }

  /** Submits a proposal. `onAnswer` is called exactly once, and never before this method has returned. */
  submit(demand: Demand, onAnswer: OnAnswer): void {
    const { clock, proposalsMax } = this.#ports;
    const { log, entries, origin, timeoutMs } = demand;
    const { count, bytes } = entries;
    const token = this.#nextToken++;
    const deadline = clock.now() + timeoutMs;
    const client = origin?.source;
    const pending: Pending = {
      token,
      log,
      client,
      bytes: bytes.length,
      count,
      demand,
      deadline,
      onAnswer,
      state: 'waiting',
    };
    const isTaken = count <= this.#roomFor(log);
    const size = this.#count;
    this.#pending.add(token, pending);
    this.#count += count;
    if (isTaken) return this.#window.push(pending);
    const message = `${size} proposals wait here for their answers, and proposals.in-flight.max is ${proposalsMax}; wait for answers`;
    this.#refuse(pending, refused('RESOURCE_EXHAUSTED', message));
  }

  /** Like `submit`, but returns the answer as a promise. */
  ask(demand: Demand): Promise<Answer> {
    return new Promise((resolve) => {
      this.submit(demand, resolve);
    });
  }

  /** Asks for a move of leadership. The machine answers within a few round timeouts. */
  move(log: string, to: number): Promise<Answer> {
    return new Promise((resolve) => {
      const token = this.#nextToken++;
      this.#moves.set(token, resolve);
      this.#ports.post({ kind: 'move', token, log, to });
    });
  }

  onProgress(token: number, progress: Progress): void {
    this.#pending.get(token)?.demand.onProgress?.(progress);
  }

  settle(token: number, answer: Answer): void {
    const pending = this.#pending.get(token);
    if (pending === undefined) {
      this.#moves.get(token)?.(answer);
      this.#moves.delete(token);
      return;
    }
    this.#pending.delete(token);
    this.#count -= pending.count;
    if (this.#long.size > 0) this.#long.delete(pending);
    if (pending.state === 'started') this.#window.release(pending);
    pending.onAnswer(answer);
  }

  /**
   * Expires waiting proposals and cancels abandoned ones. Call it regularly. A log without any answer for `stuckMs`
   * loses its share of the window.
   */
  tick(stuckMs: number): void {
    const now = this.#ports.clock.now();
    for (const pending of this.#window.withdraw((each) => isNearDeadline(each, now) || isAbandoned(each))) {
      const message = `not proposed within ${Math.round(pending.demand.timeoutMs)} ms: it waited behind proposals that are not chosen yet; send less at once, allow more time, or see synodctl status`;
      this.#refuse(pending, refused('DEADLINE_EXCEEDED', message));
    }
    this.#window.unchargeStuck(stuckMs);
    // Cancel proposals whose caller has gone. In a stalled log, they would hold their memory until their deadline, up
    // to 24 days.
    for (const pending of this.#long) {
      if (!isAbandoned(pending)) continue;
      this.#long.delete(pending);
      this.#ports.post({ kind: 'cancel', token: pending.token });
    }
  }

  /** Passes all waiting proposals to the core during a shutdown, so that the core refuses them. */
  flush(): void {
    for (const pending of this.#window.withdraw(() => true)) this.#refuse(pending, undefined);
  }

  #stopped(log: string): Refused | undefined {
    const why = this.#ports.stoppedBecause(log);
    if (why === undefined) return undefined;
    const message = `log "${log}" takes no more values, because it is stopped at the learners: ${why}`;
    return { ...refused('FAILED_PRECONDITION', message), reason: 'log-stopped' };
  }

  /**
   * Refuses a proposal by way of the core, so that its history, trace and outcome (R15) are handled as for any other
   * proposal.
   */
  #refuse(pending: Pending, refusal: Refused | undefined): void {
    pending.state = 'refused';
    this.#post(pending, refusal);
  }

  #post({ token, demand, deadline }: Pending, refusal: Refused | undefined): void {
    const { log, entries, protocol, retry, awaitedBy, decree = protocol === 'basic' } = demand;
    const timeoutMs = Math.max(1, deadline - this.#ports.clock.now());
    const progress = demand.onProgress !== undefined;
    this.#ports.post({
      kind: 'propose',
      token,
      log,
      entries,
      protocol,
      decree,
      retry,
      timeoutMs,
      progress,
      awaitedBy,
      refusal,
    });
  }
}

/**
 * Whether a proposal is in the last quarter of its timeout, when it is refused instead of started. Under overload,
 * every proposal would otherwise start just before its deadline, and end with an unknown outcome.
 */
function isNearDeadline({ deadline, demand }: Pending, now: number): boolean {
  return deadline - now <= demand.timeoutMs / 4;
}

function isAbandoned({ demand }: Pending): boolean {
  return demand.origin?.isCancelled === true;
}

/** Builds a refusal with outcome `none`, for a value that was never proposed. */
export function refused(code: Refused['code'], message: string): Refused {
  return { kind: 'refused', code, message, outcome: 'none', leader: undefined };
}
