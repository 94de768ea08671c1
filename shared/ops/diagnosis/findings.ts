/**
 * The types of everything that can be wrong with a cluster. `diagnose.ts` detects these, and `render.ts` turns them
 * into text.
 */
import { DEFAULT_TIMING } from '#shared/base/timing.ts';
import type { ZoneStatus } from '#shared/wire/gen/synod/v1/members.ts';
import type { RoleName } from '../endpoints.ts';
import { UNHEARD_MS } from '../member.ts';
import type { Who } from '../member.ts';

/**
 * How many acceptors can vote, and how many are needed. `needed` is null if a quorum depends on which acceptors vote.
 */
export interface Votes {
  readonly voting: number;
  readonly acceptors: number;
  readonly needed: number | null;
}

/** The answer to an operator's first question: can every log and store be written, and if not, why? */
export type Verdict =
  | { readonly code: 'ok' }
  | { readonly code: 'pending'; readonly members: readonly Who[] }
  | { readonly code: 'no-answer' }
  | { readonly code: 'no-access' }
  | { readonly code: 'quorum-unknown' }
  | { readonly code: 'too-few-asked'; readonly role: RoleName }
  | { readonly code: 'dns-unreachable'; readonly role: RoleName; readonly error: string }
  | { readonly code: 'clusters-differ'; readonly clusters: readonly (readonly [id: string, at: readonly string[]])[] }
  | { readonly code: 'quorums-differ' }
  /** `isPartition` is true if enough acceptors run, but no proposer reaches them. */
  | ({ readonly code: 'no-quorum'; readonly isPartition: boolean } & Votes)
  | ({ readonly code: 'no-room' } & Votes)
  | { readonly code: 'no-votes' }
  | { readonly code: 'no-leaders' }
  | { readonly code: 'no-elections' }
  /** `error` is set if the proposers' DNS name gave no member. */
  | { readonly code: 'no-proposer'; readonly error?: string }
  /**
   * `led` counts the logs that have a leader. `writable` counts those whose leader already has the session table, which
   * only a learner can send.
   */
  | { readonly code: 'no-learner'; readonly led: number; readonly writable: number; readonly error?: string }
  /** `holders` are the unreachable learners, which may have the values. `isCut` is true if `logs` may be truncated. */
  | {
      readonly code: 'values-missing';
      readonly logs: readonly string[];
      readonly isCut: boolean;
      readonly holders: readonly Who[];
    }
  | { readonly code: 'no-proposer-ready' }
  | { readonly code: 'logs-refused'; readonly logs: readonly string[] }
  | { readonly code: 'logs-stopped'; readonly logs: readonly string[] }
  | { readonly code: 'learners-blocked' }
  | { readonly code: 'stores-full'; readonly stores: readonly string[] }
  | { readonly code: 'stores-unserved'; readonly stores: readonly string[] };

const PARTIAL_OUTAGES: ReadonlySet<Verdict['code']> = new Set([
  'values-missing',
  'logs-refused',
  'logs-stopped',
  'learners-blocked',
  'stores-full',
  'stores-unserved',
]);

/** Whether the verdict is about some logs or stores only, while the others can be written. */
export function isPartialOutage({ code }: Verdict): boolean {
  return PARTIAL_OUTAGES.has(code);
}

export function isQuorumLost({ code }: Verdict): boolean {
  return STATUS_WORDS[code] === 'NO QUORUM';
}

