/** Computes the progress of a change of acceptors (R17) from the state that each acceptor reports. */
import type { RequestedChange } from '#shared/reconfiguration/plan.ts';
import { setOf } from '#shared/reconfiguration/peer.ts';
import { hasBothQuorums, idsOf, positionIn, quorumOf } from '#shared/membership/configuration.ts';
import type { Configuration, ConfigurationMember } from '#shared/membership/configuration.ts';
import { quorumSystem } from '#shared/paxos/quorum/setting.ts';
import type { Standing } from '#shared/wire/codec/succession.ts';

/** The state that the acceptors reported at one moment. */
export interface View {
  /** The known configurations, oldest first. */
  readonly history: readonly Configuration[];
  readonly present: Configuration;
  /** The state of each acceptor's disk that answered, either directly or through another acceptor. */
  readonly standings: readonly Standing[];
  /** A next configuration that has received votes but is not known to be chosen. */
  readonly proposed: Configuration | undefined;
}

export interface MemberProgress {
  readonly acceptor: number;
  /** True if this change added the acceptor's disk to the configuration. */
  readonly isNew: boolean;
  /**
   * `waiting` means that the acceptor does not know the configuration yet, or does not vote in it. `silent` means that
   * it did not answer.
   */
  readonly state: 'complete' | 'copying' | 'waiting' | 'silent';
  readonly copied: number;
  readonly logs: number;
  /** A message that explains why the acceptor makes no progress, or an empty string. */
  readonly trouble: string;
}

export interface Progress {
  /**
   * `agreed`: the new configuration is chosen. `closed`: the previous configuration can choose no more values. `done`:
   * a phase-2 quorum and all new members have copied all logs, so no disk of the previous configuration is needed.
   */
  readonly stage: 'agreed' | 'closed' | 'done';
  /** The progress of each member of the current configuration. */
  readonly members: readonly MemberProgress[];
}

/**
 * Returns the progress of the change that created `chosen`. If later changes have followed, the members of the newest
 * configuration are judged instead.
 */
export function progressOf(view: View, chosen: Configuration = view.present): Progress {
  const { present } = view;
  const previous = previousOf(view, chosen);
  const members = present.members.map((member): MemberProgress => {
    const standing = standingOf(view, member);
    const isNew = previous !== undefined && positionIn(chosen, member) >= 0 && positionIn(previous, member) < 0;
    const { copied = 0, logs = 0, trouble } = standing ?? { trouble: whyUnreachable(view, member) };
    return { acceptor: member.acceptor, isNew, state: stateOf(standing, present), copied, logs, trouble };
  });
  if (present.number < chosen.number) return { stage: 'agreed', members: [] };
  const complete = setOf(members.flatMap(({ state }, position) => (state === 'complete' ? [position] : [])));
  if (quorumOf(present).isPhase2(complete) && members.every(({ isNew, state }) => !isNew || state === 'complete'))
    return { stage: 'done', members };
  return { stage: complete !== 0 || previous === undefined || isClosed(view, previous) ? 'closed' : 'agreed', members };
}

/**
 * Whether some member reports that it has not finished the last change. A stage other than `done` does not imply this,
 * because a member that does not answer may have finished long ago.
 */
export function isUnderWay(view: View): boolean {
  return view.present.members.some((member) => {
    const standing = standingOf(view, member);
    return standing !== undefined && (standing.number !== view.present.number || !standing.isComplete);
  });
}

/**
 * Whether the next change must wait: too few members have finished copying to form the quorums that choose it, and some
 * are still copying.
 */
export function isSettling(view: View): boolean {
  const { members } = progressOf(view);
  const complete = setOf(members.flatMap(({ state }, position) => (state === 'complete' ? [position] : [])));
  return !hasBothQuorums(quorumOf(view.present), complete) && members.some(({ state }) => state === 'copying');
}

/**
 * Whether the cluster's latest change is the requested one. If so, an interrupted command can resume instead of
 * failing.
 */
export function isLastChange(view: View, { replace = [], add = [], remove = [], quorum }: RequestedChange): boolean {
  const { present } = view;
  const previous = previousOf(view, present);
  if (previous === undefined) return false;
  if (replace.length + add.length + remove.length === 0 && previous.quorum === present.quorum) return false;
  const cameIn = ({ acceptor, address }: NonNullable<RequestedChange['add']>[number]): boolean =>
    present.members.some(
      (member) =>
        member.acceptor === acceptor &&
        (address ?? member.address) === member.address &&
        !previous.members.some((old) => old.disk === member.disk && old.address === member.address),
    );
  return (
    [...replace, ...add].every(cameIn) &&
    replace.every(({ acceptor }) => idsOf(previous).includes(acceptor)) &&
    add.every(({ acceptor }) => !idsOf(previous).includes(acceptor)) &&
    remove.every((id) => idsOf(previous).includes(id) && !idsOf(present).includes(id)) &&
    (quorum === undefined || quorumSystem(quorum, idsOf(present)).setting === present.quorum)
  );
}

export function previousOf({ history }: Pick<View, 'history'>, { previous }: Configuration): Configuration | undefined {
  return history.find(({ id }) => id === previous);
}

function standingOf({ standings }: View, member: ConfigurationMember): Standing | undefined {
  return standings.find(({ acceptor, disk }) => acceptor === member.acceptor && disk === member.disk);
}

/**
 * Returns advice if a silent member's id answers from an unknown disk, and otherwise an empty string. Its original disk
 * is then probably lost, and waiting for it would never end.
 */
function whyUnreachable({ standings, history }: View, { acceptor }: ConfigurationMember): string {
  const known = history.flatMap(({ members }) => members.map(({ disk }) => disk));
  if (!standings.some((each) => each.acceptor === acceptor && !known.includes(each.disk))) return '';
  return `it runs on another disk; if the original disk is lost, run synodctl acceptor replace ${acceptor}`;
}

function stateOf(standing: Standing | undefined, { number }: Configuration): MemberProgress['state'] {
  if (standing === undefined) return 'silent';
  if (standing.number !== number || !standing.speaks) return 'waiting';
  return standing.isComplete ? 'complete' : 'copying';
}

/** Whether enough members have left the previous configuration that it can no longer choose values or serve reads. */
function isClosed(view: View, previous: Configuration): boolean {
  const closed = previous.members.flatMap((member, position) =>
    (standingOf(view, member)?.number ?? 0) > previous.number ? [position] : [],
  );
  return hasBothQuorums(quorumOf(previous), setOf(closed));
}
