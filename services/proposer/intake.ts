/** Proposals on their way into the machine, and the callers that wait for their answers. */
import { BusyMap } from '../../shared/base/busy-map.ts';
import { SynodError } from '../../shared/base/errors.ts';
import { Shares } from '../../shared/base/shares.ts';
import { isStoreLog } from '../../shared/machine/stores.ts';
import type { Answer, Progress, Refused } from '../../shared/paxos/peers.ts';
import type { ProposerEvent } from '../../shared/paxos/proposer/proposer.ts';
import { PROPOSER_DEFAULTS } from '../../shared/paxos/proposer/types.ts';
import type { Protocol } from '../../shared/wire/codec/client.ts';
import type { BusyLogs, Origin, Place } from './busy-logs.ts';
import type { Pacing } from './pacing.ts';

/** Waits for answers. `submit` returns the token that an answer carries. */
export interface Caller {
  onAnswer(token: number, answer: Answer): void;
  /** What happens until then, if the demand asks for progress. */
  onProgress?(token: number, progress: Progress): void;
}

export type OnProgress = (progress: Progress) => void;

export interface Demand {
  readonly log: string;
  readonly entry: Uint8Array;
  readonly protocol: Protocol;
  /** The value of slot 0. Default: with BASIC only. */
  readonly decree?: boolean;
  /** The caller sent this proposal before (R12). */
  readonly retry: boolean;
  /** After so many milliseconds the proposal is answered in any case. */
  readonly timeoutMs: number;
  /** Report what happens to the proposal to the caller's `onProgress`. Default false. */
  readonly progress?: boolean;
  /** Whether it waits behind the large values of its caller. Default true. */
  readonly isPaced?: boolean;
  /** Whether it has a place in `BusyLogs` already. Default false. */
  readonly hasPlace?: boolean;
  /** Default: it counts for no caller, and is never abandoned. */
  readonly origin?: Origin | undefined;
}

/** Room for what clients have proposed and what has no answer yet. One caller gets at most half of it (R14). */
export class ProposalRoom {
  readonly #proposals: Shares;
  readonly #bytes: Shares;

  constructor(proposalsMax: number, bytesMax = PROPOSER_DEFAULTS.inFlightBytesMax) {
    this.#proposals = new Shares(proposalsMax);
    this.#bytes = new Shares(bytesMax);
  }

