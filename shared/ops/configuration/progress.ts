/** How far a change of the acceptors has come (R17), judged from what they say of themselves. */
import type { Wish } from '../../reconfiguration/plan.ts';
import { setOf } from '../../reconfiguration/peer.ts';
import { hasBothQuorums, idsOf, positionIn, quorumOf } from '../../membership/configuration.ts';
import type { Configuration, ConfigurationMember } from '../../membership/configuration.ts';
import { quorumSystem } from '../../paxos/quorum/setting.ts';
import type { Standing } from '../../wire/codec/succession.ts';

/** What the acceptors say at one moment. */
export interface View {
  /** The newest last. */
  readonly history: readonly Configuration[];
  readonly present: Configuration;
  /** One for each disk that answered, to us or to another acceptor. */
  readonly standings: readonly Standing[];
  /** A successor that has votes, and is not known to be chosen. */
  readonly proposed: Configuration | undefined;
}

export interface MemberProgress {
  readonly acceptor: number;
  /** The change brought its disk in. */
  readonly isNew: boolean;
  /** `waiting`: it does not know the configuration yet, or does not speak in it. */
  readonly state: 'complete' | 'copying' | 'waiting' | 'silent';
  readonly copied: number;
  readonly logs: number;
  /** For people: why it does not go on. */
  readonly trouble: string;
}

export interface Progress {
  /** `done`: a phase-2 quorum and all new members are complete, so no disk of the configuration before is needed any more. */
  readonly stage: 'agreed' | 'closed' | 'done';
  /** Of the present configuration. */
  readonly members: readonly MemberProgress[];
}

/** Of the change that led to `chosen`. If others have followed it, their members stand in for its own. */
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
 * Whether a member is known not to have finished the last change. One that does not answer may have finished long ago, so
 * a stage below `done` does not show that by itself.
 */
export function isUnderWay(view: View): boolean {
  return view.present.members.some((member) => {
    const standing = standingOf(view, member);
    return standing !== undefined && (standing.number !== view.present.number || !standing.isComplete);
  });
}

/** Whether members are still copying without whom no successor can be chosen. */
export function isSettling(view: View): boolean {
  const { members } = progressOf(view);
  const complete = setOf(members.flatMap(({ state }, position) => (state === 'complete' ? [position] : [])));
  return !hasBothQuorums(quorumOf(view.present), complete) && members.some(({ state }) => state === 'copying');
}

/** Whether the last change is the one that is wished for: then a command that was broken off is taken up again. */
export function isLastChange(view: View, { replace = [], add = [], remove = [], quorum }: Wish): boolean {
  const { present } = view;
  const previous = previousOf(view, present);
  if (previous === undefined) return false;
  if (replace.length + add.length + remove.length === 0 && previous.quorum === present.quorum) return false;
  const cameIn = ({ acceptor, address }: NonNullable<Wish['add']>[number]): boolean =>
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

/** Waiting for a member whose disk was lost would never end. */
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

/** Nothing can be chosen or read in it any more. */
function isClosed(view: View, previous: Configuration): boolean {
  const closed = previous.members.flatMap((member, position) =>
    (standingOf(view, member)?.number ?? 0) > previous.number ? [position] : [],
  );
  return hasBothQuorums(quorumOf(previous), setOf(closed));
}
