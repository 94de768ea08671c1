/**
 * The client side of an install, which atomically replaces the contents of a Synod store
 * (proto/synod/store/v1/install.proto).
 */
import { ClientError } from '#shared/client/index.ts';
import type { Persistence, StoreClient } from '#shared/client/store/client.ts';
import type { Recorded } from '#shared/kv/snapshot.ts';
import type { Event } from '#shared/wire/gen-store/etcd/kv.ts';
import { MaintenanceService } from '#shared/wire/gen-store/etcd/rpc.ts';
import { InstallServiceService } from '#shared/wire/gen-store/synod/store/v1/install.ts';
import type { InstallRequest, InstallResponse } from '#shared/wire/gen-store/synod/store/v1/install.ts';
import type { SnapshotOrigin, SnapshotRecord } from '#shared/wire/gen-store/synod/store/v1/snapshot.ts';
import { UsageError } from '#shared/base/usage.ts';

/** Maximum size of one part of an install. A single larger record is sent as a part of its own. */
const PART_BYTES = 1024 * 1024;
/**
 * The minimum size that each record, permission or role grant counts toward PART_BYTES. This keeps a part with many
 * tiny items below the limit on the number of fields in a request.
 */
const ITEM_BYTES = 512;
/** How long a step is retried, so that the install survives a leader election or a restart. Milliseconds. */
const RETRY_FOR_MS = 60_000;

const { install } = InstallServiceService;

const NOT_SYNOD =
  'the target is not a store of Synod, and a running etcd cannot take a whole state at once. To move to etcd, use synodctl snapshot save FILE --format etcd, and then etcdutl snapshot restore';

/** Stages records in a store. Clients see none of them until `publish`. */
export class Installer {
  readonly #client: StoreClient;
  readonly #id: bigint;
  readonly #signal: AbortSignal;
  #records: SnapshotRecord[] = [];
  #changes: Event[] = [];
  #bytes = 0;
  #parts = 0;
  /** The sending of the latest part, which overlaps with collecting the next one. */
  #sent: Promise<unknown> = Promise.resolve();

  private constructor(client: StoreClient, id: bigint, signal: AbortSignal) {
    this.#client = client;
    this.#id = id;
    this.#signal = signal;
  }

  /** Starts an install. Rejects with a UsageError if the target is an etcd, which does not support installs. */
  static async begin(client: StoreClient, replace: boolean, signal: AbortSignal): Promise<Installer> {
    const request: InstallRequest = { id: 0n, step: { $case: 'begin', value: { replace } } };
    for (;;) {
      const { id } = await client
        .ask(install, request, { effect: 'none', attemptMs: client.timeoutMs, signal })
        .catch((error: unknown) => {
          throw error instanceof ClientError && error.code === 'UNIMPLEMENTED' ? new UsageError(NOT_SYNOD) : error;
        });
      if (id !== 0n) return new Installer(client, id, signal);
    }
  }

  /** Stages a record. Keys must be added in sorted order, and after their leases. */
  async add(whole: Recorded): Promise<void> {
    for (const record of splitRecord(whole)) {
      const bytes = weightOf(record);
      if (this.#bytes + bytes > PART_BYTES) await this.flush();
      this.#records.push({ record });
      this.#bytes += bytes;
    }
  }

  /**
   * Stages a put or delete of a key, which may already be staged. Unlike with `add`, the key's lease may be added
   * later.
   */
  async change(event: Event): Promise<void> {
    const bytes = Math.max(ITEM_BYTES, (event.kv?.key.length ?? 0) + (event.kv?.value.length ?? 0));
    if (this.#bytes + bytes > PART_BYTES) await this.flush();
    this.#changes.push(event);
    this.#bytes += bytes;
  }

  /**
   * Queues the buffered records and changes as the next part. Resolves when all earlier parts have been acknowledged.
   */
  flush(): Promise<unknown> {
    const before = this.#sent;
    if (this.#bytes === 0) return before;
    const value = { index: this.#parts++, records: this.#records, changes: this.#changes };
    this.#sent = before.then(() => this.#send({ $case: 'part', value }, 'none'));
    // Avoid an unhandled rejection. The error is thrown from the next `flush`, or from `publish`.
    this.#sent.catch(() => undefined);
    [this.#records, this.#changes, this.#bytes] = [[], [], 0];
    return before;
  }

  async hasSpaceAlarm(): Promise<boolean> {
    const { errors } = await this.#client.ask(MaintenanceService.status, {}, this.#retryOptions('none'));
    return errors.some((error) => error.includes('alarm:NOSPACE'));
  }

  /**
   * Makes the staged state the store's contents. With an empty `rootPassword`, root keeps the password from the staged
   * records.
   */
  async publish(origin: SnapshotOrigin, rootPassword: string): Promise<InstallResponse> {
    await this.flush();
    await this.#sent;
    return this.#send({ $case: 'publish', value: { parts: this.#parts, origin, rootPassword } }, 'repeatable');
  }

  /** Asks the store to delete the staged data. A failed request is ignored. */
  async discard(): Promise<void> {
    const request: InstallRequest = { id: this.#id, step: { $case: 'discard', value: {} } };
    await this.#client.ask(install, request, { effect: 'none' }).catch((error: unknown) => {
      // If the request fails, the next install deletes the staged data.
      if (!(error instanceof ClientError)) throw error;
    });
  }

  #send(step: InstallRequest['step'], effect: 'none' | 'repeatable'): Promise<InstallResponse> {
    return this.#client.ask(install, { id: this.#id, step }, this.#retryOptions(effect));
  }

  #retryOptions(effect: 'none' | 'repeatable'): Persistence {
    const attemptMs = this.#client.timeoutMs;
    return { effect, attemptMs, timeoutMs: Math.max(RETRY_FOR_MS, attemptMs), signal: this.#signal };
  }
}

function splitRecord(record: Recorded): Recorded[] {
  if (record.$case === 'role')
    return sliced(record.value.keyPermission, ({ key, rangeEnd }) => key.length + rangeEnd.length).map(
      (keyPermission) => ({
        $case: 'role',
        value: { ...record.value, keyPermission },
      }),
    );
  if (record.$case === 'user')
    return sliced(record.value.roles, (role) => Buffer.byteLength(role)).map((roles) => ({
      $case: 'user',
      value: { ...record.value, roles },
    }));
  return [record];
}

/** Splits a list into slices that each fit into one part. An empty list gives one empty slice. */
function sliced<T>(all: readonly T[], bytesOf: (each: T) => number): T[][] {
  const slices: T[][] = [[]];
  let bytes = 0;
  for (const each of all) {
    const weight = Math.max(ITEM_BYTES, bytesOf(each));
    if (bytes > 0 && bytes + weight > PART_BYTES) {
      slices.push([]);
      bytes = 0;
    }
    slices.at(-1)?.push(each);
    bytes += weight;
  }
  return slices;
}

function weightOf(record: Recorded): number {
  const sum = (sizes: readonly number[]): number => sizes.reduce((all, size) => all + Math.max(ITEM_BYTES, size), 0);
  switch (record.$case) {
    case 'key':
      return sum([record.value.key.length + record.value.value.length]);
    case 'role': {
      const { name, keyPermission } = record.value;
      return sum([name.length, ...keyPermission.map(({ key, rangeEnd }) => key.length + rangeEnd.length)]);
    }
    case 'user':
      return sum([record.value.name.length, ...record.value.roles.map((role) => Buffer.byteLength(role))]);
    default:
      return ITEM_BYTES;
  }
}