/** A problem and its details. `why` is a member's own message; it is only displayed, never parsed. */
export type Problem =
  | { readonly code: 'faults-injected' }
  | { readonly code: 'duplicate-id'; readonly addresses: readonly string[] }
  | { readonly code: 'unreachable'; readonly why: string }
  | { readonly code: 'access-denied'; readonly why: string }
  | { readonly code: 'disk-lost'; readonly why: string }
  | { readonly code: 'disk-empty'; readonly why: string }
  | { readonly code: 'disk-hangs'; readonly syncMs: number }
  | { readonly code: 'disk-full' }
  | { readonly code: 'journal-full'; readonly bytesMax: number }
  | { readonly code: 'store-list-stopped' }
  | { readonly code: 'log-stopped'; readonly logs: readonly string[]; readonly count: number; readonly why: string }
  | {
      readonly code: 'partition';
      readonly peers: readonly Who[];
      /** The direction of the lost messages, as seen from the finding's member. */
      readonly direction: 'in' | 'out' | 'both';
      /** True if messages in the other direction are known to arrive. */
      readonly isOneWay: boolean;
    }
  | { readonly code: 'cannot-write' }
  | { readonly code: 'log-refused'; readonly logs: readonly string[] }
  | { readonly code: 'store-full'; readonly store: string; readonly url: string }
  | { readonly code: 'leader-lost'; readonly logs: readonly string[] }
  | { readonly code: 'not-elected'; readonly logs: readonly string[] }
  | { readonly code: 'log-unavailable'; readonly logs: readonly string[] }
  | { readonly code: 'log-incomplete'; readonly logs: readonly string[] }
  | { readonly code: 'log-stalled'; readonly logs: readonly string[] }
  | { readonly code: 'store-unserved'; readonly why: string }
  | { readonly code: 'slow-disk'; readonly syncMs: number }
  | { readonly code: 'slow-link'; readonly peers: readonly Who[]; readonly roundTripMs: number }
  | { readonly code: 'lag'; readonly slots: number; readonly log: string }
  | { readonly code: 'lacks-quorum'; readonly phase: 1 | 2 }
  | { readonly code: 'proposers-partitioned' }
  | { readonly code: 'learners-partitioned' }
  | { readonly code: 'few-holders'; readonly needed: number; readonly running: number }
  /**
   * The acceptors would survive `losses` failures, but only `copies` of the `learners` learners hold the trimmed
   * values.
   */
  | { readonly code: 'few-copies'; readonly losses: number; readonly copies: number; readonly learners: number }
  | { readonly code: 'zone-needed'; readonly zone: ZoneStatus }
  | { readonly code: 'backup-silent' }
  | { readonly code: 'backup-failing'; readonly why: string }
  | { readonly code: 'backup-empty' }
  | { readonly code: 'backup-old'; readonly minutes: number }
  | { readonly code: 'backup-incomplete'; readonly why: string }
  | { readonly code: 'not-ready'; readonly why: string }
  | { readonly code: 'not-asked'; readonly role: RoleName }
  | { readonly code: 'peers-unheard'; readonly peers: readonly Who[] }
  | { readonly code: 'journal-filling' }
  | { readonly code: 'protocols-differ'; readonly protocols: readonly number[] }
  | { readonly code: 'versions-differ'; readonly versions: readonly string[] };

export type Reason = Verdict | Problem;

/** `info` marks a finding that is merely worth knowing, or is only the effect of another one. */
export type Severity = 'error' | 'warning' | 'info';

export interface Finding<R extends Reason = Problem> {
  readonly reason: R;
  readonly severity: Severity;
  /** The member that causes the problem, if a single one does. */
  readonly member?: Who | undefined;
  /** How long the problem has lasted, if a member reports that. */
  readonly forMs?: number | undefined;
  /** Store names by log name, for describing a reason that names logs. */
  readonly storeNames?: ReadonlyMap<string, string> | undefined;
}

/** A learner counts as lagging if it lacks slots that were chosen this long ago. */
export const LAG_MS = 3 * DEFAULT_TIMING.tickMs;

interface Policy {
  readonly severity: Severity;
  /** The problem is named in the first line of `synodctl status`, which is then not a plain OK. */
  readonly isInSummary?: true;
  /**
   * A display that polls repeatedly shows the problem only once it has lasted this long, because healthy clusters have
   * it briefly at times.
   */
  readonly graceMs?: number;
}

const { tickMs } = DEFAULT_TIMING;