  /** Throws RESOURCE_EXHAUSTED if there is none for this caller. Otherwise call `giveBack` for all of it, at once or in parts. */
  take(caller: string, proposals: number, bytes: number, retry: boolean): void {
    if (!this.#proposals.take(caller, proposals)) throw noRoom('proposals', this.#proposals, caller, retry);
    if (this.#bytes.take(caller, bytes)) return;
    this.#proposals.giveBack(caller, proposals);
    throw noRoom('bytes of proposals', this.#bytes, caller, retry);
  }

  giveBack(caller: string, proposals: number, bytes: number): void {
    this.#proposals.giveBack(caller, proposals);
    this.#bytes.giveBack(caller, bytes);
  }
}

/** Finds the room for a log. Stores have their own, so that clients of other logs cannot hold up writes to them. */
export function proposalRooms(proposalsMax: number): (log: string) => ProposalRoom {
  const [stores, others] = [new ProposalRoom(proposalsMax), new ProposalRoom(proposalsMax)];
  return (log) => (isStoreLog(log) ? stores : others);
}

function noRoom(what: string, shares: Shares, caller: string, retry: boolean): SynodError {
  const { taken, max } = shares;
  const limit = what === 'proposals' ? `proposals.in-flight.max is ${max}` : `the limit is ${max}`;
  return new SynodError(
    'RESOURCE_EXHAUSTED',
    `${taken} ${what} wait here for answers, ${shares.takenBy(caller)} of them from this caller; ${limit}, of which one caller gets half. Wait for answers`,
    // R15: an earlier attempt may have taken effect.
    retry ? 'unknown' : 'none',
  );
}

export interface IntakePorts {
  readonly post: (event: ProposerEvent) => void;
  /** Why no learner continues a log; undefined if one does. */
  readonly stoppedBecause: (log: string) => string | undefined;
  /** Default: every proposal goes to the machine at once. */
  readonly pacing?: Pacing | undefined;
  /** Default: a caller may keep any number of logs busy. */
  readonly busyLogs?: BusyLogs | undefined;
}

/** A proposal that may take longer ends when its caller has gone. Shorter ones are not worth the work. Milliseconds. */
const LONG_MS = 30_000;

export class Intake {
  readonly #ports: IntakePorts;
  readonly #callers = new BusyMap<Caller>();
  /** The origins of long proposals that the machine has, by token. */
  readonly #long = new Map<number, Origin>();
  readonly #places = new BusyMap<Place>();
  #next = 1;

  constructor(ports: IntakePorts) {
    this.#ports = ports;
  }

  /** Proposals whose callers wait. */
  get waiting(): number {
    return this.#callers.size;
  }

  /** Proposes. The caller gets exactly one answer, after this call has returned. Tokens count up by one. */
  submit(demand: Demand, caller: Caller): number {
    const { log, entry, origin, retry, timeoutMs, hasPlace = false } = demand;
    const { busyLogs } = this.#ports;
    const token = this.#next++;
    this.#callers.add(token, caller);
    if (hasPlace || origin === undefined || busyLogs?.counts(log) !== true) {
      this.#pace(token, demand, timeoutMs);
      return token;
    }
    // The place comes first: a large value that waits for one must not hold room in a lane that all callers share.
    const start = (place: Place, leftMs: number): void => {
      this.#places.add(token, place);
      this.#pace(token, demand, leftMs);
    };
    const expire = (answer: Answer): void => {
      this.settle(token, answer);
    };
    busyLogs.enter({ log, origin, bytes: entry.length, timeoutMs, retry, start, expire });
    return token;
  }

  #pace(token: number, demand: Demand, timeoutMs: number): void {
    const { log, entry, retry } = demand;
    const { pacing } = this.#ports;
    const source = demand.origin?.source ?? '';
    if (demand.isPaced !== false && pacing?.holds(log, source, entry.length) === true)
      pacing.add({
        token,
        log,
        caller: source,
        bytes: entry.length,
        timeoutMs,
        start: (leftMs) => {
          this.#post(token, demand, leftMs);
        },
        isAbandoned: () => demand.origin?.isCancelled === true,
        expire: () => {
          const message = `not proposed within ${Math.round(demand.timeoutMs)} ms: it waited behind large values that are not chosen yet; send fewer at once, or allow more time`;
          // R15: an earlier attempt may have taken effect.
          const outcome = retry ? 'unknown' : 'none';
          this.settle(token, { kind: 'refused', code: 'DEADLINE_EXCEEDED', message, outcome, leader: undefined });
        },
      });
    else this.#post(token, demand, timeoutMs);
  }

  #post(token: number, demand: Demand, timeoutMs: number): void {
    const { log, entry, protocol, retry, decree = protocol === 'basic', progress = false } = demand;
    const stopped = this.#ports.stoppedBecause(log);
    const caller = demand.origin?.source;
    if (timeoutMs > LONG_MS && demand.origin !== undefined) this.#long.set(token, demand.origin);
    this.#ports.post({
      kind: 'propose',
      token,
      log,
      entry,
      protocol,
      decree,
      retry,
      timeoutMs,
      progress,
      stopped,
      caller,
    });
  }

  /** Call it regularly. In a log that does not go on, a caller that has gone would otherwise hold its room for up to 24 days. */
  tick(): void {
    for (const [token, { isCancelled }] of this.#long) {
      if (isCancelled) this.#ports.post({ kind: 'cancel', token });
      if (isCancelled || !this.#callers.has(token)) this.#long.delete(token);
    }
  }

  /** The same as a promise. */
  ask(demand: Demand, onProgress?: OnProgress): Promise<Answer> {
    return new Promise((resolve) => {
      const onAnswer = (_token: number, answer: Answer): void => {
        resolve(answer);
      };
      if (onProgress === undefined) this.submit(demand, { onAnswer });
      else
        this.submit(
          { ...demand, progress: true },
          {
            onAnswer,
            onProgress: (_token, progress) => {
              onProgress(progress);
            },
          },
        );
    });
  }

  /** Asks for a move of leadership. The answer may never come: the caller needs its own deadline. */
  move(log: string, to: number): { token: number; answer: Promise<Answer> } {
    const token = this.#next++;
    const answer = new Promise<Answer>((resolve) => {
      this.#callers.add(token, {
        onAnswer: (_token, said) => {
          resolve(said);
        },
      });
    });
    this.#ports.post({ kind: 'move', token, log, to });
    return { token, answer };
  }

  /** The caller no longer waits for this answer. */
  forget(token: number): void {
    this.#callers.delete(token);
  }

  progress(token: number, progress: Progress): void {
    this.#callers.get(token)?.onProgress?.(token, progress);
  }

  settle(token: number, answer: Answer): void {
    const caller = this.#callers.get(token);
    this.#callers.delete(token);
    const place = this.#places.get(token);
    if (place !== undefined) {
      this.#places.delete(token);
      this.#ports.busyLogs?.leave(place, answer);
    }
    this.#ports.pacing?.answered(token, answer.kind === 'refused' && answer.code === 'DEADLINE_EXCEEDED');
    caller?.onAnswer(token, answer);
  }
}

/** A refusal that may name the proposer to try instead. */
export class RefusedError extends SynodError {
  /** host:port, for the `synod-leader` trailer. */
  readonly leader: string | undefined;
  constructor(refused: Refused, leader: string | undefined) {
    super(refused.code, refused.message, refused.outcome);
    this.leader = leader;
  }
}
