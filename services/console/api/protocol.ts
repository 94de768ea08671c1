/**
 * What the page and the server say to each other. The files of this folder hold types and plain constants, and import nothing else, so
 * that both sides can use them. Every request is `POST api/NAME` with a JSON body.
 */

/** Words for people, in both languages. What a member said itself is English, and stands beside them as a `quote`. */
export interface Text {
  readonly en: string;
  readonly zh: string;
}

/** Answered once, with JSON. It changes nothing. */
export interface Query<Input, Output> {
  readonly kind: 'query';
  readonly input: Input;
  readonly output: Output;
}

/** Answered with one line of JSON for each `FeedLine`, until either side ends it. It changes nothing. */
export interface Feed<Input, Output> {
  readonly kind: 'feed';
  readonly input: Input;
  readonly output: Output;
}

/** Changes something, and needs a right. Answered once, with JSON. */
export interface Act<Input, Output> {
  readonly kind: 'act';
  readonly input: Input;
  readonly output: Output;
}

/** `write`: keys and leases of a store. `operate`: leaders and acceptors. `faults`: disrupt the cluster on purpose. */
export const RIGHTS = ['write', 'operate', 'faults'] as const;
export type Right = (typeof RIGHTS)[number];

/** Why a request failed (R15). */
export interface Failure {
  readonly code: string;
  readonly message: string;
  readonly outcome: 'none' | 'unknown';
  /** The page made it, in the user's language. It says nothing of the cluster. */
  readonly isOwn?: boolean;
}

/** An empty object only says that the server is still there. */
export interface FeedLine<Output> {
  readonly value?: Output;
  readonly error?: Failure;
}

/** How something is doing. The page shows each with its own colour, shape and word. */
export type Health = 'good' | 'warn' | 'bad' | 'unknown';

/** A health, and the words for it. */
export interface Told {
  readonly health: Health;
  readonly text: Text;
  readonly quote?: string | undefined;
}

/** A user of the stores. The page names one in the header `STORE_USER_HEADER`, as `name=…&password=…` in the encoding of a form. */
export interface StoreUser {
  readonly name: string;
  readonly password: string;
}

export const STORE_USER_HEADER = 'synod-store-user';

export type Role = 'proposer' | 'acceptor' | 'learner';

export type Nothing = Record<string, never>;
