/**
 * The protocol between the page and the server. Every request is `POST api/NAME` with a JSON body. Files in this
 * directory import nothing from outside it, so that both the browser and Node can load them.
 */

/**
 * User-facing text in both languages. Members' own messages exist only in English, so they are sent separately, in a
 * `quote` field.
 */
export interface Text {
  readonly en: string;
  readonly zh: string;
}

/** A read-only request with one JSON response. */
export interface Query<Input, Output> {
  readonly kind: 'query';
  readonly input: Input;
  readonly output: Output;
}

/** A read-only request whose response is a stream with one JSON `FeedLine` per line, until either side closes it. */
export interface Feed<Input, Output> {
  readonly kind: 'feed';
  readonly input: Input;
  readonly output: Output;
}

/** A request that changes something and requires a `Right`. It has one JSON response. */
export interface Act<Input, Output> {
  readonly kind: 'act';
  readonly input: Input;
  readonly output: Output;
}

/** `write`: keys and leases of a store. `operate`: leaders and acceptors. `faults`: disrupt the cluster on purpose. */
export const RIGHTS = ['write', 'operate', 'faults'] as const;
export type Right = (typeof RIGHTS)[number];

/** R15: a failed request reports a code, and whether it may have taken effect (`outcome`). */
export interface Failure {
  readonly code: string;
  readonly message: string;
  readonly outcome: 'none' | 'unknown';
  /**
   * True if the page itself created this failure. The message is then already in the user's language, and is not about
   * the cluster.
   */
  readonly isOwn?: boolean;
}

/** One line of a feed. An empty object is a keepalive. */
export interface FeedLine<Output> {
  readonly value?: Output;
  readonly error?: Failure;
}

/** A health level. The page shows each with its own colour, shape and word. */
export type Health = 'good' | 'warn' | 'bad' | 'unknown';

/** A health level with its description. */
export interface Assessment {
  readonly health: Health;
  readonly text: Text;
  readonly quote?: string | undefined;
}

/**
 * A store user's credentials. The page sends them in the header `STORE_USER_HEADER`, form-encoded as
 * `name=…&password=…`.
 */
export interface StoreUser {
  readonly name: string;
  readonly password: string;
}

export const STORE_USER_HEADER = 'synod-store-user';

export type Role = 'proposer' | 'acceptor' | 'learner';

export type Nothing = Record<string, never>;
