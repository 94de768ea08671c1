/** Connections to the members of one role, and which one to ask next. */
import { setMaxListeners } from 'node:events';
import { DEFAULT_TIMING } from '../base/timing.ts';
import { SynodError, hasReason } from '../base/errors.ts';
import { realClock } from '../process/clock.ts';
import { parseHostPort } from '../process/config/values.ts';
import { connect } from '../rpc/connection.ts';
import type { Connection, ConnectOptions } from '../rpc/connection.ts';
import { FOR_VALUES } from '../rpc/tuning.ts';
import type { ChannelTuning } from '../rpc/tuning.ts';
import type { Clock } from '../base/clock.ts';
import { ClientError, errorReader, isForeign, isOtherRole } from './errors.ts';
import { Link } from './link.ts';
import { within } from './waiting.ts';

/** Limit for logs whose leader is cached. A missing entry costs one forwarding. */
const HINTS_MAX = 1_000;
/** Time limit for a connection, which takes two round trips, before another member is tried. Milliseconds. */
export const CONNECT_MS = 2 * DEFAULT_TIMING.roundMs;
/** For this long after it failed to answer, a member is not treated as a leader, whoever names it. Milliseconds. */
const SUSPECT_MS = 2 * DEFAULT_TIMING.callMs;
/**
 * A proposer, or this process, may be busy for seconds, and all calls on a connection that is given up send their
 * values again. Calls need no ping to fail over: each attempt has a time limit. A dead proposer's connection still ends
 * before the doubt about it does.
 */
const TO_PROPOSERS: ChannelTuning = { silenceMsMax: SUSPECT_MS - 2_000 };

interface Route {
  readonly link: Link;
  /** The one that `link` has in use. */
  readonly connection: Connection;
  /** When it last failed to answer; undefined once it has answered again. */
  suspectedAt: number | undefined;
  lookedUpAt: number;
}

/** The leader of a log, or at least a member that answers for it. */
interface Hint {
  readonly route: Route;
  /** Its number, if it said itself that it leads the log. */
  readonly leader: number | undefined;
}

/**
 * What an answer says of the leader of its log. The address is empty if the member that answers leads, or knows no
 * leader.
 */
interface LeaderInfo {
  readonly leader?: number | undefined;
  readonly leaderAddress: string;
}

/** What connections to members need. */
export type MemberConnectOptions = Pick<ConnectOptions, 'interceptors' | 'metadata' | 'secured'>;

export class Routes {
  readonly #role: string;
  readonly #clock: Pick<Clock, 'now'>;
  readonly #connectOptions: MemberConnectOptions;
  #routes: readonly Route[] = [];
  /** Replaced, but open for their calls: a command that is cut off would end with outcome unknown. */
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
    // Every subscription listens to it.
    setMaxListeners(0, this.closed);
    this.set(addresses);
    this.#current = Math.floor(start * addresses.length);
  }

  /** The members that can be asked from now on. Throws INVALID_ARGUMENT for an invalid address. */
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

  /** Aborted by `close`. Closing a connection does not end the streams on it. */
  get closed(): AbortSignal {
    return this.#closing.signal;
  }

  get size(): number {
    return this.#routes.length;
  }

  /** The member to ask about a log: its leader, if known and reachable, otherwise one that has not failed. */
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

  /** Whether this member has not failed lately. */
  isUsable(connection: Connection): boolean {
    return this.#isUsable(this.#routes.find((each) => each.connection === connection));
  }

  /** Whether all other members have failed lately, so that no leader would be picked instead of this one. */
  isLastUsable(connection: Connection): boolean {
    return this.size > 0 && this.#routes.every((route) => route.connection === connection || !this.#isUsable(route));
  }

  /** Some member has answered once, so the addresses and the settings of TLS are right. */
  get hasAnswered(): boolean {
    return this.#hasAnswered;
  }

  /** The member answered. */
  answered(connection: Connection): void {
    this.#hasAnswered = true;
    const route = this.#routes.find((each) => each.connection === connection);
    if (route !== undefined) route.suspectedAt = undefined;
  }

  /**
   * The member answered for a log, and named the leader's address if it is a different one. That address may not be one
   * of ours.
   */
  leads(log: string, connection: Connection, { leader, leaderAddress }: LeaderInfo): void {
    const route = this.#findRoute(leaderAddress) ?? this.#routes.find((each) => each.connection === connection);
    if (route !== undefined) this.#hint(log, route, leaderAddress === '' ? leader : undefined);
  }

  /** The number of this member, if the last word about the log was its own, that it leads. */
  leaderAt(log: string, connection: Connection): number | undefined {
    const hint = this.#hints.get(log);
    return hint?.route.connection === connection ? hint.leader : undefined;
  }

  /**
   * The member answered while another one was silent. It is asked from now on where no leader is known, or the leader
   * has failed lately.
   */
  prefer(connection: Connection): void {
    this.answered(connection);
    const at = this.#routes.findIndex((each) => each.connection === connection);
    if (at >= 0) this.#current = at;
  }

  /**
   * The member failed: the next attempt goes to the leader that it named, if that is one of ours, otherwise to the next
   * member.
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
   * Like `failed`, for a unary call. Behind a balancer, it also moves later calls away from a learner that is silent or
   * cannot serve.
   */
  callFailed(log: string, connection: Connection, error: ClientError): void {
    this.failed(log, connection, error);
    if (this.#role === 'learner' && this.size === 1) this.#routes[0]?.link.leaveAfter(error, connection);
  }

  /**
   * This connection has led to another cluster. If it goes to the only address, a balancer may choose better for the
   * next call.
   */
  metOtherCluster(connection: Connection): void {
    if (this.size === 1) this.#routes[0]?.link.switchFrom(connection);
  }

  /**
   * The only address may be that of a balancer, or a name with a new host. Then only a new connection finds another
   * proposer.
   */
  #mayBeGone({ connection }: Route, error: ClientError): boolean {
    return this.#role === 'proposer' && this.#routes.length === 1 && error.silent && connection.isUp;
  }

  /**
   * Whether a new connection may help after this error: the only address may be that of a balancer, which chooses a
   * learner for each.
   */
  mayBeBalanced(error: ClientError): boolean {
    return this.#routes.length === 1 && hasReason(error, 'log-stopped', 'log-incomplete');
  }

  /** Calls that fail on the old connection afterwards find no route of it, so they do not connect once more. */
  #reconnect({ link, connection }: Route): void {
    this.#routes = [this.#open(connection.address)];
    this.#retired = [...this.#retired.filter(({ isClosed }) => !isClosed), link];
    // Calls that have just picked it must get out first.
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

  /** The next member that is worth an attempt, or simply the next one if there is none. */
  #after(at: number): number {
    const others = this.#routes.map((_, step) => (at + 1 + step) % this.#routes.length);
    return others.find((each) => this.#isUsable(this.#routes[each])) ?? others[0] ?? 0;
  }

  /**
   * False while the member might let a caller wait again. In the meantime it is connected to, and its name is looked up
   * again, because its host may be new.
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
