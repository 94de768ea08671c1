import type { Act, Feed, Health, Nothing, Role, Text, Assessment } from './protocol.ts';

/** How a proposal ended. `unknown`: the client got an error that leaves open whether the value is chosen. */
export const OUTCOMES = ['chosen', 'waiting', 'refused', 'unknown'] as const;
export type Outcome = (typeof OUTCOMES)[number];

export interface Filter {
  readonly log?: string | undefined;
  /**
   * A role (`acceptor`) or a member (`acceptor-2`). Selects the proposals in which it took part, and shows only its
   * lanes.
   */
  readonly role?: string | undefined;
  /**
   * The search text: a literal part of a key or log name, a revision, a slot, or a proposal id. `rev 17` matches only a
   * revision, and `#17` only a slot.
   */
  readonly find?: string | undefined;
  readonly outcome?: Outcome | undefined;
  /** Sort slowest first instead of newest first. */
  readonly slowest?: boolean | undefined;
  /** Include store commands that changed no key, such as lease renewals. */
  readonly all?: boolean | undefined;
  /**
   * The key of the newest row to show. By default, the list follows a live cluster, or shows the end of a recording.
   */
  readonly at?: string | undefined;
}

/** One change to a key. Only keys that the page's user may read are listed. */
export interface Write {
  readonly revision: number;
  /** The key, escaped as in api/store.ts. */
  readonly key: string;
  /** True if `key` is truncated. */
  readonly isCut: boolean;
  /** The number of keys deleted, starting at `key`. 0 means that the change is a put. */
  readonly deleted: number;
}

/**
 * One row of the proposal list: a slot, a batch of slots, a refused proposal, or the proposals waiting at a proposer.
 */
export interface Row {
  readonly key: string;
  /** When the first step began, as Unix time in milliseconds. */
  readonly atMs: number;
  readonly log: string;
  readonly logName: Text;
  /** The slot or range of slots: `17`, `17–20`, or empty if there is none. */
  readonly slots: string;
  /** What was proposed: the start of the value, the number of proposals, or a range of revisions. */
  readonly what: Text;
  /** For a store's log: the store's name and the changed keys, newest first. */
  readonly writes: { readonly store: string; readonly list: readonly Write[]; readonly hasMore: boolean } | undefined;
  readonly outcome: Outcome;
  readonly health: Health;
  readonly verdict: Text;
  /** The time from the proposal's arrival to its response, measured on a single member's clock. */
  readonly tookMs: number | undefined;
  /** The step that took the largest part of `tookMs`. */
  readonly cause: Text | undefined;
  /** For each role, the times of its steps in milliseconds since the first step. */
  readonly strip: Readonly<Record<Role, readonly number[]>>;
  /** True if the votes or the leader's steps are missing. */
  readonly isPartial: boolean;
}

/** A placeholder between rows for slots whose steps are not known. */
export interface Gap {
  readonly gap: Text;
}

export interface Lane {
  readonly role: Role;
  readonly id: number;
  /** Why the lane has no steps, if it has none. */
  readonly remark: Text | undefined;
}

export interface Step {
  /** An index into `Proposal.lanes`. */
  readonly lane: number;
  readonly name: Text;
  /** What happened, as a phrase without a subject. */
  readonly told: Text;
  /** `goal`: chosen, applied, answered; `trouble`: a refusal or a collision. */
  readonly shape: 'step' | 'disk' | 'goal' | 'trouble';
  /** Milliseconds since the first step. */
  readonly ms: number;
  /** Milliseconds since the step before in its lane. */
  readonly afterMs: number | undefined;
  /** The indexes of the steps whose messages caused this step. They are always earlier steps. */
  readonly from: readonly number[];
}

export interface Proposal {
  readonly row: Row;
  /** A one-sentence summary of what happened to the proposal. */
  readonly sentence: Text;
  /** The member's reason for refusing the proposal. */
  readonly quote?: string | undefined;
  /** The same as `Listing.troubles`. Set only on the page of a single proposal. */
  readonly troubles?: readonly Assessment[];
  /** Notes on what the diagram leaves out, such as missing steps or an earlier phase 1. */
  readonly caveats: readonly Text[];
  readonly lanes: readonly Lane[];
  readonly steps: readonly Step[];
  readonly id: string | undefined;
}

/** A change of leader, a reject, a collision, or a pause. */
export interface Notice {
  readonly key: string;
  readonly atMs: number;
  readonly health: Health;
  readonly told: Text;
  /** The reason that the member reported. */
  readonly quote?: string | undefined;
  readonly times: number;
}

export interface Listing {
  /** Sorted newest first, or slowest first if the filter asks for that. */
  readonly rows: readonly (Row | Gap)[];
  /** The number of store commands that are hidden because they changed no key. */
  readonly folded: number;
  /** Errors that kept the console from looking up the changed keys. */
  readonly troubles: readonly Assessment[];
  /** The number of matching rows beyond this page. */
  readonly more: number;
  /**
   * The proposal that is drawn large: the first row while paused, a recent one while live, and the last chosen one at
   * the end of a recording.
   */
  readonly featured: Proposal | undefined;
  /**
   * Values for `Filter.at` that the navigation buttons use: pause here, go to the first row, one row back, one row
   * forward, one page back.
   */
  readonly places: Readonly<Record<'here' | 'first' | 'back' | 'on' | 'pageBack', string | undefined>>;
  readonly notices: readonly Notice[];
  readonly logs: readonly { readonly log: string; readonly name: Text }[];
  readonly members: readonly { readonly role: Role; readonly id: number }[];
  /** How complete the data is: how many members responded, or how many events the recording lacks. */
  readonly coverage: { readonly health: Health; readonly told: Text };
  /** Why there are no rows. `isIdle` is true if nothing was proposed at all. */
  readonly empty: { readonly isIdle: boolean; readonly told: Text } | undefined;
}

/** Selects one proposal, by the key of its row or by the store revision that it created. */
export type Which = { readonly key: string } | { readonly store: string; readonly revision: number };

export interface ProposalsApi {
  readonly 'proposals.list': Feed<Filter, Listing>;
  /** Yields `gone`, with the reason, if the proposal is not known. */
  readonly 'proposals.one': Feed<Which, Proposal | { readonly gone: Text }>;
  /** Proposes a value in the log `console-test`. */
  readonly 'proposals.test': Act<Nothing, { readonly log: string; readonly slot: number }>;
}
