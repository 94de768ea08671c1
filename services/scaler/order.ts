/** What the scaler decides, from what Kubernetes wants and where the acceptors stand: the next change, which pods may stop, and whether a claim may go. */
import { setOf } from '../../shared/reconfiguration/peer.ts';
import { hasBothQuorums, idsOf, positionIn, quorumOf } from '../../shared/membership/configuration.ts';
import type { Configuration, ConfigurationMember } from '../../shared/membership/configuration.ts';
import type { ClusterMembers } from '../../shared/membership/member-list.ts';
import { ACCEPTORS_MIN } from '../../shared/paxos/quorum/quorum.ts';
import type { QuorumSystem } from '../../shared/paxos/quorum/quorum.ts';
import { quorumSystem } from '../../shared/paxos/quorum/setting.ts';
import type { Standing } from '../../shared/wire/codec/succession.ts';

/** The acceptors' StatefulSet. Ordinals begin at 1, and are the ids. */
export interface Pods {
  readonly name: string;
  readonly service: string;
  readonly namespace: string;
  readonly port: number;
  readonly replicas: number;
}

/** The pod of one acceptor. */
export interface Pod {
  /** Its deletion has begun. */
  readonly isDeleted: boolean;
  readonly ips: readonly string[];
}

/** The cluster, as one acceptor has just seen it. */
export interface View {
  readonly present: Configuration;
  readonly previous: Configuration | undefined;
  /** A successor that has votes, and is not known to be chosen. */
  readonly proposed: Configuration | undefined;
  /** Undefined if the acceptor shows no list of members. */
  readonly members?: ClusterMembers | undefined;
  /** Of those that answered. */
  readonly standings: readonly Standing[];
  /** Members that answer the others, and that proposers may not be able to use. Undefined: they were not asked. */
  readonly unready?: readonly number[];
}

export interface Step {
  readonly add: readonly number[];
  readonly remove: readonly number[];
  readonly replace?: readonly number[];
}

/** `unknown`: waiting may be of no use, so the pod waits only for a short time. */
export type Verdict = { readonly kind: 'go' } | { readonly kind: 'stay' | 'unknown'; readonly why: string };

export function addressOf({ name, service, port }: Pods, id: number): string {
  return `${name}-${id}.${service}:${port}`;
}

/** The change that brings the members in line with the pods; undefined if there is none. No pods at all is a cluster that is stopped. */
export function nextStep(pods: Pods, { present }: View): Step | undefined {
  if (pods.replicas === 0) return undefined;
  const ids = idsOf(present);
  const remove = leaving(pods, present);
  // Pods that leave cannot wait long, and a new one may never be scheduled.
  if (remove.length > 0 && ids.length - remove.length >= ACCEPTORS_MIN) return { add: [], remove };
  const add = Array.from({ length: wanted(pods) }, (_, at) => at + 1).filter((id) => !ids.includes(id));
  return add.length === 0 ? undefined : { add, remove };
}

/** What the scaler has set going, and a view may not show yet. */
export interface Underway {
  /** Acceptors that were just let go, and may still answer. */
  readonly stopping: readonly number[];
  /** Those of the step in flight. */
  readonly adding: readonly number[];
}

/** Whether the pod of an acceptor may stop now. */
export function mayStop(id: number, pods: Pods, view: View, { stopping, adding }: Underway): Verdict {
  const { present, previous, standings } = view;
  // The change may still be chosen, and its quorums would count on this pod.
  if (adding.includes(id) || joining(view).includes(id)) return { kind: 'stay', why: 'a change under way adds it' };
  const own = standings.find(({ acceptor }) => acceptor === id);
  const named = [...present.members, ...(previous?.members ?? [])].filter(({ acceptor }) => acceptor === id);
  const isStandby = named.every(({ disk }) => own !== undefined && own.disk !== disk);
  if (isStandby) return { kind: 'go' };
  if (!hasQuorum(view)) return { kind: 'unknown', why: `no quorum of configuration ${present.number} answers` };
  if (leaving(pods, present).includes(id)) return { kind: 'stay', why: 'it is to be removed, and is still a member' };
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
  // Two that are not ready must not wait for each other: a new start may be the cure.
  if (unready.includes(id) || whyNeeded(view, step, [id, ...stopping, ...unready]) === undefined) return { kind: 'go' };
  return { kind: 'stay', why: `the others are no quorum without it while acceptor ${unready.join(', ')} is not ready` };
}

