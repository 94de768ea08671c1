/**
 * Request and response types of the Members view. Acceptors are identified by id, sizes are in bytes, and times in
 * milliseconds.
 */
import type { ListHead, Trouble, Verdict } from './overview.ts';
import type { Act, Feed, Health, Nothing, Query, Role, Text, Assessment } from './protocol.ts';

export interface Seat {
  readonly id: number;
  /**
   * `full`: the acceptor has no room, so it still makes promises but takes no new votes. `pretended`: the user has
   * marked it as lost in a what-if.
   */
  readonly state: 'up' | 'full' | 'out' | 'pretended';
  /** The acceptor's weight. Set only in a weighted quorum system. */
  readonly weight: number | undefined;
}

export interface Phase {
  readonly phase: 'phase1' | 'phase2' | 'fast';
  /** The quorum rule in words, such as `any 2 of 3`. */
  readonly rule: Text;
  readonly verdict: Assessment;
  /**
   * A sample of the minimal quorums, each with the ids of its unavailable acceptors (`lacks`). `more` counts the
   * quorums that are left out.
   */
  readonly quorums: readonly { readonly ids: readonly number[]; readonly lacks: readonly number[] }[];
  readonly more: number;
}

/** Which quorums can still be formed, given the acceptors that are unavailable. */
export interface Quorums {
  readonly seats: readonly Seat[];
  /** The number of columns of a grid quorum system, whose acceptors fill it row by row. Undefined for other systems. */
  readonly columns: number | undefined;
  readonly phases: readonly Phase[];
  readonly verdict: Assessment;
}

/** What happens for each combination of `count` further acceptors that could fail. */
export interface Losses {
  readonly count: number;
  readonly verdict: Assessment;
  /**
   * A sample of the combinations; `more` counts those that are left out. Health `good`: the cluster keeps working.
   * `warn`: current leaders keep working, but no new one can be elected. `bad`: no value can be chosen.
   */
  readonly ways: readonly { readonly ids: readonly number[]; readonly health: Health }[];
  readonly more: number;
}

export interface Certificate {
  /** The certificate's owner: its URI name if it has one, otherwise its subject. */
  readonly of: string;
  readonly issuer: string;
  readonly untilMs: number;
  readonly verdict: Assessment;
}

export interface QueueRow {
  readonly name: string;
  readonly length: number;
  readonly limit: number;
  readonly refused: number;
}

/**
 * One row of the member tables. A field is undefined if it does not apply to the role, or the member did not report it.
 */
export interface MemberRow {
  /** The member's name in page URLs, such as `acceptor-2`. */
  readonly name: string;
  readonly role: Role;
  readonly id: number;
  readonly address: string;
  /** The member's DNS name and port. Unlike `address`, it stays the same when the member's pod restarts. */
  readonly lasting?: string | undefined;
  /** The same state that the overview shows. Standbys, which the overview omits, get their own. */
  readonly state: Assessment;
  /** The member's own messages, in English: why it is not ready, and which logs it has stopped. */
  readonly notes: readonly string[];
  /** Descriptions of the faults injected into this member, in English. */
  readonly faults: readonly string[];
  /**
   * Set for a process that runs but is not a member. `lost`: it has a member's id but a different disk. `unlisted`: it
   * is new, or was removed.
   */
  readonly standby?: 'lost' | 'unlisted' | undefined;
  readonly version?: string | undefined;
  readonly uptimeMs?: number | undefined;
  readonly disk?: string | undefined;
  readonly logs?: number | undefined;
  readonly journal?:
    | { readonly bytes: number; readonly bytesMax: number; readonly health: Health; readonly keptBecause: string }
    | undefined;
  /** How long an fsync of the acceptor's journal takes. */
  readonly syncMs?: number | undefined;
  readonly storeBytes?: number | undefined;
  /**
   * How many slots the learner lacks of those that were chosen a few seconds ago. `log` is the log in which it lacks
   * the most.
   */
  readonly lag?: { readonly slots: number; readonly log: string; readonly waitsFor: string } | undefined;
  readonly leads?: number | undefined;
  /** The member's fullest queue. Undefined if all queues are empty. */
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
  /** Who made the change. In the first configuration it is empty, and `atMs` is 0. */
  readonly by: string;
  readonly atMs: number;
}

