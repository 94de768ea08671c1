/** The view "members". Acceptors are named by their ids, sizes are bytes, times are milliseconds. */
import type { Some, Trouble, Verdict } from './overview.ts';
import type { Act, Feed, Health, Nothing, Query, Role, Text, Told } from './protocol.ts';

export interface Seat {
  readonly id: number;
  /** `full`: it promises, and takes no new votes. `pretended`: lost only in a what-if. */
  readonly state: 'up' | 'full' | 'out' | 'pretended';
  /** Only in a weighted system. */
  readonly weight: number | undefined;
}

export interface Phase {
  readonly phase: 'phase1' | 'phase2' | 'fast';
  /** Who makes a quorum: `any 2 of 3`. */
  readonly rule: Text;
  readonly verdict: Told;
  /** The smallest quorums, each with those that it lacks. A sample: `more` are left out. */
  readonly quorums: readonly { readonly ids: readonly number[]; readonly lacks: readonly number[] }[];
  readonly more: number;
}

/** The quorums, given who is out. */
export interface Quorums {
  readonly seats: readonly Seat[];
  /** Only in a grid, which is filled row by row. */
  readonly columns: number | undefined;
  readonly phases: readonly Phase[];
  readonly verdict: Told;
}

/** All ways to lose `count` further acceptors. */
export interface Losses {
  readonly count: number;
  readonly verdict: Told;
  /** good: all goes on. warn: leaders go on, and none can be elected. bad: nothing can be chosen. A sample: `more` are left out. */
  readonly ways: readonly { readonly ids: readonly number[]; readonly health: Health }[];
  readonly more: number;
}

export interface Certificate {
  /** Its URI, or its subject. */
  readonly of: string;
  readonly issuer: string;
  readonly untilMs: number;
  readonly verdict: Told;
}

export interface QueueRow {
  readonly name: string;
  readonly length: number;
  readonly limit: number;
  readonly refused: number;
}

/** What is undefined does not apply to its role, or was not reported. */
export interface MemberRow {
  /** As in the address of the page: `acceptor-2`. */
  readonly name: string;
  readonly role: Role;
  readonly id: number;
  readonly address: string;
  /** Its name in DNS, with the port. Unlike `address`, it outlasts a restart of its pod. */
  readonly lasting?: string | undefined;
  /** As in the overview, except for standbys. */
  readonly state: Told;
  /** In English, as the member says them. */
  readonly notes: readonly string[];
  /** Those that were injected; in English. */
  readonly faults: readonly string[];
  /** `lost`: it runs under a member's id on another disk. `unlisted`: it is new, or was removed. */
  readonly standby?: 'lost' | 'unlisted' | undefined;
  readonly version?: string | undefined;
  readonly uptimeMs?: number | undefined;
  readonly disk?: string | undefined;
  readonly logs?: number | undefined;
  readonly journal?:
    | { readonly bytes: number; readonly bytesMax: number; readonly health: Health; readonly keptBecause: string }
    | undefined;
  /** How long a sync of its journal takes. */
  readonly syncMs?: number | undefined;
  readonly storeBytes?: number | undefined;
  /** Of what was chosen some seconds ago. `log`: where it lacks most. */
  readonly lag?: { readonly slots: number; readonly log: string; readonly waitsFor: string } | undefined;
  readonly leads?: number | undefined;
  /** The fullest one, unless all are empty. */
  readonly queue?: QueueRow | undefined;
  readonly certificate?: Certificate | undefined;
}

export interface MemberDetail extends MemberRow {
  readonly problems: readonly Trouble[];
  readonly queues: readonly QueueRow[];
  readonly links: readonly {
    readonly role: Role;
    readonly id: number;
    readonly address: string;
    readonly isConnected: boolean;
  }[];
}

export interface PastConfiguration {
  readonly number: number;
  readonly acceptors: readonly number[];
  readonly quorum: string;
  readonly change: Text;
  /** Empty, and `atMs` 0, in the first. */
  readonly by: string;
  readonly atMs: number;
}

