/** What a server does when callers leave too much of its memory in use. */
import { Shares } from '../../base/shares.ts';
import { Answers } from './answers.ts';
import { Backlog } from './backlog.ts';
import { Budget } from './budget.ts';
import type { Connection } from './connection.ts';
import { CODE, ConnectionError } from './frames.ts';
import { inOrderOfGivingWay, whoGivesWay } from './giving-way.ts';
import type { Load } from './giving-way.ts';
import type { Place, Places } from './places.ts';
import type { Held, RequestHub } from './requests.ts';
import { TRUSTED_SLICE_MS, Turns } from './turns.ts';

const REQUESTS_BYTES_MAX = 128 * 1024 * 1024;
const RESERVED_BYTES = 32 * 1024 * 1024;
const HTTP1_CONNECTIONS_BYTES_MAX = 64 * 1024 * 1024;

/** What callers hold of the memory at all servers that share this: their limits count for all ports together. */
export class Room implements Held, Iterable<Connection> {
  unfinishedBytes = 0;
  /** Bytes that whole requests hold while their calls are in progress. */
  readonly requests = new Shares(REQUESTS_BYTES_MAX);
  readonly answers = new Answers();
  socketBytes = 0;
  readonly backlog = new Backlog();
  readonly trustedBacklog = new Backlog();
  readonly turns = new Turns();
  readonly trustedTurns = new Turns(TRUSTED_SLICE_MS);
  /** Answers by HTTP/1 that wait to be taken, and how often there was no room for another one. */
  readonly http1Answers = new Answers();
  http1Refusals = 0;
  /** Connections by HTTP/1, with the header fields of their requests. */
  readonly http1Connections = new Budget(HTTP1_CONNECTIONS_BYTES_MAX);
  /** Tells the load of each connection by HTTP/1. */
  readonly http1Loads = new Set<() => Load>();
  /** The open connections of each server. */
  readonly servers = new Set<Iterable<Connection>>();
  /** The connections that have a place, each with the places of its port. */
  readonly places = new Map<Place, Places>();
  /** The calls of clients that are in progress, and their open streams. */
  readonly calls = new Shares(Infinity);
  readonly streams = new Shares(Infinity);
  readonly #ports: number;

  /** `ports`: for how many full ports the memory is enough; 1 or more. */
  constructor(ports = 1) {
    this.#ports = ports;
  }

  /** What each port may use for requests when `requests` is full: the callers of one store must not have those of all refused. */
  get reservedBytes(): number {
    return this.servers.size > 1 ? RESERVED_BYTES / this.servers.size : 0;
  }

  /** The limit for all ports together, if `max` is that for each. */
  commonMax(max: number): number {
    return Math.floor(max * this.#ports);
  }

  /** What each port can have of that, whatever the others have. */
  partOf(max: number): number {
    return Math.ceil(this.commonMax(max) / this.servers.size);
  }

  /**
   * Why a port that has `own` of its `max` places gets no further one; undefined if it does. Beyond `commonMax`, each port still gets an
   * equal part of that number. So none is shut out, and a fixed set of ports has at most twice as many.
   */
  whyCrowded(what: 'connections' | 'calls' | 'streams', own: number, max: number): string | undefined {
    const all = what === 'connections' ? this.places.size : this[what].taken;
    const part = this.partOf(max);
    if (all < this.commonMax(max) || own < part) return undefined;
    return `all stores together have ${all} ${what}, so this one may have only ${part}; raise ${what}.max, or the learner's heap`;
  }

  /** What can be taken from callers. Trusted ones keep theirs. */
  *loads(): Iterable<Load> {
    for (const each of this) if (!each.isTrusted) yield each.load;
    for (const load of this.http1Loads) yield load();
    yield* this.backlog.loads();
  }

  *[Symbol.iterator](): Iterator<Connection> {
    for (const connections of this.servers) yield* connections;
  }
}

/**
 * Refuses unfinished requests until they are within their limit: again and again the largest one of the heaviest connection of the caller
 * that gives way. Trusted callers come last: thousands of others may each hold less than they do.
 */
export function relieve(connections: Iterable<Connection>, hub: RequestHub): void {
  const max = hub.limits.unfinishedBytesMax;
  while (hub.room.unfinishedBytes > max) {
    const losers = whoGivesWay(connections, ({ heldBytes, isTrusted }) => (isTrusted ? 0 : heldBytes), max);
    const heaviest = mostOf(losers.length > 0 ? losers : connections, ({ heldBytes }) => heldBytes);
    if (heaviest === undefined) return;
    heaviest.shed();
  }
}

/** Cuts off callers who let their answers wait for long, those with the most first, until there is room for the answers of others. */
export function relieveAnswers(connections: Iterable<Connection>, hub: RequestHub, now: number): void {
  const { room, limits } = hub;
  for (;;) {
    const heaviest = mostOf(connections, (each) =>
      room.answers.isInTheWay(each.caller, limits.unfinishedBytesMax) ? each.stuckBytes(now) : 0,
    );
    if (heaviest === undefined) return;
    const why = `${heaviest.stuckBytes(now)} bytes of answers have been waiting for it, and others need the room; requests.size.max is ${limits.unfinishedBytesMax}`;
    heaviest.refuse(new ConnectionError(CODE.calm, why, 'requests.size.max'));
  }
}

/** A caller with fewer open calls is not blamed for a full heap. */
const BLAMED_CALLS_MIN = 16;

/**
 * Closes connections of the caller with the most open calls, the busiest first, until half of its calls are gone. Nobody knows whose
 * objects fill a heap, so this is a guess. Trusted callers stay.
 */
export function relieveHeap(connections: Iterable<Connection>, why: string): void {
  const callsOf = ({ calls, isTrusted }: Connection): number => (isTrusted ? 0 : calls.size);
  const losers = [...whoGivesWay(connections, callsOf, Infinity)].sort((a, b) => callsOf(b) - callsOf(a));
  const calls = losers.reduce((sum, each) => sum + callsOf(each), 0);
  if (calls < BLAMED_CALLS_MIN) return;
  let left = calls;
  for (const each of losers) {
    if (left <= calls / 2) return;
    left -= callsOf(each);
    each.refuse(new ConnectionError(CODE.calm, `${why}, and this caller has the most open calls: ${calls}`, 'heap'));
  }
}

/** Ends the largest loads of the callers that give way, until so many bytes are free. */
export function relieveMemory(loads: readonly Load[], bytes: number, why: string): void {
  let freed = 0;
  for (const { load, held } of inOrderOfGivingWay(loads, bytesOf(loads))) {
    if (freed >= bytes) return;
    freed += load.bytes;
    load.end(
      `${why}, and this caller holds ${held} bytes in requests and answers: send and read faster, or give the role more memory`,
    );
  }
}

export function bytesOf(loads: readonly Load[]): number {
  return loads.reduce((sum, { bytes }) => sum + bytes, 0);
}

/** Undefined if none has anything. */
function mostOf(connections: Iterable<Connection>, amountOf: (each: Connection) => number): Connection | undefined {
  let most: Connection | undefined;
  for (const each of connections) if (amountOf(each) > (most === undefined ? 0 : amountOf(most))) most = each;
  return most;
}
