/**
 * Types of the "Try to break it" view: manual fault injection, a probe that proposes values to show the effect, and
 * guided tours.
 */
import type { Overview, Who } from './overview.ts';
import type { Act, Feed, Nothing, Query, Text, Assessment } from './protocol.ts';

/**
 * Faults injected by the console expire after this many minutes. A tour that waits this long for the user also ends.
 */
export const FAULT_MINUTES = 5;
/** The delay that a `delay` fault adds to a member's messages. */
export const DELAY_MS = 300;
export const PROBE_LOG = 'console-probe';
/** The number of slots of the probe's log that learners retain. */
export const PROBE_SLOTS = 1_000;
/** The number of probe samples (`ProbeSample`) that are kept. */
export const SAMPLES_MAX = 60;

export const MEMBER_FAULTS = ['isolate', 'delay', 'pause', 'kill'] as const;
export type MemberFaultKind = (typeof MEMBER_FAULTS)[number];
/** `cut` drops messages in both directions, `one-way` only those from `member` to `to`. */
export const LINK_FAULTS = ['cut', 'one-way'] as const;

export type FaultSpec =
  | { readonly kind: MemberFaultKind; readonly member: Who }
  | { readonly kind: (typeof LINK_FAULTS)[number]; readonly member: Who; readonly to: Who };

export interface FaultLine {
  /** The id to pass to `play.heal`. */
  readonly id: string;
  /** Null if the fault was not injected from the playground, but with synodctl or by a tour. */
  readonly hurt: FaultSpec | null;
  readonly text: Text;
  /** An English description of the fault. Set only for a fault from outside the playground. */
  readonly quote?: string;
  /** The link directions that this fault cuts. */
  readonly cuts: readonly { readonly from: Who; readonly to: Who }[];
  /** Null if the fault does not expire. */
  readonly secondsLeft: number | null;
}

/**
 * One sample of the probe, taken about once a second. The probe proposes one value at a time, so a stuck value appears
 * in many samples.
 */
export interface ProbeSample {
  readonly atMs: number;
  /** The sequence number of the proposed value, starting at 1. */
  readonly value: number;
  /** The slot in which the value was chosen, or null if it is not chosen yet. */
  readonly slot: number | null;
  /** The ids of the acceptors that are known to have voted for the value. */
  readonly voters: readonly number[];
  /** The time since the value was proposed. */
  readonly waitedMs: number;
}

/** The steps of the introductory task: cut off one acceptor, lose the quorum, heal the cluster. */
export const TASK_STEPS = ['spare', 'stop', 'heal', 'done'] as const;
export type TaskStep = (typeof TASK_STEPS)[number];

export interface Playground {
  /** The overview is included in this feed to save a connection: a browser shares only a few among all its windows. */
  readonly overview: Overview;
  /** Why faults cannot be injected now, or null if they can. */
  readonly refusal: Text | null;
  /** The running tour, if any. */
  readonly tour: TourName | null;
  /** Whether members can be paused and killed, which only the console of `npm start` can do. */
  readonly hasProcesses: boolean;
  readonly faults: readonly FaultLine[];
  /** The number of further faults that `faults` leaves out. */
  readonly faultsOmitted: number;
  /** A sentence that names the unreachable members, whose faults are unknown. Null if there are none. */
  readonly faultsUnknown: Text | null;
  /** `isAway` is true for an acceptor that cannot vote. */
  readonly acceptors: readonly { readonly id: number; readonly isAway: boolean }[];
  readonly isProbing: boolean;
  /** The probe's latest samples, oldest first. */
  readonly beats: readonly ProbeSample[];
  readonly step: TaskStep;
  readonly hint: Text;
  /** An explanation of the probe's latest sample. */
  readonly outcome: Assessment;
  /** The history of the user's actions and their effects, newest first. */
  readonly story: readonly (Assessment & { readonly number: number; readonly atMs: number })[];
}

export const TOURS = ['partition', 'basic', 'multi', 'learner', 'fast'] as const;
export type TourName = (typeof TOURS)[number];

export interface TourOffer {
  readonly name: TourName;
  readonly about: Text;
  /** Why the tour cannot run on this cluster, in English. Null if it can. */
  readonly refusal: string | null;
}

/**
 * One row of a message-sequence chart: a message, or a local event if `to` is empty. Members are named by their lanes:
 * `p1`, `a3`, `l2`.
 */
export interface ChartRow {
  readonly from: readonly string[];
  readonly to: readonly string[];
  /** The lanes of members that are cut off. */
  readonly shaded: readonly string[];
  readonly text: Text;
  readonly part: 'phase 1' | 'phase 2' | 'learning' | 'refusal' | 'other';
}

export interface TourScene {
  readonly text: Text;
  /** The scene's narration. A line with `check` is a claim that was verified against the members' trace events. */
  readonly lines: readonly {
    readonly text: Text;
    readonly check?: { readonly holds: boolean; readonly because: string };
  }[];
  readonly rows: readonly ChartRow[];
  readonly rowsOmitted: number;
}

export interface Tour {
  readonly name: TourName;
  /** In the states `done`, `stopped` and `failed`, `end` is set. */
  readonly state: 'playing' | 'waiting' | 'done' | 'stopped' | 'failed';
  readonly title: Text;
  readonly lanes: readonly string[];
  readonly scenes: readonly TourScene[];
  /** The text of the next scene, while the tour waits for `tour.next`. */
  readonly next: Text | null;
  /** Why the tour was restarted, if it was. */
  readonly note: Assessment | null;
  /** How the tour ended, and whether its faults are healed. */
  readonly end: Assessment | null;
}

export interface PlayApi {
  readonly play: Feed<Nothing, Playground>;
  /**
   * Starts the probe and resets the introductory task. If the probe is already running, also heals the console's
   * faults. The probe stops once no page has followed the `play` feed for a while.
   */
  readonly 'play.start': Act<Nothing, Nothing>;
  /** Stops the probe, and heals the faults that the console injected. */
  readonly 'play.stop': Act<Nothing, Nothing>;
  readonly 'play.hurt': Act<FaultSpec, Nothing>;
  /**
   * Without an id, heals all faults, whoever injected them. Fails with outcome unknown if a member does not respond.
   */
  readonly 'play.heal': Act<{ readonly id?: string | undefined }, Nothing>;
  readonly tours: Query<Nothing, readonly TourOffer[]>;
  /** The running tour, or the last one. A tour stops once no page has followed this feed for a while. */
  readonly tour: Feed<Nothing, { readonly tour: Tour | null }>;
  readonly 'tour.start': Act<{ readonly name: TourName }, Nothing>;
  /**
   * Plays the next scene. `played` is the number of scenes that the page has seen, so that a double click advances only
   * once.
   */
  readonly 'tour.next': Act<{ readonly played: number }, Nothing>;
  /** Responds once the tour has ended. */
  readonly 'tour.stop': Act<Nothing, Nothing>;
}
