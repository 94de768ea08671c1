/** "Try to break it": faults by hand, a probe that shows what comes of them, and the guided tours. */
import type { Overview, Who } from './overview.ts';
import type { Act, Feed, Nothing, Query, Text, Told } from './protocol.ts';

/** Faults of the console end by themselves after this time, and so does a tour that waits for its reader. */
export const FAULT_MINUTES = 5;
/** How late the messages of a delayed member are. */
export const DELAY_MS = 300;
export const PROBE_LOG = 'console-probe';
/** Learners keep this many slots of it. */
export const PROBE_SLOTS = 1_000;
/** The number of beats that are kept. */
export const BEATS_MAX = 60;

export const MEMBER_HURTS = ['isolate', 'delay', 'pause', 'kill'] as const;
export type MemberHurt = (typeof MEMBER_HURTS)[number];
/** `one-way`: only messages from `member` to `to` are lost. */
export const LINK_HURTS = ['cut', 'one-way'] as const;

export type Hurt =
  | { readonly kind: MemberHurt; readonly member: Who }
  | { readonly kind: (typeof LINK_HURTS)[number]; readonly member: Who; readonly to: Who };

export interface FaultLine {
  /** What `play.heal` takes. */
  readonly id: string;
  /** Null: somebody else injected it, with synodctl or in a tour. */
  readonly hurt: Hurt | null;
  readonly text: Text;
  /** Without a `hurt`: what it does, in English. */
  readonly quote?: string;
  /** The directions of a link that it cuts. */
  readonly cuts: readonly { readonly from: Who; readonly to: Who }[];
  /** Null: it has no end. */
  readonly secondsLeft: number | null;
}

/** The probe in one second. One value is proposed at a time, so a value that is stuck has many beats. */
export interface Beat {
  readonly atMs: number;
  /** Counted from 1. */
  readonly value: number;
  /** Null: not chosen yet. */
  readonly slot: number | null;
  /** The ids of the acceptors that are known to have voted for it. */
  readonly voters: readonly number[];
  /** Since it was proposed. */
  readonly waitedMs: number;
}

/** The steps of the first task: lose an acceptor, lose the quorum, heal. */
export const TASK_STEPS = ['spare', 'stop', 'heal', 'done'] as const;
export type TaskStep = (typeof TASK_STEPS)[number];

export interface Playground {
  /** It comes with this feed, because a browser has few connections for all its windows. */
  readonly overview: Overview;
  /** Why faults cannot be injected here now, if so. */
  readonly refusal: Text | null;
  /** The tour that is running, if one is. */
  readonly tour: TourName | null;
  /** Members can be paused and killed. */
  readonly hasProcesses: boolean;
  readonly faults: readonly FaultLine[];
  /** Faults beyond those. */
  readonly faultsOmitted: number;
  /** Names the members whose faults are not known, if any. */
  readonly faultsUnknown: Text | null;
  /** `isAway`: it cannot vote. */
  readonly acceptors: readonly { readonly id: number; readonly isAway: boolean }[];
  readonly isProbing: boolean;
  /** Oldest first. */
  readonly beats: readonly Beat[];
  readonly step: TaskStep;
  readonly hint: Text;
  /** What the last beat means. */
  readonly outcome: Told;
  /** What was done and what came of it, newest first. */
  readonly story: readonly (Told & { readonly number: number; readonly atMs: number })[];
}

export const TOURS = ['partition', 'basic', 'multi', 'learner', 'fast'] as const;
export type TourName = (typeof TOURS)[number];

export interface TourOffer {
  readonly name: TourName;
  readonly about: Text;
  /** Why this cluster could not show it when it was asked, in English. */
  readonly refusal: string | null;
}

/** A row of a chart: a message, or without receivers what happened in members. Members are lanes: `p1`, `a3`, `l2`. */
export interface ChartRow {
  readonly from: readonly string[];
  readonly to: readonly string[];
  /** Lanes that are cut off. */
  readonly shaded: readonly string[];
  readonly text: Text;
  readonly part: 'phase 1' | 'phase 2' | 'learning' | 'refusal' | 'other';
}

export interface TourScene {
  readonly text: Text;
  /** With `check`: a statement that was held against the members' events. */
  readonly lines: readonly {
    readonly text: Text;
    readonly check?: { readonly holds: boolean; readonly because: string };
  }[];
  readonly rows: readonly ChartRow[];
  readonly rowsOmitted: number;
}

export interface Tour {
  readonly name: TourName;
  /** The last three have an `end`. */
  readonly state: 'playing' | 'waiting' | 'done' | 'stopped' | 'failed';
  readonly title: Text;
  readonly lanes: readonly string[];
  readonly scenes: readonly TourScene[];
  /** The scene that waits for `tour.next`. */
  readonly next: Text | null;
  /** Why it began again. */
  readonly note: Told | null;
  /** How it ended, and whether its faults are healed. */
  readonly end: Told | null;
}

export interface PlayApi {
  readonly play: Feed<Nothing, Playground>;
  /** Starts the probe, and the first task from its first step. If it runs already, the console's faults are healed. The probe stops when no page has followed `play` for a while. */
  readonly 'play.start': Act<Nothing, Nothing>;
  /** Stops the probe, and heals the faults that the console injected. */
  readonly 'play.stop': Act<Nothing, Nothing>;
  readonly 'play.hurt': Act<Hurt, Nothing>;
  /** Without an id: all faults, whoever injected them. Outcome unknown if a member does not answer. */
  readonly 'play.heal': Act<{ readonly id?: string | undefined }, Nothing>;
  readonly tours: Query<Nothing, readonly TourOffer[]>;
  /** The tour that runs, or the last one. It stops when no page has followed it for a while. */
  readonly tour: Feed<Nothing, { readonly tour: Tour | null }>;
  readonly 'tour.start': Act<{ readonly name: TourName }, Nothing>;
  /** `played`: the number of scenes that the page has seen, so that a second click does nothing. */
  readonly 'tour.next': Act<{ readonly played: number }, Nothing>;
  /** Resolves when the tour has its `end`. */
  readonly 'tour.stop': Act<Nothing, Nothing>;
}
