/**
 * Finds the new leader of a log for a stream or a call whose proposer has stopped responding. Silence is ambiguous: a
 * host that vanishes closes no connection, and a busy proposer is silent too. So the stream or call stays where it is
 * until another proposer turns out to lead the log. The search only asks for the leader, and proposes nothing.
 */
import { DEFAULT_TIMING } from '#shared/base/timing.ts';
import { sleep } from '#shared/base/retry.ts';
import { CLIENT_KEY_BYTES } from '#shared/machine/client-id.ts';
import { realClock } from '#shared/process/clock.ts';
import type { Connection } from '#shared/rpc/connection.ts';
import type { Header } from '#shared/wire/gen/synod/v1/common.ts';
import { Protocol } from '#shared/wire/gen/synod/v1/proposer.ts';
import type { ProposeStreamWelcome } from '#shared/wire/gen/synod/v1/proposer.ts';
import { ProposerServiceService } from '#shared/wire/gen/synod/v1/proposer_service.ts';
import type { ProposeStreamResponse } from '#shared/wire/gen/synod/v1/proposer_service.ts';
import { ClientError, onEnd } from './errors.ts';
import type { Routes } from './routes.ts';

/** Interval at which streams and calls are checked for silence. Milliseconds. */
export const WATCH_MS = DEFAULT_TIMING.roundMs / 2;
/** The search starts at the first check after a stream or a call has waited this many milliseconds for an answer. */
export const ASK_AFTER_MS = 150;
/**
 * The pauses between questions to a proposer that names no new leader. The first `short` pauses are short, and cover
 * about one election. After that the cluster is probably just slow, so the pauses are long.
 */
const PAUSES = { shortMs: 20, short: 30, longMs: WATCH_MS };
/**
 * A placeholder session for the search's hello, because a hello without a session would open one. A proposer checks the
 * number only when proposals follow.
 */
export const ANY_SESSION = 2 ** 32;
export const ANY_CLIENT = new Uint8Array(CLIENT_KEY_BYTES);

/** A stream or a call that waits for a proposer. */
export interface Waiting {
  readonly connection: Connection;
  readonly log: string;
  /** The value of the field `client` in its requests. */
  readonly client: Uint8Array;
}

export interface Silent extends Waiting {
  /** The leader that chose the stream's last value, if known. */
  readonly leader?: number | undefined;
  /** Returns false once the stream or call has received something, has moved, or has ended. */
  readonly isSilent: () => boolean;
  /** Called when the routes for the log lead to another proposer. */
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
  /**
   * The latest question to each proposer. Questions are sent one at a time, because in an overloaded cluster all
   * streams of a client fall silent together.
   */
  readonly #questions = new WeakMap<Connection, Promise<unknown>>();
  readonly #watched = new Set<object | string>();
  /** The unanswered calls. They share one timer, which runs only while there are any. */
  readonly #calls = new Set<Call>();
  #timer: NodeJS.Timeout | undefined;
  /** When each proposer last answered a call. */
  readonly #answeredAt = new WeakMap<Connection, number>();

  constructor(routes: Routes, header: Header) {
    this.#routes = routes;
    this.#header = header;
  }

  /**
   * Settles as `answer` does, but rejects early with outcome unknown if the proposer answers no call and another
   * proposer leads the log. The gRPC call is then left to time out instead of being cancelled, because cancelling would
   * need an abort signal for every call, which is expensive.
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
      // The key makes all calls for one log at one proposer share a single search.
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
   * Asks the other proposers for the leader as long as the silence lasts. They are asked in parallel, so a second dead
   * proposer causes no delay. Does nothing if a search for this `key` is already running. Never rejects.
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

  /**
   * Polls one proposer until it names a new leader. `hasLed` is true if the silent proposer had reported that it leads
   * the log.
   */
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
        // The new leader may be the silent proposer itself, in which case nothing moves.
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
    // The silent proposer may only be forwarding, to a leader that is gone or too slow. Move only to a proposer that
    // reports that it is the leader itself, and not on second-hand information.
    return !hasLed && welcome.leaderAddress === '' && this.#routes.isUsable(other);
  }

  /**
   * Opens a stream only to get its welcome message, which names the leader. Returns undefined if none arrives in time.
   */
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