/** How far the last change has come. */
export interface ChangeProgress {
  /** `unknown`: all acceptors that answer have finished it, but they are too few to tell. */
  readonly stage: 'agreed' | 'closed' | 'done' | 'unknown';
  readonly verdict: Told;
  readonly members: readonly {
    readonly id: number;
    readonly verdict: Told;
    readonly copied: number;
    readonly logs: number;
    readonly trouble: string;
  }[];
}

export interface Members {
  /** This and the problems are those of the overview. */
  readonly verdict: Verdict;
  readonly problems: Some<Trouble>;
  /** What else an operator should know first. */
  readonly remarks: readonly Told[];
  /** Undefined: the members that answer do not report the quorum system. */
  readonly quorums: Quorums | undefined;
  readonly losses: readonly Losses[];
  /** Settings that are safe for these acceptors. */
  readonly systems: readonly string[];
  /** The newest first; empty where no acceptor reports one. */
  readonly history: readonly PastConfiguration[];
  readonly progress: ChangeProgress | undefined;
  readonly members: readonly MemberRow[];
  readonly hasTls: boolean;
  /** All stores, then the first logs by name, and Synod's own logs last. */
  readonly leaders: Some<{
    readonly log: string;
    readonly store: string | undefined;
    readonly leader: number;
    readonly canMove: boolean;
  }>;
  /** If the cluster has more logs: leaders and lag are known for so many, the first by name. */
  readonly logsMax: number | undefined;
}

export const VERBS = ['replace', 'add', 'remove', 'quorum'] as const;
export type Verb = (typeof VERBS)[number];

export interface ChangeWish {
  readonly verb: Verb;
  /** Needed unless the verb is `quorum`. */
  readonly id?: number | undefined;
  /** Only to add or to replace. */
  readonly address?: string | undefined;
  /** Default: the quorum system stays. */
  readonly quorum?: string | undefined;
}

export interface Side {
  readonly number: number;
  readonly acceptors: readonly number[];
  readonly quorum: string;
  /** With all acceptors, and with those that can vote now. */
  readonly survives: Told;
  readonly survivesNow: Told;
}

export interface Preview {
  readonly changes: readonly Text[];
  readonly risks: readonly Told[];
  /** The same with synodctl. */
  readonly command: string;
}

/** The ids of the two configurations of a preview, and the kinds of its risks. Without `risks`, a change is made in spite of any. */
export interface Previewed {
  readonly present: string;
  readonly successor: string;
  readonly risks?: readonly string[] | undefined;
}

export interface ChangePreview extends Preview {
  readonly before: Side;
  readonly after: Side;
  readonly previewed: Previewed;
}

export interface MoveWish {
  readonly log: string;
  readonly to: number;
}

export interface MovePreview extends Preview {
  /** The leader (0: none) and the number of the configuration. */
  readonly previewed: { readonly from: number; readonly number: number };
}

export interface MembersApi {
  readonly 'members.all': Feed<Nothing, Members>;
  /** Null: there is no such member. `at`: the address of a standby, which may run under the id of a member. */
  readonly 'members.one': Feed<{ readonly name: string; readonly at?: string | undefined }, MemberDetail | null>;
  readonly 'members.whatIf': Query<{ readonly lost: readonly number[] }, Quorums>;
  /** Changes nothing. It is an act all the same: it uses the operator's credentials, and an acceptor calls the new one's address with its own. */
  readonly 'members.preview': Act<ChangeWish, ChangePreview>;
  /** Answered once the change is agreed. ABORTED, outcome none, if it is no longer what was previewed. */
  readonly 'members.change': Act<
    { readonly wish: ChangeWish; readonly previewed: Previewed },
    { readonly number: number }
  >;
  readonly 'members.previewMove': Query<MoveWish, MovePreview>;
  /** ABORTED, outcome none, if the leader or the configuration is no longer what was previewed. */
  readonly 'members.move': Act<MoveWish & Pick<MovePreview, 'previewed'>, { readonly leader: number }>;
}