/** How each problem is reported. The order of the entries is the order of display: causes before their effects. */
export const POLICIES: Readonly<Record<Problem['code'], Policy>> = {
  'faults-injected': { severity: 'warning', isInSummary: true },
  'duplicate-id': { severity: 'error' },
  'protocols-differ': { severity: 'error', isInSummary: true },
  unreachable: { severity: 'error', isInSummary: true },
  'access-denied': { severity: 'error', isInSummary: true },
  'disk-lost': { severity: 'error', isInSummary: true },
  'disk-empty': { severity: 'error', isInSummary: true },
  'disk-hangs': { severity: 'error', isInSummary: true },
  'disk-full': { severity: 'error', isInSummary: true },
  'journal-full': { severity: 'error', isInSummary: true },
  'store-list-stopped': { severity: 'error', isInSummary: true },
  'log-unavailable': { severity: 'error', isInSummary: true, graceMs: 2 * tickMs },
  'log-stopped': { severity: 'error', isInSummary: true },
  // The grace period is needed because a hanging member looks partitioned until the request to it times out.
  partition: { severity: 'error', graceMs: UNHEARD_MS },
  'cannot-write': { severity: 'error', isInSummary: true },
  'log-refused': { severity: 'error', isInSummary: true, graceMs: tickMs },
  'store-full': { severity: 'error', graceMs: tickMs },
  'log-incomplete': { severity: 'warning', isInSummary: true, graceMs: 2 * tickMs },
  'log-stalled': { severity: 'warning' },
  'store-unserved': { severity: 'warning', graceMs: 2 * tickMs },
  'slow-disk': { severity: 'warning', graceMs: tickMs },
  'slow-link': { severity: 'warning', graceMs: 2 * tickMs },
  lag: { severity: 'warning' },
  'few-holders': { severity: 'warning', isInSummary: true },
  'few-copies': { severity: 'warning', isInSummary: true, graceMs: 2 * tickMs },
  'zone-needed': { severity: 'warning', isInSummary: true, graceMs: 2 * tickMs },
  'not-ready': { severity: 'warning', isInSummary: true },
  'leader-lost': { severity: 'error', graceMs: 1.5 * tickMs },
  'not-elected': { severity: 'error', graceMs: 1.5 * tickMs },
  'backup-silent': { severity: 'warning', isInSummary: true },
  'backup-failing': { severity: 'warning', isInSummary: true },
  'backup-empty': { severity: 'warning', isInSummary: true },
  'backup-old': { severity: 'warning', isInSummary: true },
  'backup-incomplete': { severity: 'info' },
  'lacks-quorum': { severity: 'info', isInSummary: true },
  'proposers-partitioned': { severity: 'info', isInSummary: true },
  'learners-partitioned': { severity: 'info', isInSummary: true },
  'not-asked': { severity: 'info', isInSummary: true },
  'peers-unheard': { severity: 'info' },
  'journal-filling': { severity: 'info' },
  'versions-differ': { severity: 'info' },
};

export function finding(reason: Problem, member?: Who, forMs?: number): Finding {
  return { reason, severity: POLICIES[reason.code].severity, member, forMs };
}

/** The word that starts the output of `synodctl status`, for each verdict. Scripts rely on these. */
export const STATUS_WORDS = {
  ok: 'OK',
  pending: 'UNKNOWN',
  'no-answer': 'UNKNOWN',
  'no-access': 'UNKNOWN',
  'quorum-unknown': 'UNKNOWN',
  'too-few-asked': 'UNKNOWN',
  'dns-unreachable': 'UNKNOWN',
  'clusters-differ': 'CLUSTERS DIFFER',
  'quorums-differ': 'QUORUMS DIFFER',
  'no-quorum': 'NO QUORUM',
  'no-votes': 'NO QUORUM',
  'no-leaders': 'NO QUORUM',
  'no-room': 'NO ROOM',
  'no-elections': 'NO ELECTIONS',
  'no-proposer': 'NO PROPOSER',
  'no-learner': 'NO LEARNER',
  'values-missing': 'VALUES MISSING',
  'no-proposer-ready': 'NOT READY',
  'logs-refused': 'LOGS REFUSED',
  'logs-stopped': 'LOGS STOPPED',
  'learners-blocked': 'LEARNERS BLOCKED',
  'stores-full': 'STORE FULL',
  'stores-unserved': 'STORE NOT SERVED',
} as const satisfies Record<Verdict['code'], string>;
