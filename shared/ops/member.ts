/** A member of the cluster as a command sees it, and whom it hears. */
import { DEFAULT_TIMING } from '../base/timing.ts';
import type { AcceptorLog } from '../wire/gen/synod/v1/acceptor.ts';
import type { AcceptorServiceStatusResponse } from '../wire/gen/synod/v1/acceptor_service.ts';
import { Role } from '../wire/gen/synod/v1/common.ts';
import type { Link } from '../wire/gen/synod/v1/common.ts';
import type { LearnerLog } from '../wire/gen/synod/v1/learner.ts';
import type { LearnerServiceStatusResponse } from '../wire/gen/synod/v1/learner_service.ts';
import type { ProposerLog } from '../wire/gen/synod/v1/proposer.ts';
import type { ProposerServiceStatusResponse } from '../wire/gen/synod/v1/proposer_service.ts';
import type { Place, RoleName } from './endpoints.ts';

export interface Who {
  readonly role: RoleName;
  readonly id: number;
}

export type Said =
  | { readonly role: 'acceptor'; readonly status: AcceptorServiceStatusResponse; readonly logs: readonly AcceptorLog[] }
  | { readonly role: 'proposer'; readonly status: ProposerServiceStatusResponse; readonly logs: readonly ProposerLog[] }
  | { readonly role: 'learner'; readonly status: LearnerServiceStatusResponse; readonly logs: readonly LearnerLog[] };

export type SaidBy<R extends RoleName> = Extract<Said, { role: R }>;

export interface Member {
  readonly place: Place;
  /** Its number, as it says itself where it answers. */
  readonly id: number;
  /** What it says, or why it says nothing. */
  readonly said: Said | string;
  /**
   * Others are configured with it, and it has no address that could be asked: `missing` where none of them hears it either,
   * `not asked` where one does, or none could.
   */
  readonly absent?: 'missing' | 'not asked';
  /** An acceptor that is no member (R17): `lost` runs under a member's id on another disk, `unlisted` is new or was removed. */
  readonly standby?: 'lost' | 'unlisted';
  /** What answers there is no member of this role. */
  readonly isOther?: boolean;
  /** It answers, but not to this caller: the certificate or the secret is missing or wrong. */
  readonly deniesCaller?: boolean;
  /** The request to it is still under way, so it is neither up nor down. */
  readonly isPending?: boolean;
}

export const ON_WIRE: Readonly<Record<RoleName, Role>> = {
  acceptor: Role.ROLE_ACCEPTOR,
  proposer: Role.ROLE_PROPOSER,
  learner: Role.ROLE_LEARNER,
};

/** A message is due on every link once in a tick. */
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
export function answering<R extends RoleName>(role: R, members: readonly Member[]): (Member & { said: SaidBy<R> })[] {
  return members.filter(
    (member): member is Member & { said: SaidBy<R> } => typeof member.said !== 'string' && member.said.role === role,
  );
}

/** It does not answer, as opposed to not having been asked. */
export function isUnreachable({ said, absent }: Member): boolean {
  return typeof said === 'string' && absent !== 'not asked';
}

export function isReady(said: Said): boolean {
  return (said.status.process?.notReady.length ?? 0) === 0 && (said.role !== 'acceptor' || said.status.speaks);
}

/** The checks of readiness that matter to a diagnosis: whether it gets answers from enough acceptors or learners, and whether its disk takes writes. */
export function failsCheck({ status }: Said, check: 'acceptors' | 'learners' | 'disk'): boolean {
  return status.process?.failedChecks.includes(check) ?? false;
}

/** Tells processes apart that have the same role and id. */
export function processOf(said: Said): string | undefined {
  return (said.role === 'acceptor' ? said.status.introduction?.disk : said.status.header?.incarnation)?.join();
}

/** Keeps the first answer of a process that answers at several addresses. */
export function onceEach(members: readonly Member[]): Member[] {
  const seen = new Set<string>();
  return members.filter(({ place, id, said }) => {
    if (typeof said === 'string') return true;
    const process = `${place.role} ${id} ${String(processOf(said))}`;
    return !seen.has(process) && seen.add(process);
  });
}

export function linksTo(role: RoleName, { status }: Said): Link[] {
  return status.links.filter((link) => link.role === ON_WIRE[role]);
}

export function linkOf(said: Said, role: RoleName, id: number): Link | undefined {
  // An acceptor may have two streams of one learner; the newer is the last.
  return linksTo(role, said).findLast((link) => link.id === id);
}

/** Whether messages arrive on one of this member's links. A connection can stand while nothing gets through. */
export function isHeard(hearer: Said, link: Link): boolean {
  // A setting can make messages between members of one role rarer.
  const limitMs = Math.max(UNHEARD_MS, 3 * (link.intervalMs ?? 0));
  return link.connected && ((link.heardMsAgo ?? 0) < limitMs || !isDue(hearer, link));
}

/** The ids of the members of a role that this one hears. */
export function heardBy(said: Said, role: RoleName): number[] {
  return linksTo(role, said).flatMap((link) => (isHeard(said, link) ? link.id : []));
}

function isDue(hearer: Said, { role }: Link): boolean {
  // Acceptors answer the heartbeats of proposers and learners, and send none to one another.
  if (role === Role.ROLE_ACCEPTOR) return hearer.role !== 'acceptor';
  // Learners talk regularly only of logs of which they have applied something.
  return hearer.role !== 'learner' || hearer.status.logs > hearer.status.unappliedLogs;
}

/** The protocol number of a member's build: 0 for a release up to 0.3.0, and undefined if the member does not answer. */
export function statedProtocol({ said }: Member): number | undefined {
  return typeof said === 'string' ? undefined : (said.status.header?.protocol ?? 0);
}
