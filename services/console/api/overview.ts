/** The overview: whether clients can read and write, and which member has a problem. Times named `…AtMs` or `sinceMs` are milliseconds since 1970. */
import type { Feed, Health, Role, Text } from './protocol.ts';

export interface Who {
  readonly role: Role;
  readonly id: number;
}

/** `acceptor-2`, as addresses name a member. */
export function keyOf({ role, id }: Who): string {
  return `${role}-${id}`;
}

export interface Verdict {
  readonly health: Health;
  /** Null: the members that answer do not report it, or some have not answered yet. */
  readonly canDecide: boolean | null;
  readonly title: Text;
  readonly why: Text;
}

/** Since when something lasts. */
export interface Since {
  readonly sinceMs: number;
  /** It was so already when the console began to look. */
  readonly orEarlier: boolean;
}

export interface Trouble extends Since {
  /** The same for as long as the trouble lasts. */
  readonly key: string;
  /** The code of its reason: see `Problem` in shared/ops/diagnosis/findings.ts. */
  readonly kind: string;
  readonly health: 'warn' | 'bad';
  /** The member to look at, if one is to blame. */
  readonly member?: Who | undefined;
  readonly log?: string | undefined;
  /** Two or three words. */
  readonly label: Text;
  /** Names the member. */
  readonly title: Text;
  /** What the member or the system said itself. May be empty. */
  readonly quote: string;
  readonly detail: Text;
}

export interface MemberState extends Who {
  readonly health: Health;
  /** One or two words: `ready`, `down`, `slow disk`. */
  readonly word: Text;
  /** One figure: logs led, time of a sync, slots behind. */
  readonly fact: Text;
  /** An acceptor that can vote now. */
  readonly counts: boolean;
}

export interface Quorum {
  readonly health: Health;
  readonly acceptors: number;
  /** Those that can vote now. While the health is `unknown`, there may be more. */
  readonly voting: number;
  /** The fewest votes that choose a value. Null: not known, or it matters whose they are. */
  readonly needed: number | null;
  readonly words: Text;
}

/** One direction between two members that talk to each other. */
export interface Hearing {
  readonly from: Who;
  readonly to: Who;
  /** `unknown`: `to` does not say. */
  readonly state: 'heard' | 'slow' | 'unheard' | 'unknown';
  /** There and back, in milliseconds, where it is measured. */
  readonly roundTripMs?: number | undefined;
  /** Since when it is unheard. */
  readonly sinceMs?: number;
}

export interface LogLine {
  readonly log: string;
  /** The name of the store whose log it is. */
  readonly store?: string | undefined;
  readonly health: Health;
  /** The id of a proposer. */
  readonly leader: number | null;
  /** Stands in for a leader, or says more of it. */
  readonly note: Text;
  readonly ballot: string | null;
  /** Slots that are chosen. */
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
  /** What is wrong with it. `quote` has the words of `synod backup`, and may be empty. */
  readonly problems: readonly { readonly title: Text; readonly quote: string; readonly isWarning: boolean }[];
  /** Its folder or URL. Empty if a backup is expected, and none has reported. */
  readonly target: string;
  /** Of the newest point that can be restored, if `spans` has one. */
  readonly ageMs: number;
  readonly bytes: number;
  /** Every moment within one can be restored. The newest first. */
  readonly spans: Some<{ readonly fromMs: number; readonly toMs: number }>;
}

/** A figure is null while no learner that answers has loaded the store. */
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

/** The first of a list, and how many there are. */
export interface Some<T> {
  readonly shown: readonly T[];
  readonly total: number;
}

export interface Overview {
  readonly atMs: number;
  readonly verdict: Verdict;
  /** The worst first. */
  readonly troubles: Some<Trouble>;
  /** Proposers, acceptors, learners, each by id. */
  readonly members: readonly MemberState[];
  readonly quorum: Quorum;
  readonly hearings: readonly Hearing[];
  readonly logs: Some<LogLine>;
  readonly waits: Some<Wait>;
  /** Those with a problem come first. A recording has none. */
  readonly stores?: Some<StoreLine>;
  /** Only learners know of stores and of the backup. A recording does not say. */
  readonly hasLearner?: boolean;
  /** Undefined: no learner that answers knows of one. */
  readonly backup?: Backup | undefined;
  /** Of a recording: its first and its last event. */
  readonly span?: { readonly firstAtMs: number; readonly lastAtMs: number };
}

export interface OverviewApi {
  /** Live, each look is sent whole, since its time differs. `at`: only for a recording, in milliseconds after its first event. Default: its end. */
  readonly overview: Feed<{ readonly at?: number | undefined }, Overview>;
}
