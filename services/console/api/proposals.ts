import type { Act, Feed, Health, Nothing, Role, Text, Told } from './protocol.ts';

/** `unknown`: its client was told so. */
export const OUTCOMES = ['chosen', 'waiting', 'refused', 'unknown'] as const;
export type Outcome = (typeof OUTCOMES)[number];

export interface Filter {
  readonly log?: string | undefined;
  /** `acceptor` or `acceptor-2`: only proposals in which it took part, and only its lanes. */
  readonly role?: string | undefined;
  /** A part of a key or of a log's name as literal text, a revision, a slot, or the id of a proposal. `rev 17` is only a revision, and `#17` only a slot. */
  readonly find?: string | undefined;
  readonly outcome?: Outcome | undefined;
  /** The slowest first, instead of the newest. */
  readonly slowest?: boolean | undefined;
  /** Also the commands of stores that changed no key. */
  readonly all?: boolean | undefined;
  /** The key of the newest row to show. Default: live, and in a recording its end. */
  readonly at?: string | undefined;
}

/** A change of a key that the page's user may read. */
export interface Write {
  readonly revision: number;
  /** As in the view "Store". */
  readonly key: string;
  /** The key is longer. */
  readonly isCut: boolean;
  /** 0: a put. More than 1: so many keys from this one on. */
  readonly deleted: number;
}

/** One slot, those that a leader sent together, a refusal, or what waits at a proposer. */
export interface Row {
  readonly key: string;
  /** Milliseconds since 1970. */
  readonly atMs: number;
  readonly log: string;
  readonly logName: Text;
  /** `17` or `17–20`; empty without a slot. */
  readonly slots: string;
  /** What was proposed: the beginning of the value, how many proposals, or which revisions. */
  readonly what: Text;
  /** In a store: its name, and the changes, the newest first. */
  readonly writes: { readonly store: string; readonly list: readonly Write[]; readonly hasMore: boolean } | undefined;
  readonly outcome: Outcome;
  readonly health: Health;
  readonly verdict: Text;
  /** From its arrival to its answer, on one member's clock. */
  readonly tookMs: number | undefined;
  /** The step that took most of that time. */
  readonly cause: Text | undefined;
  /** The steps of each role, in milliseconds since the first step. */
  readonly strip: Readonly<Record<Role, readonly number[]>>;
  /** Its votes, or the leader's steps, are not known. */
  readonly isPartial: boolean;
}

/** Stands between rows, for slots whose steps are not known. */
export interface Gap {
  readonly gap: Text;
}

export interface Lane {
  readonly role: Role;
  readonly id: number;
  /** Why it is empty. */
  readonly remark: Text | undefined;
}

export interface Step {
  /** Index of its lane. */
  readonly lane: number;
  readonly name: Text;
  /** What happened, without who did it. */
  readonly told: Text;
  /** `goal`: chosen, applied, answered; `trouble`: a refusal or a collision. */
  readonly shape: 'step' | 'disk' | 'goal' | 'trouble';
  /** Milliseconds since the first step. */
  readonly ms: number;
  /** Milliseconds since the step before in its lane. */
  readonly afterMs: number | undefined;
  /** Indexes of the steps that sent it a message. Always earlier ones. */
  readonly from: readonly number[];
}

export interface Proposal {
  readonly row: Row;
  /** What happened to it. */
  readonly sentence: Text;
  /** Why it was refused. */
  readonly quote?: string | undefined;
  /** On its own page: as those of a listing. */
  readonly troubles?: readonly Told[];
  /** What the picture cannot show. */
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
  /** The member's reason. */
  readonly quote?: string | undefined;
  readonly times: number;
}

export interface Listing {
  /** The newest first, or the slowest. */
  readonly rows: readonly (Row | Gap)[];
  /** Commands of stores that are left out, because they changed no key. */
  readonly folded: number;
  /** Why keys are not named. */
  readonly troubles: readonly Told[];
  /** Earlier rows that match, too. */
  readonly more: number;
  /** The first row when paused; live, a recent one; at the end of a recording, the last that was chosen. */
  readonly featured: Proposal | undefined;
  /** Values for `at`: this moment, the first row of all, one row back and on, and one page back. */
  readonly places: Readonly<Record<'here' | 'first' | 'back' | 'on' | 'pageBack', string | undefined>>;
  readonly notices: readonly Notice[];
  readonly logs: readonly { readonly log: string; readonly name: Text }[];
  readonly members: readonly { readonly role: Role; readonly id: number }[];
  /** How much is seen, and how much is not. */
  readonly coverage: { readonly health: Health; readonly told: Text };
  /** Why there are no rows. `idle`: nothing was proposed. */
  readonly empty: { readonly isIdle: boolean; readonly told: Text } | undefined;
}

/** The key of a row, or a revision of a store. */
export type Which = { readonly key: string } | { readonly store: string; readonly revision: number };

export interface ProposalsApi {
  readonly 'proposals.list': Feed<Filter, Listing>;
  /** `gone`: why it is not known. */
  readonly 'proposals.one': Feed<Which, Proposal | { readonly gone: Text }>;
  /** Proposes a value in the log `console-test`. */
  readonly 'proposals.test': Act<Nothing, { readonly log: string; readonly slot: number }>;
}
