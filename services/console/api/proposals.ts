import type { Act, Feed, Health, Nothing, Role, Text } from './protocol.ts';

/** `unknown`: its client was told so, or the console did not see its end. */
export const OUTCOMES = ['chosen', 'waiting', 'refused', 'unknown'] as const;
export type Outcome = (typeof OUTCOMES)[number];

export interface Filter {
  readonly log?: string | undefined;
  /** `acceptor` or `acceptor-2`: only proposals in which it took part, and only its lanes. */
  readonly role?: string | undefined;
  /** `CLIENT:SESSION:SEQUENCE`, or at least 4 digits of a client; or a slot, as `#17`. */
  readonly id?: string | undefined;
  readonly outcome?: Outcome | undefined;
  /** Only those that took at least so many milliseconds. */
  readonly slow?: number | undefined;
  /** The key of the newest row to show. Default: live, and in a recording its end. */
  readonly at?: string | undefined;
}

/** One proposal, or those that a leader sent together. */
export interface Row {
  /** Names it for as long as this server runs. */
  readonly key: string;
  /** Milliseconds since 1970. */
  readonly atMs: number;
  readonly log: string;
  readonly logName: Text;
  /** `17` or `17–20`; empty without a slot. */
  readonly slots: string;
  /** What was proposed: the beginning of the value, or how many proposals. */
  readonly what: Text;
  readonly outcome: Outcome;
  readonly health: Health;
  readonly verdict: Text;
  /** From its arrival to its answer, on one member's clock. */
  readonly tookMs: number | undefined;
  /** The steps of each role, in milliseconds since the first step. */
  readonly strip: Readonly<Record<Role, readonly number[]>>;
  /** Steps may be missing, because events were dropped. */
  readonly isPartial: boolean;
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
  /** `arrival`: an answer arrives; `goal`: chosen, applied, answered; `trouble`: a refusal or a collision. */
  readonly shape: 'step' | 'arrival' | 'disk' | 'goal' | 'trouble';
  /** Milliseconds since the first step. */
  readonly ms: number;
  /** Milliseconds since the step before in its lane. */
  readonly afterMs: number | undefined;
  /** Index of the step that sent this message. Always an earlier one. */
  readonly from: number | undefined;
}

export interface Proposal {
  readonly row: Row;
  /** What happened to it. */
  readonly sentence: Text;
  /** What the picture cannot show. */
  readonly caveats: readonly Text[];
  readonly lanes: readonly Lane[];
  readonly steps: readonly Step[];
  /** The ids that the proposers' records name. */
  readonly ids: readonly string[];
}

/** A change of leader, a reject, a collision, or a member that came or went. */
export interface Notice {
  readonly key: string;
  readonly atMs: number;
  readonly health: Health;
  readonly told: Text;
  readonly times: number;
}

export interface Listing {
  /** The newest first. */
  readonly rows: readonly Row[];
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

export interface ProposalsApi {
  readonly 'proposals.list': Feed<Filter, Listing>;
  /** `gone`: why the server does not hold it. */
  readonly 'proposals.one': Feed<{ readonly key: string }, Proposal | { readonly gone: Text }>;
  /** Proposes a value in the log `console-test`. */
  readonly 'proposals.test': Act<Nothing, { readonly log: string; readonly slot: number }>;
}
