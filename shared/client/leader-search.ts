/**
 * Finds the leader of a log for a stream or a call whose proposer has fallen silent. A host that vanishes closes no
 * connection, and a busy proposer is silent too. So they stay where they are until another proposer leads the log.
 * Asking proposes nothing.
 */
import { DEFAULT_TIMING } from '../base/timing.ts';
import { sleep } from '../base/retry.ts';
import { CLIENT_KEY_BYTES } from '../machine/client-id.ts';
import { realClock } from '../process/clock.ts';
import type { Connection } from '../rpc/connection.ts';
import type { Header } from '../wire/gen/synod/v1/common.ts';
import { Protocol } from '../wire/gen/synod/v1/proposer.ts';
import type { ProposeStreamWelcome } from '../wire/gen/synod/v1/proposer.ts';
import { ProposerServiceService } from '../wire/gen/synod/v1/proposer_service.ts';
import type { ProposeStreamResponse } from '../wire/gen/synod/v1/proposer_service.ts';
import { ClientError, onEnd } from './errors.ts';
import type { Routes } from './routes.ts';

/** Interval at which streams and calls are checked for silence. Milliseconds. */
export const WATCH_MS = DEFAULT_TIMING.roundMs / 2;
/** A stream or a call that has waited this long for an answer begins to ask, when it is next checked. Milliseconds. */
export const ASK_AFTER_MS = 150;
/**
 * The pause after an answer without news. An election takes about so many short ones; after that, the cluster is only
 * slow.
 */
const PAUSES = { shortMs: 20, short: 30, longMs: WATCH_MS };
/** A hello without a session would open one. A proposer looks at the number only when proposals follow. */
export const ANY_SESSION = 2 ** 32;
export const ANY_CLIENT = new Uint8Array(CLIENT_KEY_BYTES);

/** What waits for a proposer. */
export interface Waiting {
  readonly connection: Connection;
  readonly log: string;
  /** What its requests send as `client`. */
  readonly client: Uint8Array;
}

export interface Silent extends Waiting {
  /** The proposer that chose its last value, if that is known. */
  readonly leader?: number | undefined;
  /** False once it has heard something, has moved, or has ended. */
  readonly isSilent: () => boolean;
  /** The routes lead to another proposer now. */
  readonly onMoved: () => void;
}

interface Call {
  readonly waiting: Waiting;
  readonly sentAt: number;
  readonly reject: (error: ClientError) => void;
}

export class LeaderSearch {
  readonly #routes: Routes;
  readonly #header: Header;
  /** One question at a time for each proposer: if the cluster is overloaded, all streams of a client are silent. */
  readonly #questions = new WeakMap<Connection, Promise<unknown>>();
  readonly #watched = new Set<object | string>();
  /** Calls without an answer. They share one timer, which runs while there are any. */
  readonly #calls = new Set<Call>();
  #timer: NodeJS.Timeout | undefined;
  /** When each proposer last answered a call. */
  readonly #answeredAt = new WeakMap<Connection, number>();

  constructor(routes: Routes, header: Header) {
    this.#routes = routes;
    this.#header = header;
  }

  /**
   * Settles as `answer` does. Rejects earlier, with outcome unknown, if the proposer answers no call and another one
   * leads the log. The call is not cancelled then, because a signal for that would cost every call. It ends with its
   * time limit.
   */
  attend<T>(waiting: Waiting, answer: Promise<T>): Promise<T> {
    return new Promise((resolve, reject) => {
      const call = { waiting, sentAt: realClock.now(), reject };
      this.#calls.add(call);
      this.#timer ??= setInterval(this.#checkCalls.bind(this), WATCH_MS).unref();
      answer.then(
        (value) => {
          this.#calls.delete(call);
          this.#answeredAt.set(waiting.connection, realClock.now());
          resolve(value);
        },
        (error: unknown) => {
          this.#calls.delete(call);
          reject(error instanceof Error ? error : new Error(String(error)));
        },
      );
    });
  }

