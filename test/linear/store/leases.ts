/** Checks a store's leases: none may expire early or come back to life, and a lease's keys must be deleted with it. */
import type { StoreOperation, StoreRequest } from './history.ts';
import type { Seen } from './seen.ts';

/** Tolerance for rounding: the store's clock counts whole milliseconds. */
const MARGIN_MS = 1;
/** The error messages with which the store refuses a request because its lease has ended. */
export const LEASE_OVER: ReadonlySet<string> = new Set(['requested lease not found', 'session is expired']);

interface Lease {
  /**
   * The time until which the lease must live according to the acknowledged grants and renewals, and when the latest of
   * those was sent.
   */
  untilMs: number;
  askedMs: number;
  /** When a revocation was first sent. */
  revokedMs: number;
  /** When a client first saw that the lease had ended. */
  overMs: number;
}

export class LeaseJudge {
  readonly #operations: readonly StoreOperation[];
  readonly #seen: Seen;
  readonly #leases = new Map<bigint, Lease>();
  /** By lease: the revision that deleted its keys. */
  readonly #ends = new Map<bigint, number>();

  constructor(operations: readonly StoreOperation[], seen: Seen) {
    this.#operations = operations;
    this.#seen = seen;
  }

  /** Records that a lease's keys were deleted in this revision. */
  ended(lease: bigint, revision: number): void {
    this.#ends.set(lease, revision);
  }

  faults(): string[] {
    for (const operation of this.#operations) this.#live(operation);
    for (const [id, revision] of this.#ends) this.#over(id, this.#seen.first(revision));
    for (const operation of this.#operations) this.#refused(operation);
    const early = [...this.#leases].flatMap(([id, { untilMs, askedMs, revokedMs, overMs }]) =>
      overMs < untilMs - MARGIN_MS && overMs < revokedMs
        ? [
            askedMs > overMs
              ? `store: lease ${id} was over, and lives again`
              : `store: lease ${id} was over ${Math.round(untilMs - overMs)} ms too early, ${Math.round(overMs - askedMs)} ms after somebody had asked for its time`,
          ]
        : [],
    );
    return [...early, ...this.#operations.flatMap((operation) => this.#shown(operation))];
  }

  /** Records a grant, renewal or revocation of a lease. */
  #live({ request, calledMs, told }: StoreOperation): void {
    const id = leaseIn(request);
    if (id === 0n) return;
    const lease = this.#leases.get(id) ?? { untilMs: 0, askedMs: 0, revokedMs: Infinity, overMs: Infinity };
    this.#leases.set(id, lease);
    if (request.$case === 'leaseRevoke') lease.revokedMs = Math.min(lease.revokedMs, calledMs);
    const response = told.kind === 'answer' ? told.response : undefined;
    if (response?.$case !== 'leaseGrant' && response?.$case !== 'leaseKeepAlive') return;
    const { TTL } = response.value;
    if (TTL === 0n) return;
    lease.untilMs = Math.max(lease.untilMs, calledMs + 1_000 * Number(TTL));
    lease.askedMs = Math.max(lease.askedMs, calledMs);
  }

  /**
   * Records a response which shows that a lease has ended. A lease without an acknowledged grant is skipped, because it
   * may not have begun yet.
   */
  #refused({ request, returnedMs, told }: StoreOperation): void {
    const id = leaseIn(request);
    const isRefused = told.kind === 'refusal' && LEASE_OVER.has(told.reason);
    const isOver =
      told.kind === 'answer' && told.response?.$case === 'leaseKeepAlive' && told.response.value.TTL === 0n;
    if ((isRefused || isOver) && (this.#leases.get(id)?.untilMs ?? 0) > 0) this.#over(id, returnedMs);
  }

  #over(id: bigint, atMs: number): void {
    const lease = this.#leases.get(id);
    if (lease !== undefined) lease.overMs = Math.min(lease.overMs, atMs);
  }

  /** Checks that a linearizable read which began after a lease was known to have ended shows none of its keys. */
  #shown({ request, calledMs, told }: StoreOperation): string[] {
    if (request.$case !== 'range' || request.value.serializable || request.value.revision > 0n) return [];
    const kvs = told.kind === 'answer' && told.response?.$case === 'range' ? told.response.value.kvs : [];
    const over = kvs.find(({ lease }) => (this.#leases.get(lease)?.overMs ?? Infinity) < calledMs);
    return over === undefined ? [] : [`store: lease ${over.lease} is over, and a later read shows a key of it`];
  }
}

/** Returns the id of the lease that a request refers to, or 0n if there is none. */
function leaseIn(request: StoreRequest): bigint {
  switch (request.$case) {
    case 'leaseGrant':
    case 'leaseKeepAlive':
    case 'leaseRevoke':
      return request.value.ID;
    case 'put':
    case 'lock':
      return request.value.lease;
    default:
      return 0n;
  }
}
