/** Keeps the connections to the members of one role, and chooses which member gets the next request. */
import { setMaxListeners } from 'node:events';
import { DEFAULT_TIMING } from '#shared/base/timing.ts';
import { SynodError, hasReason } from '#shared/base/errors.ts';
import { realClock } from '#shared/process/clock.ts';
import { parseHostPort } from '#shared/process/config/values.ts';
import { connect } from '#shared/rpc/connection.ts';
import type { Connection, ConnectOptions } from '#shared/rpc/connection.ts';
import { FOR_VALUES } from '#shared/rpc/tuning.ts';
import type { ChannelTuning } from '#shared/rpc/tuning.ts';
import type { Clock } from '#shared/base/clock.ts';
import { ClientError, errorReader, isForeign, isOtherRole } from './errors.ts';
import { Link } from './link.ts';
import { within } from './waiting.ts';

/** The maximum number of logs whose leader is cached. A cache miss only costs one forwarded proposal. */
const HINTS_MAX = 1_000;
/** Milliseconds to wait for a connection, which takes two round trips, before trying another member. */
export const CONNECT_MS = 2 * DEFAULT_TIMING.roundMs;
/** For this many milliseconds after it failed to answer, a member is avoided even if others name it as the leader. */
const SUSPECT_MS = 2 * DEFAULT_TIMING.callMs;
/**
 * Connections to proposers tolerate a long silence. A proposer, or this process, may be busy for seconds, and dropping
 * a connection makes all its calls send their values again. Failover does not depend on pings, because each attempt has
 * a time limit. The limit is below `SUSPECT_MS`, so a dead proposer's connection ends before that proposer is trusted
 * again.
 */
const TO_PROPOSERS: ChannelTuning = { silenceMsMax: SUSPECT_MS - 2_000 };

interface Route {
  readonly link: Link;
  /** The current connection of `link`. */
  readonly connection: Connection;
  /** When the member last failed to answer; undefined once it has answered again. */
  suspectedAt: number | undefined;
  lookedUpAt: number;
}

/** The member to which requests for a log go: its leader, or at least a member that has answered for it. */
interface Hint {
  readonly route: Route;
  /** The member's id, if the member itself reported that it leads the log. */
  readonly leader: number | undefined;
}

/**
 * The leader of a log as a response names it. The address is empty if the responding member is the leader, or knows
 * none.
 */
interface LeaderInfo {
  readonly leader?: number | undefined;
  readonly leaderAddress: string;
}

/** The options that the owner adds to every connection. */
export type MemberConnectOptions = Pick<ConnectOptions, 'interceptors' | 'metadata' | 'secured'>;

export class Routes {
  readonly #role: string;
  readonly #clock: Pick<Clock, 'now'>;
  readonly #connectOptions: MemberConnectOptions;
  #routes: readonly Route[] = [];
  /** Replaced links that stay open until their calls end. Cutting a command off would make its outcome unknown. */
  #retired: readonly Link[] = [];
  readonly #hints = new Map<string, Hint>();
  #current = 0;
  #hasAnswered = false;
  readonly #closing = new AbortController();

  /** Throws INVALID_ARGUMENT for an invalid address. `start` in [0, 1) chooses the first member to ask. */
  constructor(
    role: string,
    addresses: readonly string[],
    start: number,
    clock: Pick<Clock, 'now'> = realClock,
    connectOptions: MemberConnectOptions = {},
  ) {
    this.#role = role;
    this.#clock = clock;
    this.#connectOptions = connectOptions;
    // Every subscription adds a listener to this signal, so turn off Node's warning about many listeners.
    setMaxListeners(0, this.closed);
    this.set(addresses);
    this.#current = Math.floor(start * addresses.length);
  }

