/** A store through etcd's JSON gateway, which is the same in every release. Bytes are base64 there, and 64-bit numbers are text. */
import type { Cluster } from '../../services/local/cluster.ts';
import { portOf } from '../../services/local/layout.ts';
import { PORT_STEP } from '../../shared/machine/stores.ts';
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

  /** Resolves once the learner serves that store: 0 is the default one, 1 the first that was created. */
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

  /** Rejects with the store's own words. */
  async call<T = Answer>(path: string, request: object = {}): Promise<T> {
    return (await (await this.#post(path, request)).json()) as T;
  }

  /** Resolves with the new revision. */
  async put(key: string, value: string, lease?: string): Promise<number> {
    const { header } = await this.call('kv/put', { key: base64(key), value: base64(value), lease });
    return Number(header.revision);
  }

  async get(key: string, revision = 0): Promise<string | undefined> {
    const { kvs: [found] = [] } = await this.call<Range>('kv/range', { key: base64(key), revision });
    return found === undefined ? undefined : plain(found.value);
  }

  /** The changes of all keys in these revisions. The last one must have some. */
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
