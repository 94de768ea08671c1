/** The result of polling one member, and helpers that tell from it which other members it receives messages from. */
import { DEFAULT_TIMING } from '#shared/base/timing.ts';
import type { AcceptorLog } from '#shared/wire/gen/synod/v1/acceptor.ts';
import type { AcceptorServiceStatusResponse } from '#shared/wire/gen/synod/v1/acceptor_service.ts';
import { Role } from '#shared/wire/gen/synod/v1/common.ts';
import type { Link } from '#shared/wire/gen/synod/v1/common.ts';
import type { LearnerLog } from '#shared/wire/gen/synod/v1/learner.ts';
import type { LearnerServiceStatusResponse } from '#shared/wire/gen/synod/v1/learner_service.ts';
import type { ProposerLog } from '#shared/wire/gen/synod/v1/proposer.ts';
import type { ProposerServiceStatusResponse } from '#shared/wire/gen/synod/v1/proposer_service.ts';
import type { Place, RoleName } from './endpoints.ts';

export interface Who {
  readonly role: RoleName;
  readonly id: number;
}

export type MemberResponse =
  | { readonly role: 'acceptor'; readonly status: AcceptorServiceStatusResponse; readonly logs: readonly AcceptorLog[] }
  | { readonly role: 'proposer'; readonly status: ProposerServiceStatusResponse; readonly logs: readonly ProposerLog[] }
  | { readonly role: 'learner'; readonly status: LearnerServiceStatusResponse; readonly logs: readonly LearnerLog[] };

export type ResponseOf<R extends RoleName> = Extract<MemberResponse, { role: R }>;

export interface Member {
  readonly place: Place;
  /** The member's id. If it responded, this is the id that it reported. */
  readonly id: number;
  /** The member's status and logs, or the error message if it did not respond. */
  readonly response: MemberResponse | string;
  /**
   * Set if other members are configured with this one, but it has no address to poll. `missing`: none of them hears
   * from it either. `not asked`: one of them does, or none is in a position to tell.
   */
  readonly absent?: 'missing' | 'not asked';
  /**
   * R17: set for an acceptor that is not a member. `lost`: it has a member's id but a different disk. `unlisted`: it is
   * new, or was removed.
   */
  readonly standby?: 'lost' | 'unlisted';
  /** True if the process at this address is not a member of this role. */
  readonly isOther?: boolean;
  /** True if the member rejected the caller, because the certificate or secret is missing or wrong. */
  readonly deniesCaller?: boolean;
  /** True while the request is still in flight, so that the member is not known to be up or down. */
  readonly isPending?: boolean;
}

export const ON_WIRE: Readonly<Record<RoleName, Role>> = {
  acceptor: Role.ROLE_ACCEPTOR,
  proposer: Role.ROLE_PROPOSER,
  learner: Role.ROLE_LEARNER,
};

/** A link counts as silent after this long without a message. Every link should carry one per tick. */
export const UNHEARD_MS = 4 * DEFAULT_TIMING.tickMs;

export function whoOf({ place: { role }, id }: Member): Who {
  return { role, id };
}

export function isSame(a: Who | undefined, b: Who): boolean {
  return a?.role === b.role && a.id === b.id;
}

export function ofRole(role: RoleName, members: readonly Member[]): Member[] {
  return members.filter(({ place }) => place.role === role);
}

/** The members of a role that have answered. */
export function answering<R extends RoleName>(
  role: R,
  members: readonly Member[],
): (Member & { response: ResponseOf<R> })[] {
  return members.filter(
    (member): member is Member & { response: ResponseOf<R> } =>
      typeof member.response !== 'string' && member.response.role === role,
  );
}

/** Whether the member failed to respond, as opposed to not having been polled. */
export function isUnreachable({ response, absent }: Member): boolean {
  return typeof response === 'string' && absent !== 'not asked';
}

export function isReady(response: MemberResponse): boolean {
  return (
    (response.status.process?.notReady.length ?? 0) === 0 && (response.role !== 'acceptor' || response.status.speaks)
  );
}

/**
 * Whether a member fails one readiness check: responses from enough `acceptors` or `learners`, or a writable `disk`.
 */
export function failsCheck({ status }: MemberResponse, check: 'acceptors' | 'learners' | 'disk'): boolean {
  return status.process?.failedChecks.includes(check) ?? false;
}

/** Returns an identifier that distinguishes processes with the same role and id. */
export function processOf(response: MemberResponse): string | undefined {
  return (
    response.role === 'acceptor' ? response.status.introduction?.disk : response.status.header?.incarnation
  )?.join();
}

/** Removes duplicates of a process that responds at several addresses, keeping the first. */
export function deduplicateProcesses(members: readonly Member[]): Member[] {
  const seen = new Set<string>();
  return members.filter(({ place, id, response }) => {
    if (typeof response === 'string') return true;
    const process = `${place.role} ${id} ${String(processOf(response))}`;
    return !seen.has(process) && seen.add(process);
  });
}

export function linksTo(role: RoleName, { status }: MemberResponse): Link[] {
  return status.links.filter((link) => link.role === ON_WIRE[role]);
}

export function linkOf(response: MemberResponse, role: RoleName, id: number): Link | undefined {
  // An acceptor may have two streams from one learner; the last one listed is the newer.
  return linksTo(role, response).findLast((link) => link.id === id);
}

/**
 * Whether messages arrive on one of this member's links. Being connected is not enough, since a connection can stay
 * open while nothing gets through.
 */
export function isHeard(hearer: MemberResponse, link: Link): boolean {
  // Allow for the link's own interval, because a setting can make messages within a role less frequent.
  const limitMs = Math.max(UNHEARD_MS, 3 * (link.intervalMs ?? 0));
  return link.connected && ((link.heardMsAgo ?? 0) < limitMs || !isDue(hearer, link));
}

/** Returns the ids of the members of a role from which this member receives messages. */
export function heardBy(response: MemberResponse, role: RoleName): number[] {
  return linksTo(role, response).flatMap((link) => (isHeard(response, link) ? link.id : []));
}

function isDue(hearer: MemberResponse, { role }: Link): boolean {
  // Acceptors answer the heartbeats of proposers and learners, and send none to one another.
  if (role === Role.ROLE_ACCEPTOR) return hearer.role !== 'acceptor';
  // A learner exchanges regular messages only about logs in which it has applied something.
  return hearer.role !== 'learner' || hearer.status.logs > hearer.status.unappliedLogs;
}

/** The protocol number of a member's build: 0 for a release up to 0.3.0, and undefined if the member does not answer. */
export function statedProtocol({ response }: Member): number | undefined {
  return typeof response === 'string' ? undefined : (response.status.header?.protocol ?? 0);
}