  /**
   * Replaces the list of members, and keeps the connections to those that stay. Throws INVALID_ARGUMENT for an invalid
   * address.
   */
  set(addresses: readonly string[]): void {
    for (const address of addresses)
      if ((parseHostPort(address)?.port ?? 0) === 0)
        throw new SynodError('INVALID_ARGUMENT', `${JSON.stringify(address)} is not HOST:PORT of a ${this.#role}`);
    const before = this.#routes;
    this.#routes = addresses.map((address) => this.#findRoute(address) ?? this.#open(address));
    for (const route of before) if (!this.#routes.includes(route)) route.link.close();
    this.#hints.clear();
    this.#current = Math.min(this.#current, Math.max(0, addresses.length - 1));
  }

  #open(address: string): Route {
    const fromStatus = errorReader(address, this.#role);
    const tuning = this.#role === 'learner' ? FOR_VALUES : TO_PROPOSERS;
    const link = new Link(() => connect(address, { ...tuning, ...this.#connectOptions, fromStatus }), this.#clock);
    return {
      link,
      get connection() {
        return link.connection;
      },
      suspectedAt: undefined,
      lookedUpAt: this.#clock.now(),
    };
  }

  /** Aborted by `close`. Streams must listen to it, because closing a connection does not end the streams on it. */
  get closed(): AbortSignal {
    return this.#closing.signal;
  }

  get size(): number {
    return this.#routes.length;
  }

  /**
   * Returns the connection to use for a log: that of its leader if known and usable, otherwise that of the current
   * member.
   */
  pick(log: string): Connection {
    const hinted = this.#hints.get(log)?.route;
    const found = hinted !== undefined && this.#isUsable(hinted) ? hinted : this.#routes[this.#current];
    if (found === undefined)
      throw new ClientError(
        'FAILED_PRECONDITION',
        `no ${this.#role} is known: give the address of at least one`,
        'none',
        { address: '' },
      );
    return found.connection;
  }

  /** The connections to all other members. */
  others(than: Connection): Connection[] {
    return this.#routes.map(({ connection }) => connection).filter((each) => each !== than);
  }

  /** Whether this member has not failed recently. */
  isUsable(connection: Connection): boolean {
    return this.#isUsable(this.#routes.find((each) => each.connection === connection));
  }

  /** Whether all other members have failed recently, so that `pick` would not choose any of them as the leader. */
  isLastUsable(connection: Connection): boolean {
    return this.size > 0 && this.#routes.every((route) => route.connection === connection || !this.#isUsable(route));
  }

  /** Whether any member has ever answered, which shows that the addresses and TLS settings are correct. */
  get hasAnswered(): boolean {
    return this.#hasAnswered;
  }

  /** Records that the member answered, which ends any suspicion of it. */
  answered(connection: Connection): void {
    this.#hasAnswered = true;
    const route = this.#routes.find((each) => each.connection === connection);
    if (route !== undefined) route.suspectedAt = undefined;
  }

  /**
   * Caches the leader that a member's response names for a log. If the response names no address, or one that is not in
   * this client's list, requests keep going to the responding member.
   */
  leads(log: string, connection: Connection, { leader, leaderAddress }: LeaderInfo): void {
    const route = this.#findRoute(leaderAddress) ?? this.#routes.find((each) => each.connection === connection);
    if (route !== undefined) this.#hint(log, route, leaderAddress === '' ? leader : undefined);
  }

  /** Returns this member's id if the latest information about the log is the member's own report that it leads. */
  leaderAt(log: string, connection: Connection): number | undefined {
    const hint = this.#hints.get(log);
    return hint?.route.connection === connection ? hint.leader : undefined;
  }

  /**
   * Makes this member the default, because it answered while another one was silent. The default is used for logs whose
   * leader is unknown or has failed recently.
   */
  prefer(connection: Connection): void {
    this.answered(connection);
    const at = this.#routes.findIndex((each) => each.connection === connection);
    if (at >= 0) this.#current = at;
  }

  /**
   * Records a failure of this member. The next attempt goes to the leader that the error names, if that is in the list,
   * and otherwise to the next member.
   */
  failed(log: string, connection: Connection, error: ClientError): void {
    const at = this.#routes.findIndex((each) => each.connection === connection);
    const route = this.#routes[at];
    if (route !== undefined && (error.silent || isOtherRole(error) || isForeign(error) || !connection.isUp))
      route.suspectedAt = this.#clock.now();
    this.#hints.delete(log);
    const leader = this.#findRoute(error.leader);
    if (leader !== undefined && leader !== route) this.#hint(log, leader);
    if (at === this.#current) this.#current = this.#after(at);
    if (route !== undefined && (this.mayBeBalanced(error) || this.#mayBeGone(route, error))) this.#reconnect(route);
  }

  /**
   * Like `failed`, for a unary call. If the only address is a load balancer, it also moves later calls away from a
   * learner that is silent or cannot serve.
   */
  callFailed(log: string, connection: Connection, error: ClientError): void {
    this.failed(log, connection, error);
    if (this.#role === 'learner' && this.size === 1) this.#routes[0]?.link.leaveAfter(error, connection);
  }

  /**
   * Records that this connection led to another cluster. A single address may be a load balancer, so the next call uses
   * another connection, which may reach the right cluster.
   */
  metOtherCluster(connection: Connection): void {
    if (this.size === 1) this.#routes[0]?.link.switchFrom(connection);
  }

  /**
   * Whether the only proposer is silent on an open connection. Its address may be a load balancer, or a name that has
   * moved to a new host, and then only a new connection reaches another proposer.
   */
  #mayBeGone({ connection }: Route, error: ClientError): boolean {
    return this.#role === 'proposer' && this.#routes.length === 1 && error.silent && connection.isUp;
  }

  /**
   * Whether this error is specific to one learner, and there is only one address. That address may be a load balancer,
   * so a new connection may reach a healthy learner.
   */
  mayBeBalanced(error: ClientError): boolean {
    return this.#routes.length === 1 && hasReason(error, 'log-stopped', 'log-incomplete');
  }

  /**
   * Replaces the only route with a new one. Calls that later fail on the old connection match no route, so they do not
   * cause another reconnect.
   */
  #reconnect({ link, connection }: Route): void {
    this.#routes = [this.#open(connection.address)];
    this.#retired = [...this.#retired.filter(({ isClosed }) => !isClosed), link];
    // Wait one turn of the event loop, so that calls that have just picked the old connection are sent before it
    // retires.
    setImmediate(() => {
      link.retire();
    });
  }

  close(): void {
    this.#closing.abort();
    for (const { link } of this.#routes) link.close();
    for (const link of this.#retired) link.close();
  }

  #findRoute(address: string | undefined): Route | undefined {
    return this.#routes.find(({ connection }) => connection.address === address);
  }

  /** Returns the index of the next usable member after `at`, or simply of the next member if none is usable. */
  #after(at: number): number {
    const others = this.#routes.map((_, step) => (at + 1 + step) % this.#routes.length);
    return others.find((each) => this.#isUsable(this.#routes[each])) ?? others[0] ?? 0;
  }

  /**
   * Returns false for a suspected member, which might make a caller wait again. As a side effect it reconnects to that
   * member in the background, and looks its name up again, because the host may have changed.
   */
  #isUsable(route: Route | undefined): boolean {
    if (route?.suspectedAt === undefined) return route !== undefined;
    const now = this.#clock.now();
    if (route.connection.isUp) return now - route.suspectedAt >= SUSPECT_MS;
    if (now - route.lookedUpAt >= DEFAULT_TIMING.callMs / 2) {
      route.lookedUpAt = now;
      route.connection.renewIfStuck();
    }
    void route.connection.connects(0);
    return false;
  }

  #hint(log: string, route: Route, leader?: number): void {
    if (this.#hints.size >= HINTS_MAX && !this.#hints.has(log)) this.#hints.clear();
    this.#hints.set(log, { route, leader });
  }
}

/**
 * Waits for a connection. Rejects with outcome none: UNAVAILABLE if there is none in time, CANCELLED if the signal is
 * aborted.
 */
export async function reach(connection: Connection, ms = CONNECT_MS, signal?: AbortSignal): Promise<void> {
  if (connection.isUp) return;
  const { address } = connection;
  if (!(await within({ signal }, () => connection.connects(ms)))) throw notReached(connection, ms);
  if (connection.isClosed)
    throw new ClientError('UNAVAILABLE', `the connection to ${address} was closed`, 'none', { address });
}

export function notReached(connection: Connection, ms: number): ClientError {
  const { address } = connection;
  const message = connection.whyNotConnected(ms);
  return new ClientError('UNAVAILABLE', message, 'none', { address, unreachable: true, silent: true });
}
