/**
 * The scaler's decisions, as pure functions of the StatefulSet and the acceptors' state: the next change of acceptors,
 * whether a pod may stop, and whether a claim may be deleted.
 */
import { setOf } from '#shared/reconfiguration/peer.ts';
import { hasBothQuorums, idsOf, positionIn, quorumOf } from '#shared/membership/configuration.ts';
import type { Configuration, ConfigurationMember } from '#shared/membership/configuration.ts';
import type { ClusterMembers } from '#shared/membership/member-list.ts';
import { ACCEPTORS_MIN } from '#shared/paxos/quorum/quorum.ts';
import type { QuorumSystem } from '#shared/paxos/quorum/quorum.ts';
import { quorumSystem } from '#shared/paxos/quorum/setting.ts';
import type { Standing } from '#shared/wire/codec/succession.ts';

/** The acceptors' StatefulSet. Pod ordinals begin at 1, and are the acceptors' ids. */
export interface Pods {
  readonly name: string;
  readonly service: string;
  readonly namespace: string;
  readonly port: number;
  readonly replicas: number;
}

/** The pod of one acceptor. */
export interface Pod {
  /** Whether Kubernetes has begun to delete the pod. */
  readonly isDeleted: boolean;
  readonly ips: readonly string[];
}

/** The cluster, as one acceptor has just seen it. */
export interface View {
  readonly present: Configuration;
  readonly previous: Configuration | undefined;
  /** A next configuration that has a vote, but is not known to be chosen. */
  readonly proposed: Configuration | undefined;
  /** Undefined if the acceptor shows no list of members. */
  readonly members?: ClusterMembers | undefined;
  /** The state of each acceptor that responded. */
  readonly standings: readonly Standing[];
  /**
   * The members that respond to other acceptors but are not ready, so that proposers may be unable to use them.
   * Undefined if readiness was not checked.
   */
  readonly unready?: readonly number[];
}

export interface Step {
  readonly add: readonly number[];
  readonly remove: readonly number[];
  readonly replace?: readonly number[];
}

/**
 * The answer to a pod that wants to stop. With `unknown`, the scaler cannot tell whether waiting helps, so the pod
 * waits only briefly.
 */
export type Verdict = { readonly kind: 'go' } | { readonly kind: 'stay' | 'unknown'; readonly why: string };

export function addressOf({ name, service, port }: Pods, id: number): string {
  return `${name}-${id}.${service}:${port}`;
}

/**
 * Returns the next change that brings the members in line with the StatefulSet, or undefined if none is needed. Zero
 * replicas means that the cluster is paused, and needs no change.
 */
export function nextStep(pods: Pods, { present }: View): Step | undefined {
  if (pods.replicas === 0) return undefined;
  const ids = idsOf(present);
  const remove = surplusMembers(pods, present);
  // Remove first, without waiting to add: terminating pods cannot wait long, and a new pod may never be scheduled.
  if (remove.length > 0 && ids.length - remove.length >= ACCEPTORS_MIN) return { add: [], remove };
  const add = Array.from({ length: wanted(pods) }, (_, at) => at + 1).filter((id) => !ids.includes(id));
  return add.length === 0 ? undefined : { add, remove };
}

/** Actions that the scaler has started, but that a view may not reflect yet. */
export interface Underway {
  /** Acceptors that were just allowed to stop, and may still be responding. */
  readonly stopping: readonly number[];
  /** Acceptors that the change in progress adds. */
  readonly adding: readonly number[];
}

/** Whether the pod of an acceptor may stop now. */
export function mayStop(id: number, pods: Pods, view: View, { stopping, adding }: Underway): Verdict {
  const { present, previous, standings } = view;
  // A change that adds this acceptor may still be chosen, and its quorums would then depend on this pod.
  if (adding.includes(id) || joining(view).includes(id)) return { kind: 'stay', why: 'a change under way adds it' };
  const own = standings.find(({ acceptor }) => acceptor === id);
  const named = [...present.members, ...(previous?.members ?? [])].filter(({ acceptor }) => acceptor === id);
  const isStandby = named.every(({ disk }) => own !== undefined && own.disk !== disk);
  if (isStandby) return { kind: 'go' };
  if (!hasQuorum(view)) return { kind: 'unknown', why: `no quorum of configuration ${present.number} answers` };
  if (surplusMembers(pods, present).includes(id))
    return { kind: 'stay', why: 'it is to be removed, and is still a member' };
  const unsettled = standings.find(
    ({ acceptor, isComplete }) => acceptor !== id && !isComplete && idsOf(present).includes(acceptor),
  );
  if (unsettled !== undefined) {
    const state = unsettled.isMember ? 'has not copied all logs yet' : 'waits to replace a lost disk';
    return { kind: 'stay', why: `acceptor ${unsettled.acceptor} ${state}` };
  }
  const step = nextStep(pods, view);
  const why = whyNeeded(view, step, [id, ...stopping]);
  if (why !== undefined) return { kind: 'stay', why };
  const { unready = [] } = view;
  // Let an acceptor that is itself not ready stop. Two such pods must not block each other, because a restart may be
  // what fixes them.
  if (unready.includes(id) || whyNeeded(view, step, [id, ...stopping, ...unready]) === undefined) return { kind: 'go' };
  return { kind: 'stay', why: `the others are no quorum without it while acceptor ${unready.join(', ')} is not ready` };
}