/** Why the step must not begin now; undefined if it may. The acceptors check the rest. */
export function whyNotBegin(view: View, step: Step, stopping: readonly number[]): string | undefined {
  const after = afterStep(view, step);
  if (after === undefined) return undefined;
  if (after.needsAll)
    return `the quorum system ${view.present.quorum} would need all ${after.ids.length} acceptors that stay, so none could be down or be replaced: scale up again, or run synodctl quorum set majority`;
  // They still answer, so the acceptors would count on them.
  const going = stopping.filter((id) => after.ids.includes(id));
  if (going.length === 0 || isQuorumAfter(view, after, going)) return undefined;
  return `acceptor ${going.join(', ')} is about to stop, and the others would be no quorum after the change`;
}

/** Members at whose address nobody answers, not even a standby. */
export function unreachableIn({ present, standings }: View): ConfigurationMember[] {
  return present.members.filter(({ acceptor }) => !standings.some((standing) => standing.acceptor === acceptor));
}

/** Why no claim may be deleted now; undefined if one may. `stranded`: unreachable members whose disks are on nodes that are gone. */
export function whyKeepClaims(pods: Pods, view: View, stranded: readonly ConfigurationMember[]): string | undefined {
  const { present, proposed, standings } = view;
  if (proposed?.previous === present.id || nextStep(pods, view) !== undefined) return 'a change is under way';
  // So claims go one at a time, also across a restart of the scaler: a member whose claim was deleted is not stranded any more, and
  // is not well until it is replaced and has all logs.
  const isWell = ({ disk }: ConfigurationMember): boolean =>
    standings.some((each) => each.disk === disk && each.number === present.number && each.isComplete && each.speaks);
  const unwell = present.members.find((member) => !isWell(member) && !stranded.includes(member));
  if (unwell !== undefined) return `acceptor ${unwell.acceptor} is down, a standby, or still copies logs`;
  return hasQuorum(view) ? undefined : 'the others are no quorum';
}

/** Members that run elsewhere are an operator's. The same manifests give pods the same names in every namespace. */
export function isPodOf({ name, service, namespace }: Pods, { acceptor, address }: ConfigurationMember): boolean {
  const pod = `${name}-${acceptor}.${service}`;
  return [`${pod}:`, `${pod}.${namespace}:`, `${pod}.${namespace}.svc`].some((start) => address.startsWith(start));
}

export function hasQuorum(view: View): boolean {
  return isQuorum(view, () => true);
}

/** Acceptors whose disks the proposed successor brings in. */
function joining({ present, proposed }: View): number[] {
  if (proposed?.previous !== present.id) return [];
  return idsOf({ members: proposed.members.filter((member) => positionIn(present, member) < 0) });
}

function wanted({ replicas }: Pods): number {
  return Math.max(replicas, ACCEPTORS_MIN);
}

/** Members whose pods Kubernetes does not want any more. */
function leaving(pods: Pods, { members }: Configuration): number[] {
  const own = members.filter((member) => isPodOf(pods, member));
  return idsOf({ members: own }).filter((id) => id > wanted(pods));
}

/** Why the cluster cannot do without these acceptors, now or after the step; undefined if it can. */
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
  /** The step leaves so few that a quorum needs every one. The scaler does not make it. */
  readonly needsAll: boolean;
}

/** Undefined if the quorum system does not fit them: the acceptors refuse that step, and say why. */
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

/** Newcomers count, because no step is chosen unless they answer. */
function isQuorumAfter(
  { present, standings }: View,
  { ids, newcomers, quorum }: After,
  absent: readonly number[],
): boolean {
  const speaking = standings.filter((each) => each.speaks && positionIn(present, each) >= 0);
  const there = [...newcomers, ...speaking.map(({ acceptor }) => acceptor)].filter((id) => !absent.includes(id));
  return hasBothQuorums(quorum, setOf(ids.flatMap((id, at) => (there.includes(id) ? [at] : []))));
}

/** Whether the members that answer on their disks, as far as they count, hold both quorums. */
function isQuorum({ present, standings }: View, counts: (standing: Standing) => boolean): boolean {
  const positions = present.members.flatMap(({ disk }, position) =>
    standings.some((standing) => standing.disk === disk && counts(standing)) ? [position] : [],
  );
  return hasBothQuorums(quorumOf(present), setOf(positions));
}
