/** Keeps the keys that are staged in an install up to date with a running source store. */
import type { StoreClient } from '#shared/client/store/client.ts';
import { ALL_KEYS, nameOf, readPages } from '#shared/client/store/keys.ts';
import { Event_EventType, KeyValue } from '#shared/wire/gen-store/etcd/kv.ts';
import { KVService } from '#shared/wire/gen-store/etcd/rpc.ts';
import type { RangeRequest, RangeResponse } from '#shared/wire/gen-store/etcd/rpc.ts';
import { progressReporter } from '../store/copy.ts';
import { KEY_VALUE_BYTES_MAX, misfitLine, tooLarge } from '../store/fitting.ts';
import type { Installer } from '../store/installer.ts';
import type { StoreContext } from '../store/place.ts';
import type { Origin } from '../store/source.ts';
import { followChanges, revisionIn } from './changes.ts';
import type { RevisionRange } from './changes.ts';

export class MirroredKeys {
  /** The source's revision up to which all changes have been passed to the installer. */
  revision: bigint;
  /** The number of keys that the source had at `revision`, computed from its initial count and the events since. */
  count: number;
  /**
   * The keys that are too large to stage, each with its error text. The switch is refused until they are deleted or
   * shortened.
   */
  readonly refused = new Map<string, string>();
  readonly #source: StoreClient;
  readonly #installer: Installer;
  readonly #context: StoreContext;

  constructor(source: StoreClient, { revision, keys }: Origin, installer: Installer, context: StoreContext) {
    this.revision = revision;
    this.count = keys;
    this.#source = source;
    this.#installer = installer;
    this.#context = context;
  }

  /**
   * Stages all keys as of the initial revision. They are sent as changes instead of records, because a record must
   * follow its lease, and leases are copied only at the switch.
   */
  async copy(): Promise<void> {
    const reportProgress = progressReporter(this.#context);
    const counts = { keys: 0, bytes: 0 };
    const onTooLarge = (key: Uint8Array): void => {
      this.#refuse(key);
    };
    const how = { effect: 'none', attemptMs: this.#source.timeoutMs, signal: this.#context.io.signal } as const;
    const readPage = (request: RangeRequest): Promise<RangeResponse> => this.#source.ask(KVService.range, request, how);
    for await (const { kvs } of readPages(this.#source, ALL_KEYS, { revision: this.revision, onTooLarge, readPage })) {
      for (const kv of kvs) {
        await this.#stage(Event_EventType.PUT, kv);
        counts.keys++;
        counts.bytes += kv.key.length + kv.value.length;
      }
      reportProgress(counts);
    }
  }

  /** Stages the changes after `revision`. Aborting stops it between two revisions, so a later call can resume. */
  async follow(range: Omit<RevisionRange, 'after'>): Promise<void> {
    for await (const events of followChanges(this.#source, { ...range, after: this.revision })) {
      for (const { type, kv = KeyValue.create() } of events) {
        await this.#stage(type, kv);
        if (type === Event_EventType.DELETE) this.count--;
        else if (kv.version === 1n) this.count++;
      }
      const last = events.at(-1);
      if (last !== undefined) this.revision = revisionIn(last);
    }
  }

  #stage(type: Event_EventType, kv: KeyValue): Promise<void> {
    const { key, value } = kv;
    if (type === Event_EventType.PUT && key.length + value.length > KEY_VALUE_BYTES_MAX) {
      this.#refuse(key);
      return Promise.resolve();
    }
    if (this.refused.size > 0) this.refused.delete(nameOf(key));
    return this.#installer.change({ type, kv, prevKv: undefined });
  }

  #refuse(key: Uint8Array): void {
    // Report the key immediately, so that the operator can fix it before the switch.
    if (!this.refused.has(nameOf(key))) this.#context.io.err(misfitLine(tooLarge(key)));
    this.refused.set(nameOf(key), tooLarge(key));
  }
}
