/** Proposals on their way into the machine, and the callers that wait for their answers. */
import type { Batch } from '../../shared/base/batch.ts';
import { BusyMap } from '../../shared/base/busy-map.ts';
import type { Clock } from '../../shared/base/clock.ts';
import { LIMITS } from '../../shared/base/limits.ts';
import { isStoreLog } from '../../shared/machine/stores.ts';
import type { Answer, Progress, Refused } from '../../shared/paxos/peers.ts';
import type { ProposerEvent } from '../../shared/paxos/proposer/proposer.ts';
import type { Call } from '../../shared/wire/calls.ts';
import type { Protocol } from '../../shared/wire/codec/client.ts';
import { Window } from './window.ts';
import type { Item } from './window.ts';

export type Origin = Pick<Call, 'source' | 'isCancelled'>;
export type OnAnswer = (answer: Answer) => void;
export type OnProgress = (progress: Progress) => void;

export interface Demand {
  readonly log: string;
  /** One entry, or commands with consecutive numbers, as many as `together` says. They get one answer. */
  readonly entries: Batch;
  readonly protocol: Protocol;
  /** The value of slot 0. Default: with BASIC only. */
  readonly decree?: boolean;
  /** The caller sent this proposal before (R12). */
  readonly retry: boolean;
  /** After so many milliseconds the proposal is answered in any case. */
  readonly timeoutMs: number;
  /** Hears what happens to the proposal until its answer. */
  readonly onProgress?: OnProgress | undefined;
  /** See `Accept`. */
  readonly awaitedBy?: number | undefined;
  /** The call that it came on. Default: it is never abandoned. */
  readonly origin?: Origin | undefined;
}

export interface IntakePorts {
  readonly clock: Pick<Clock, 'now'>;
  readonly post: (event: ProposerEvent) => void;
  /** Why no learner continues a log; undefined if one does. */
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

/** A proposal that may take longer ends when its caller has gone. Shorter ones are not worth the work. Milliseconds. */
const LONG_MS = 30_000;

/** More than an entry and its framing add to a payload. */
const ENVELOPE_BYTES = 100;

export class Intake {
  readonly #ports: IntakePorts;
  readonly #window: Window<Pending>;
  readonly #pending = new BusyMap<Pending>();
  /** The long proposals that the machine has. */
  readonly #long = new Set<Pending>();
  readonly #moves = new Map<number, OnAnswer>();
  #nextToken = 1;
  /** The entries of all pending proposals. */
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

  /** Entries that wait for the window. */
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

  /** How many of the payloads from `from` on can be one proposal: they fit into an Accept, and all are taken or none. */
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

  /** Proposes. The caller gets exactly one answer, after this call has returned. */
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

  /** The same as a promise. */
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

  /** To be called regularly. A log that has answered nothing for `stuckMs` no longer holds up the others. */
  tick(stuckMs: number): void {
    const now = this.#ports.clock.now();
    for (const pending of this.#window.withdraw((each) => isNearDeadline(each, now) || isAbandoned(each))) {
      const message = `not proposed within ${Math.round(pending.demand.timeoutMs)} ms: it waited behind proposals that are not chosen yet; send less at once, allow more time, or see synodctl status`;
      this.#refuse(pending, refused('DEADLINE_EXCEEDED', message));
    }
    this.#window.unchargeStuck(stuckMs);
    // In a log that does not go on, a caller that has gone would hold its memory for up to 24 days.
    for (const pending of this.#long) {
      if (!isAbandoned(pending)) continue;
      this.#long.delete(pending);
      this.#ports.post({ kind: 'cancel', token: pending.token });
    }
  }

  /** Gives all that waits to a machine that is draining, which refuses it. */
  flush(): void {
    for (const pending of this.#window.withdraw(() => true)) this.#refuse(pending, undefined);
  }

  #stopped(log: string): Refused | undefined {
    const why = this.#ports.stoppedBecause(log);
    if (why === undefined) return undefined;
    const message = `log "${log}" takes no more values, because it is stopped at the learners: ${why}`;
    return { ...refused('FAILED_PRECONDITION', message), reason: 'log-stopped' };
  }

  /** The machine gives the answer, so that history, trace and outcome (R15) are as for any other proposal. */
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
 * A proposal does not start in the last quarter of its time. Under overload all would start just before their
 * deadlines, and end with an unknown outcome instead of being chosen or refused.
 */
function isNearDeadline({ deadline, demand }: Pending, now: number): boolean {
  return deadline - now <= demand.timeoutMs / 4;
}

function isAbandoned({ demand }: Pending): boolean {
  return demand.origin?.isCancelled === true;
}

/** A refusal of something that was not proposed. */
export function refused(code: Refused['code'], message: string): Refused {
  return { kind: 'refused', code, message, outcome: 'none', leader: undefined };
}
