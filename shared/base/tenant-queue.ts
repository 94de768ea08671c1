/** A queue that serves tenants round robin, and the clients of each tenant in the same way. So a tenant gains nothing by having many clients. */
import { FairQueue } from './fair-queue.ts';

/** Separates the tenant from the client in a combined name. No tenant name contains this character. */
const SEPARATOR = '\n';

/**
 * Combines a tenant and a client into the name used for queueing. All clients without a tenant count as a single
 * tenant.
 */
export function clientOf(tenant: string | undefined, client: string): string {
  return tenant === undefined ? client : tenant + SEPARATOR + client;
}

/** Returns the tenant part of a combined name, including the separator. Empty for a client without a tenant. */
export function tenantOf(client: string | undefined): string {
  return client?.slice(0, client.indexOf(SEPARATOR) + 1) ?? '';
}

export class TenantQueue<T> {
  /** The queue of each tenant, in the order in which the tenants are served. Empty queues are removed. */
  readonly #byTenant = new Map<string, FairQueue<T>>();
  #length = 0;

  get length(): number {
    return this.#length;
  }

  /** Whether anything of this tenant waits. */
  has(tenant: string): boolean {
    return this.#byTenant.has(tenant);
  }

  push(client: string | undefined, item: T): void {
    this.#byTenant.getOrInsertComputed(tenantOf(client), () => new FairQueue()).push(client, item);
    this.#length++;
  }

  /** The next item, which stays in the queue. */
  peek(): T | undefined {
    return this.#byTenant.values().next().value?.peek();
  }

  /** Removes and returns the next item. Its tenant moves to the end of the rotation. */
  shift(): T | undefined {
    const [tenant, own] = this.#byTenant.entries().next().value ?? [];
    if (tenant === undefined || own === undefined) return undefined;
    this.#byTenant.delete(tenant);
    if (own.length > 1) this.#byTenant.set(tenant, own);
    this.#length--;
    return own.shift();
  }
}
