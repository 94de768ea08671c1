/**
 * Builds valid requests for a store. They draw on a few keys, leases, users and roles, so that requests find what
 * earlier ones created.
 */
import type { Prng } from '../support/prng.ts';
import { damaged } from '../support/http2-traffic.ts';
import type { Field } from '../support/reflect.ts';
import { HOSTILE, number, text, tree } from './builder.ts';
import type { KnownStore } from './known.ts';
import { fieldsOf, numbersOf } from './message.ts';
import type { Tree, Value } from './message.ts';

/**
 * The names of users and roles. They exclude root: if the fuzzer locked root out, every later call would be refused.
 */
export const NAMES = [1, 2].map((i) => `${HOSTILE}${i}`);
export const PASSWORD = 'password';

/**
 * The keys, which are also the names of locks and elections. `a/1` is the key under which lease 1 waits for the lock
 * `a`.
 */
const KEYS = ['a', 'b', 'a/1', '\0'];
/**
 * Matches the fields that are always set, because a request without them is refused at once. Other fields are set at
 * random.
 */
const NEEDED = /^(?:key|name|user|role|password|perm|leader|ID|peerURLs)$/;
const TXN = 'etcdserverpb.TxnRequest';
/** The depths of nested transactions: around the limits of the store and the gateway, and far beyond them. */
const DEPTHS = [30, 39, 41, 200];

export class StoreBuilder {
  readonly #prng: Prng;
  readonly #store: KnownStore;

  constructor(prng: Prng, store: KnownStore) {
    this.#prng = prng;
    this.#store = store;
  }

  request(type: string): Tree {
    let request = this.#message(type);
    if (type !== TXN || this.#prng.chance(0.9)) return request;
    for (let depth = this.#prng.pick(DEPTHS); depth > 0; depth--)
      request = tree(TXN, { success: tree('etcdserverpb.RequestOp', { request_txn: request }) });
    return request;
  }

  /** Picks an authentication token. It is usually root's, whose requests get furthest. */
  token(): string | undefined {
    const { root, user } = this.#store.tokens;
    const wrong = damaged(this.#prng, Buffer.from(root))
      .toString('latin1')
      .replaceAll(/[^!-~]/g, '.');
    return (this.#prng.chance(0.7) ? root : this.#prng.pick([user, user, wrong, ''])) || undefined;
  }

  #message(type: string): Tree {
    const prng = this.#prng;
    const fields = fieldsOf(type);
    // Treat all oneof fields as one group, since no etcd message has two oneofs.
    const cases = fields.filter(({ oneof }) => oneof !== undefined);
    const plain = fields.filter(({ oneof, name }) => oneof === undefined && (NEEDED.test(name) || prng.chance(0.4)));
    const parts = [...plain, ...(cases.length > 0 ? [prng.pick(cases)] : [])].flatMap((field) =>
      Array.from({ length: field.repeated ? 1 + prng.below(3) : 1 }, () => ({
        name: field.name,
        number: field.number,
        value: this.#value(type, field),
      })),
    );
    return { kind: 'message', type, parts };
  }

  #value(type: string, field: Field): Value {
    const prng = this.#prng;
    switch (field.type) {
      case 'TYPE_MESSAGE':
        return this.#message(field.typeName);
      case 'TYPE_ENUM':
        return number(prng.pick(numbersOf(field.typeName)));
      case 'TYPE_BOOL':
        return number(prng.below(2));
      case 'TYPE_STRING':
        return text(this.#text(field.name));
      case 'TYPE_BYTES':
        return text(prng.pick(KEYS));
      default:
        return number(this.#number(type, field.name));
    }
  }

  #text(name: string): string {
    if (name === 'password') return PASSWORD;
    // These URLs are only stored. No learner connects to them.
    if (name === 'peerURLs') return `http://127.0.0.1:${1 + this.#prng.below(1_000)}`;
    return this.#prng.pick(NAMES);
  }

  #number(type: string, name: string): number | bigint {
    const { revision, members } = this.#store;
    if (name.includes('rev')) return Math.max(0, revision + 2 - this.#prng.below(20));
    if (name === 'memberID' || type.includes('Member')) return this.#prng.pick([0n, ...members]);
    return this.#prng.below(4);
  }
}