/** The progress of the latest configuration change. */
export interface ChangeProgress {
  /**
   * `unknown`: all reachable acceptors have finished the change, but too few are reachable to be sure that it is done.
   */
  readonly stage: 'agreed' | 'closed' | 'done' | 'unknown';
  readonly verdict: Assessment;
  readonly members: readonly {
    readonly id: number;
    readonly verdict: Assessment;
    readonly copied: number;
    readonly logs: number;
    readonly trouble: string;
  }[];
}

export interface Members {
  /** `verdict` and `problems` are the same as in the overview. */
  readonly verdict: Verdict;
  readonly problems: ListHead<Trouble>;
  /** Further notes for the operator, such as a change in progress or expiring certificates. */
  readonly remarks: readonly Assessment[];
  /** Undefined if the reachable members do not report a quorum system. */
  readonly quorums: Quorums | undefined;
  readonly losses: readonly Losses[];
  /** Values of the quorum setting that are safe for the current acceptors. */
  readonly systems: readonly string[];
  /** Past and current configurations, newest first. Empty if no acceptor reports any. */
  readonly history: readonly PastConfiguration[];
  readonly progress: ChangeProgress | undefined;
  readonly members: readonly MemberRow[];
  readonly hasTls: boolean;
  /**
   * The leader of each log: all stores first, then the first few other logs by name, and Synod's internal logs last.
   */
  readonly leaders: ListHead<{
    readonly log: string;
    readonly store: string | undefined;
    readonly leader: number;
    readonly canMove: boolean;
  }>;
  /**
   * Set if the cluster has more logs than the console asks about. Leaders and lag then cover only this many logs, the
   * first by name.
   */
  readonly logsMax: number | undefined;
}

export const VERBS = ['replace', 'add', 'remove', 'quorum'] as const;
export type Verb = (typeof VERBS)[number];

export interface ChangeRequest {
  readonly verb: Verb;
  /** The acceptor's id. Required unless the verb is `quorum`. */
  readonly id?: number | undefined;
  /** The acceptor's address. Allowed only with `add` and `replace`. */
  readonly address?: string | undefined;
  /** The new quorum system. Default: keep the current one. */
  readonly quorum?: string | undefined;
}

export interface Side {
  readonly number: number;
  readonly acceptors: readonly number[];
  readonly quorum: string;
  /**
   * How many losses the configuration survives: `survives` with all acceptors up, `survivesNow` with only those that
   * can vote now.
   */
  readonly survives: Assessment;
  readonly survivesNow: Assessment;
}

export interface Preview {
  readonly changes: readonly Text[];
  readonly risks: readonly Assessment[];
  /** The synodctl command that makes the same change. */
  readonly command: string;
}

/**
 * Identifies what the user previewed: the ids of the current and the proposed configuration, and the kinds of risk
 * shown. If `risks` is omitted, the change is made whatever its risks are.
 */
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

export interface MoveRequest {
  readonly log: string;
  readonly to: number;
}

export interface MovePreview extends Preview {
  /** The state that the user previewed: the current leader's id (0 if there is none) and the configuration number. */
  readonly previewed: { readonly from: number; readonly number: number };
}

export interface MembersApi {
  readonly 'members.all': Feed<Nothing, Members>;
  /**
   * Yields null if there is no such member. `at` selects a standby by its address, because a standby may have the same
   * id as a member.
   */
  readonly 'members.one': Feed<{ readonly name: string; readonly at?: string | undefined }, MemberDetail | null>;
  readonly 'members.whatIf': Query<{ readonly lost: readonly number[] }, Quorums>;
  /**
   * A preview changes nothing, but still needs the `operate` right: it uses the operator's credentials, and makes an
   * acceptor connect to the given address with that acceptor's credentials.
   */
  readonly 'members.preview': Act<ChangeRequest, ChangePreview>;
  /**
   * Responds once the change is agreed. Fails with ABORTED, outcome none, if the change now differs from its preview.
   */
  readonly 'members.change': Act<
    { readonly wish: ChangeRequest; readonly previewed: Previewed },
    { readonly number: number }
  >;
  readonly 'members.previewMove': Query<MoveRequest, MovePreview>;
  /** Fails with ABORTED, outcome none, if the leader or the configuration has changed since the preview. */
  readonly 'members.move': Act<MoveRequest & Pick<MovePreview, 'previewed'>, { readonly leader: number }>;
}
