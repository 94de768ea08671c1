/** What the failed attempts of one call or stream say about the addresses. */
import type { Connection } from '../rpc/connection.ts';
import { isStranger, isOtherCluster, isOtherRole, isStoppedThere, worthRetrying } from './errors.ts';
import type { ClientError } from './errors.ts';
import type { Routes } from './routes.ts';

/** Limit for doubling the time of an attempt. */
const DOUBLINGS_MAX = 3;

export class Misses {
  /** How long the last attempt took that a member answered. Milliseconds. */
  refusalMs: number | undefined;
  readonly #routes: Routes;
  readonly #otherRoles = new Set<Connection>();
  /** The last error of each address. */
  readonly #last = new Map<string, ClientError>();
  /** Those that could be reached, and whose last error may pass. The one that was asked longest ago is first. */
  readonly #busy = new Set<Connection>();
  /** The last attempt met a log that is stopped there. */
  #isStopped = false;
  /** Consecutive attempts that found no member of the role. */
  #absent = 0;
  /** Attempts that ran out of time. */
  #late = 0;

  constructor(routes: Routes) {
    this.#routes = routes;
  }

  add(connection: Connection, error: ClientError, tookMs = 0): void {
    if (!error.silent && !error.unreachable) this.refusalMs = tookMs;
    this.#last.set(connection.address, error);
    this.#isStopped = isStoppedThere(error);
    this.#busy.delete(connection);
    if (!this.#isStopped && !error.unreachable && worthRetrying(error)) this.#busy.add(connection);
    if (isOtherRole(error)) this.#otherRoles.add(connection);
    if (isOtherCluster(error)) this.#routes.strayed(connection);
    if (error.code === 'DEADLINE_EXCEEDED') this.#late++;
    this.#absent = error.refused || isOtherRole(error) ? this.#absent + 1 : 0;
  }

  /** A member answered. */
  reset(): void {
    this.#last.clear();
    this.#otherRoles.clear();
    this.#busy.clear();
    this.#absent = 0;
    this.#late = 0;
  }

  /** The time for the next attempt. If every member was too late, the cluster is slow, and attempts that stay too short add to its work. */
  timeFor(attemptMs: number): number {
    return attemptMs * 2 ** Math.min(Math.floor(this.#late / this.#routes.size), DOUBLINGS_MAX);
  }

  /** Whether another attempt may succeed after this error. One wrong address says nothing about the others. */
  mayPass(last: ClientError): boolean {
    if (isStranger(last)) return [...this.#last.values()].filter(isStranger).length < this.#routes.size;
    return isOtherRole(last) ? this.#otherRoles.size < this.#routes.size : worthRetrying(last);
  }

  /** If the last learner has stopped the log: another one that was only late or busy. Routes would avoid it for a while. */
  get insteadOfStopped(): Connection | undefined {
    return this.#isStopped ? [...this.#busy].find(({ isClosed }) => !isClosed) : undefined;
  }

  /** The refusal of a stranger (`isStranger`), if all were tried and nobody else could be reached: the cluster may have been replaced. */
  get onlyStrangers(): ClientError | undefined {
    const said = [...this.#last.values()].filter((error) => !error.unreachable);
    return this.#last.size >= this.#routes.size && said.every(isStranger) ? said[0] : undefined;
  }

  /** What a learner said, if all were tried and the log is stopped at each one that could be reached. */
  get stoppedEverywhere(): ClientError | undefined {
    const all = [...this.#last.values()];
    const said = all.filter((error) => !error.unreachable);
    return all.length >= this.#routes.size && said.every(isStoppedThere) ? said[0] : undefined;
  }

  /** This connection was refused, and no other address has a member either. */
  isNobodyThere(last: ClientError): boolean {
    return last.refused && this.#absent >= this.#routes.size;
  }
}
