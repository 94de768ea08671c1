/**
 * A client of a store's JSON gateway, which is the same in every release. The gateway encodes bytes as base64, and
 * 64-bit numbers as strings.
 */
import type { Cluster } from '../../services/local/cluster.ts';
import { portOf } from '../../services/local/layout.ts';
import { PORT_STEP } from '#shared/machine/stores.ts';
import { eventually } from '../support/cluster.ts';

export const base64 = (text: string): string => Buffer.from(text).toString('base64');
export const plain = (encoded = ''): string => Buffer.from(encoded, 'base64').toString();

export const ALL_KEYS = { key: base64('\0'), range_end: base64('\0') };

export interface KeyValue {
  readonly key: string;
  readonly value?: string;
  readonly create_revision?: string;
  readonly mod_revision: string;
  readonly version?: string;
  readonly lease?: string;
}

export interface Answer {
  readonly header: { readonly revision: string };
}

export interface Range extends Answer {
  readonly kvs?: readonly KeyValue[];
}

export interface StoreEvent {
  readonly type?: 'DELETE';
  readonly kv: KeyValue;
}

export class Gateway {
  readonly address: string;
  readonly #token: string | undefined;

  constructor(address: string, token?: string) {
    this.address = address;
    this.#token = token;
  }

  /**
   * Waits until a learner serves a store, and returns a client. `store` is 0 for the default store, and 1 for the first
   * one created.
   */
  static async of(cluster: Cluster, learner: number, store = 0): Promise<Gateway> {
    const { etcd = '' } = cluster.members.find(({ role, id }) => role === 'learner' && id === learner) ?? {};
    const address = `127.0.0.1:${portOf(etcd) + store * PORT_STEP}`;
    await eventually(`a store is served at ${address}`, () =>
      fetch(`http://${address}/health`).then(
        async (response) => (await response.text()).includes('"true"'),
        () => false,
      ),
    );
    return new Gateway(address);
  }

  async as(name: string, password: string): Promise<Gateway> {
    const { token } = await this.call<{ token: string }>('auth/authenticate', { name, password });
    return new Gateway(this.address, token);
  }

  /** Calls a method. If it fails, rejects with the body of the response. */
  async call<T = Answer>(path: string, request: object = {}): Promise<T> {
    return (await (await this.#post(path, request)).json()) as T;
  }

  /** Puts a key, and returns the new revision. */
  async put(key: string, value: string, lease?: string): Promise<number> {
    const { header } = await this.call('kv/put', { key: base64(key), value: base64(value), lease });
    return Number(header.revision);
  }

  async get(key: string, revision = 0): Promise<string | undefined> {
    const { kvs: [found] = [] } = await this.call<Range>('kv/range', { key: base64(key), revision });
    return found === undefined ? undefined : plain(found.value);
  }

  /**
   * Returns the events of all keys in the revisions `from` to `to`. Revision `to` must have an event, or this never
   * returns.
   */
  async events(from: number, to: number): Promise<StoreEvent[]> {
    const { body } = await this.#post('watch', { create_request: { ...ALL_KEYS, start_revision: from } });
    const events: StoreEvent[] = [];
    let rest = '';
    for await (const text of body?.pipeThrough(new TextDecoderStream()) ?? []) {
      const lines = (rest + text).split('\n');
      rest = lines.pop() ?? '';
      for (const line of lines) {
        const { result } = JSON.parse(line) as { result?: { events?: StoreEvent[]; canceled?: true } };
        if (result === undefined || result.canceled) throw new Error(`the watch ended: ${line}`);
        events.push(...(result.events ?? []));
      }
      if (Number(events.at(-1)?.kv.mod_revision) >= to) break;
    }
    return events;
  }

  async #post(path: string, request: object): Promise<Response> {
    const headers = this.#token === undefined ? {} : { authorization: this.#token };
    const body = JSON.stringify(request);
    const response = await fetch(`http://${this.address}/v3/${path}`, { method: 'POST', headers, body });
    if (!response.ok) throw new Error(`${path}: ${await response.text()}`);
    return response;
  }
}
