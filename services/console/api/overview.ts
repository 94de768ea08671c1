/**
 * Types of the Overview, which shows whether clients can read and write, and which member has a problem. Fields named
 * `…AtMs` or `sinceMs` are Unix times in milliseconds.
 */
import type { Feed, Health, Role, Text } from './protocol.ts';

export interface Who {
  readonly role: Role;
  readonly id: number;
}

/** Formats a member's name for URLs and map keys, such as `acceptor-2`. */
export function keyOf({ role, id }: Who): string {
  return `${role}-${id}`;
}

export interface Verdict {
  readonly health: Health;
  /**
   * Whether the cluster can choose values. Null if the reachable members do not report it, or some have not responded
   * yet.
   */
  readonly canDecide: boolean | null;
  readonly title: Text;
  readonly why: Text;
}

/** When a condition began. */
export interface Since {
  readonly sinceMs: number;
  /** True if the condition already held when the console started polling, so it may be older than `sinceMs`. */
  readonly orEarlier: boolean;
}

export interface Trouble extends Since {
  /** An identifier that stays the same while the problem lasts. */
  readonly key: string;
  /** The reason code: see `Problem` in shared/ops/diagnosis/findings.ts. */
  readonly kind: string;
  readonly health: 'warn' | 'bad';
  /** The member that causes the problem, if a single one does. */
  readonly member?: Who | undefined;
  readonly log?: string | undefined;
  /** Two or three words for a badge. */
  readonly label: Text;
  /** A clause that states the problem and names the member. */
  readonly title: Text;
  /** The original error message from the member or the operating system. May be empty. */
  readonly quote: string;
  readonly detail: Text;
}

export interface MemberState extends Who {
  readonly health: Health;
  /** The state in one or two words: `ready`, `down`, `slow disk`. */
  readonly word: Text;
  /** The key figure for the role: the number of logs led, the fsync time, or the lag in slots. */
  readonly fact: Text;
  /** True for an acceptor that can vote now. */
  readonly counts: boolean;
}

export interface Quorum {
  readonly health: Health;
  readonly acceptors: number;
  /** The number of acceptors that can vote now. While `health` is `unknown`, the true number may be higher. */
  readonly voting: number;
  /** The number of votes needed to choose a value. Null if it is unknown, or depends on which acceptors vote. */
  readonly needed: number | null;
  readonly words: Text;
}

/** The state of one direction of the link between two members. */
export interface LinkState {
  readonly from: Who;
  readonly to: Who;
  /** Whether `to` receives messages from `from`. `unknown`: `to` has not reported it. */
  readonly state: 'heard' | 'slow' | 'unheard' | 'unknown';
  /** The round-trip time, on links where it is measured. */
  readonly roundTripMs?: number | undefined;
  /** The time since which no message has arrived. */
  readonly sinceMs?: number;
}

export interface LogLine {
  readonly log: string;
  /** The store's name, if this is a store's log. */
  readonly store?: string | undefined;
  readonly health: Health;
  /** The id of the proposer that leads the log. */
  readonly leader: number | null;
  /** Shown instead of a leader (`no quorum`), or next to it (`took over from proposer 2`). */
  readonly note: Text;
  readonly ballot: string | null;
  /** The number of chosen slots. */
  readonly chosen: number;
}

export interface Wait extends Since {
  readonly key: string;
  readonly member: Who;
  readonly log?: string;
  readonly store?: string | undefined;
  readonly what: Text;
  readonly forWhat: Text;
  readonly quote?: string;
}

export interface Backup {
  readonly health: Health;
  /** Problems with the backup. `quote` is the error that `synod backup` reported, and may be empty. */
  readonly problems: readonly { readonly title: Text; readonly quote: string; readonly isWarning: boolean }[];
  /** The backup's directory or URL. Empty if a backup is expected but none has reported. */
  readonly target: string;
  /** The age of the newest restorable point. Meaningful only if `spans` is not empty. */
  readonly ageMs: number;
  readonly bytes: number;
  /** The time ranges in which any point can be restored, newest first. */
  readonly spans: ListHead<{ readonly fromMs: number; readonly toMs: number }>;
}

/** One row of the table of stores. The nullable figures are null until a reachable learner has loaded the store. */
export interface StoreLine {
  readonly name: string;
  readonly group: string;
  readonly movingTo: string | null;
  readonly isUnserved: boolean;
  readonly keys: number | null;
  readonly bytes: number | null;
  readonly quota: number | null;
  readonly alarms: readonly string[];
  readonly writesPerSecond: number;
  readonly readsPerSecond: number;
  readonly refusedPerSecond: number;
}

/** The first items of a list, and the length of the whole list. */
export interface ListHead<T> {
  readonly shown: readonly T[];
  readonly total: number;
}

export interface Overview {
  readonly atMs: number;
  readonly verdict: Verdict;
  /** Sorted by severity, worst first. */
  readonly troubles: ListHead<Trouble>;
  /** Sorted by role (proposers, acceptors, learners), then by id. */
  readonly members: readonly MemberState[];
  readonly quorum: Quorum;
  readonly hearings: readonly LinkState[];
  readonly logs: ListHead<LogLine>;
  readonly waits: ListHead<Wait>;
  /** Stores with a problem come first. Undefined for a recording. */
  readonly stores?: ListHead<StoreLine>;
  /** Whether any learner responds; only learners know about stores and the backup. Undefined for a recording. */
  readonly hasLearner?: boolean;
  /** Undefined if no reachable learner knows of a backup. */
  readonly backup?: Backup | undefined;
  /** The times of a recording's first and last event. Undefined for a live cluster. */
  readonly span?: { readonly firstAtMs: number; readonly lastAtMs: number };
}

export interface OverviewApi {
  /**
   * For a live cluster, every poll sends a complete overview, because its timestamp differs. For a recording, `at`
   * selects the moment in milliseconds after the first event (default: the end).
   */
  readonly overview: Feed<{ readonly at?: number | undefined }, Overview>;
}