  #checkCalls(): void {
    if (this.#calls.size === 0) {
      clearInterval(this.#timer);
      this.#timer = undefined;
    }
    const now = realClock.now();
    for (const call of this.#calls) {
      const { connection, log } = call.waiting;
      const answeredAt = this.#answeredAt.get(connection);
      if (now - Math.max(call.sentAt, answeredAt ?? call.sentAt) <= ASK_AFTER_MS) continue;
      // One call asks for all of its log.
      void this.watch(`${connection.address} ${log}`, {
        ...call.waiting,
        isSilent: () => this.#calls.has(call) && this.#answeredAt.get(connection) === answeredAt,
        onMoved: () => {
          this.#abandonAttempts(call.waiting);
        },
      });
    }
  }

  /** Ends the attempts of all calls for this log at this proposer. */
  #abandonAttempts({ connection, log }: Waiting): void {
    const { address } = connection;
    const text = `${address} did not answer, and another proposer leads log "${log}"`;
    const error = new ClientError('UNAVAILABLE', text, 'unknown', { address, leader: this.#routes.pick(log).address });
    for (const call of this.#calls) {
      if (call.waiting.connection !== connection || call.waiting.log !== log) continue;
      this.#calls.delete(call);
      call.reject(error);
    }
  }

  /**
   * Asks the other proposers while the silence lasts. They are asked side by side, so that one that is gone too delays
   * nothing. Does nothing if it asks for this `key` already. Never rejects.
   */
  async watch(key: object | string, silent: Silent): Promise<void> {
    if (this.#watched.has(key)) return;
    const others = this.#routes.others(silent.connection);
    if (others.length === 0) return;
    this.#watched.add(key);
    const own = this.#routes.leaderAt(silent.log, silent.connection);
    let isOver = false;
    const watched = { ...silent, leader: own ?? silent.leader, isSilent: () => !isOver && silent.isSilent() };
    await Promise.race(others.map((other) => this.#keepAsking(other, watched, own !== undefined)));
    isOver = true;
    this.#watched.delete(key);
  }

  /** `hasLed`: the silent proposer said that it leads the log. */
  async #keepAsking(other: Connection, silent: Silent, hasLed: boolean): Promise<void> {
    const routes = this.#routes;
    const { connection, log } = silent;
    // The list of proposers may change meanwhile, and may become empty.
    const isWanted = (): boolean =>
      silent.isSilent() && !routes.closed.aborted && routes.others(connection).includes(other);
    for (let asked = 0; ; asked++) {
      const before = this.#questions.get(other) ?? Promise.resolve();
      const question = before.then(() => (isWanted() ? this.#fetchWelcome(other, silent) : undefined));
      this.#questions.set(other, question);
      const welcome = await question;
      if (!isWanted()) return;
      if (welcome !== undefined && this.#namesNewLeader(other, welcome, silent.leader, hasLed)) {
        routes.prefer(other);
        routes.leads(log, other, welcome);
        // The new leader may be the silent proposer itself.
        if (routes.pick(log) !== connection) silent.onMoved();
        return;
      }
      await sleep(realClock, asked < PAUSES.short ? PAUSES.shortMs : PAUSES.longMs, routes.closed);
    }
  }

  #namesNewLeader(
    other: Connection,
    welcome: ProposeStreamWelcome,
    leader: number | undefined,
    hasLed: boolean,
  ): boolean {
    if (welcome.leader === undefined) return false;
    if (leader !== undefined && welcome.leader !== leader) return true;
    // The silent proposer may only forward, and wait for a leader that is gone or too slow. So the leader must speak
    // for itself.
    return !hasLed && welcome.leaderAddress === '' && this.#routes.isUsable(other);
  }

  /** Opens a stream only for its welcome. Undefined if none comes in time. */
  #fetchWelcome(connection: Connection, { log, client }: Waiting): Promise<ProposeStreamWelcome | undefined> {
    const hello = { header: this.#header, log, protocol: Protocol.PROTOCOL_MULTI, client, session: ANY_SESSION };
    return new Promise((resolve) => {
      const stream = connection.bidi(ProposerServiceService.proposeStream, { timeoutMs: DEFAULT_TIMING.roundMs });
      stream.on('data', ({ welcome }: ProposeStreamResponse) => {
        resolve(welcome);
      });
      onEnd(stream, connection, () => {
        resolve(undefined);
      });
      stream.end({ hello, proposals: [] });
    });
  }
}