/** Returns why the step must not begin now, or undefined if it may. The acceptors make further checks of their own. */
export function whyNotBegin(view: View, step: Step, stopping: readonly number[]): string | undefined {
  const after = afterStep(view, step);
  if (after === undefined) return undefined;
  if (after.needsAll)
    return `the quorum system ${view.present.quorum} would need all ${after.ids.length} acceptors that stay, so none could be down or be replaced: scale up again, or run synodctl quorum set majority`;
  // The acceptors cannot check this: pods that are about to stop still respond, and would be counted towards the new
  // quorum.
  const going = stopping.filter((id) => after.ids.includes(id));
  if (going.length === 0 || isQuorumAfter(view, after, going)) return undefined;
  return `acceptor ${going.join(', ')} is about to stop, and the others would be no quorum after the change`;
}

/** Returns the members at whose address nothing responds, not even a standby. */
export function unreachableIn({ present, standings }: View): ConfigurationMember[] {
  return present.members.filter(({ acceptor }) => !standings.some((standing) => standing.acceptor === acceptor));
}

/**
 * Returns why no claim may be deleted now, or undefined if one may. `stranded` are the unreachable members whose disks
 * were on deleted nodes.
 */
export function whyKeepClaims(pods: Pods, view: View, stranded: readonly ConfigurationMember[]): string | undefined {
  const { present, proposed, standings } = view;
  if (proposed?.previous === present.id || nextStep(pods, view) !== undefined) return 'a change is under way';
  // Require all other members to be healthy. This limits deletions to one at a time, even across a restart of the
  // scaler: a member whose claim was deleted is no longer stranded, and is not healthy until it is replaced and has all
  // logs.
  const isHealthy = ({ disk }: ConfigurationMember): boolean =>
    standings.some((each) => each.disk === disk && each.number === present.number && each.isComplete && each.speaks);
  const unhealthy = present.members.find((member) => !isHealthy(member) && !stranded.includes(member));
  if (unhealthy !== undefined) return `acceptor ${unhealthy.acceptor} is down, a standby, or still copies logs`;
  return hasQuorum(view) ? undefined : 'the others are no quorum';
}

/**
 * Whether a member is a pod of this StatefulSet; other members are left to the operator. The namespace must match too,
 * because the same manifests give pods the same names in every namespace.
 */
export function isPodOf({ name, service, namespace }: Pods, { acceptor, address }: ConfigurationMember): boolean {
  const pod = `${name}-${acceptor}.${service}`;
  return [`${pod}:`, `${pod}.${namespace}:`, `${pod}.${namespace}.svc`].some((start) => address.startsWith(start));
}

export function hasQuorum(view: View): boolean {
  return isQuorum(view, () => true);
}

/** Returns the acceptors that the proposed configuration adds, or gives a new disk. */
function joining({ present, proposed }: View): number[] {
  if (proposed?.previous !== present.id) return [];
  return idsOf({ members: proposed.members.filter((member) => positionIn(present, member) < 0) });
}

function wanted({ replicas }: Pods): number {
  return Math.max(replicas, ACCEPTORS_MIN);
}

/** Returns the members whose ordinals exceed the desired number of replicas. */
function surplusMembers(pods: Pods, { members }: Configuration): number[] {
  const own = members.filter((member) => isPodOf(pods, member));
  return idsOf({ members: own }).filter((id) => id > wanted(pods));
}

/**
 * Returns why the cluster needs the `absent` acceptors for a quorum, now or after the step; undefined if it does not.
 */
function whyNeeded(view: View, step: Step | undefined, absent: readonly number[]): string | undefined {
  if (!isQuorum(view, ({ acceptor, speaks }) => speaks && !absent.includes(acceptor)))
    return 'the others are no quorum without it';
  const after = step && afterStep(view, step);
  if (after === undefined || after.needsAll || isQuorumAfter(view, after, absent)) return undefined;
  return 'the others would be no quorum without it after the next change';
}

/** The members after a step. */
interface After {
  readonly ids: readonly number[];
  readonly newcomers: readonly number[];
  readonly quorum: QuorumSystem;
  /** True if the step shrinks the cluster so far that a quorum needs every member. The scaler refuses such a step. */
  readonly needsAll: boolean;
}

/**
 * Computes the members after a step. Returns undefined if the quorum system does not fit them; the acceptors then
 * refuse the step with their own error.
 */
function afterStep({ present }: View, { add, remove, replace = [] }: Step): After | undefined {
  const ids = [...idsOf(present).filter((id) => !remove.includes(id)), ...add].sort((a, b) => a - b);
  try {
    const quorum = quorumSystem(present.quorum, ids);
    const all = setOf(ids.keys());
    const needsAll = remove.length > add.length && ids.every((_, at) => !hasBothQuorums(quorum, all & ~setOf([at])));
    return { ids, newcomers: [...add, ...replace], quorum, needsAll };
  } catch {
    return undefined;
  }
}

/**
 * Whether both quorums would be available after the step without the `absent` acceptors. New members count as
 * available, because the step cannot be chosen unless they respond.
 */
function isQuorumAfter(
  { present, standings }: View,
  { ids, newcomers, quorum }: After,
  absent: readonly number[],
): boolean {
  const speaking = standings.filter((each) => each.speaks && positionIn(present, each) >= 0);
  const there = [...newcomers, ...speaking.map(({ acceptor }) => acceptor)].filter((id) => !absent.includes(id));
  return hasBothQuorums(quorum, setOf(ids.flatMap((id, at) => (there.includes(id) ? [at] : []))));
}

/**
 * Whether the members that respond with the expected disk, and satisfy `counts`, form a phase-1 and a phase-2 quorum.
 */
function isQuorum({ present, standings }: View, counts: (standing: Standing) => boolean): boolean {
  const positions = present.members.flatMap(({ disk }, position) =>
    standings.some((standing) => standing.disk === disk && counts(standing)) ? [position] : [],
  );
  return hasBothQuorums(quorumOf(present), setOf(positions));
}
