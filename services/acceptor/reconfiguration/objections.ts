/** What a change of the acceptors would take from the proposers and the learners. */
import { shortened } from '../../../shared/base/errors.ts';
import { hasBothQuorums, newcomersOf, quorumOf } from '../../../shared/membership/configuration.ts';
import type { Configuration, ConfigurationMember } from '../../../shared/membership/configuration.ts';
import { setOf } from '../../../shared/reconfiguration/peer.ts';
import type { Succession } from './changes.ts';

/** A proposer or a learner. Both questions resolve with undefined if it does not answer. */
export interface Witness {
  readonly id: number;
  /** The acceptors on its links in use: a member that can open no new connection may still work over its old ones. */
  hears(): Promise<readonly number[] | undefined>;
  /** Empty if it reaches that acceptor. */
  troubleWith(acceptor: ConfigurationMember): Promise<string | undefined>;
}

/** What a change would mean for one member. */
interface Effect {
  readonly who: string;
  /** One for each new acceptor that it does not reach. */
  readonly troubles: readonly string[];
  readonly heard: readonly number[];
  readonly now: Quorums;
  readonly later: Quorums;
}

/** Which quorums a member hears. */
interface Quorums {
  readonly phase2: boolean;
  readonly both: boolean;
}

/** What works with the first of these quorums now, and needs the second after a change. */
const NEEDS = {
  // A leader goes on with phase 2 alone, but every log needs a new one after the change.
  proposer: [['phase2', 'both']],
  // A learner learns with phase 2 alone, and needs phase 1 for linearizable reads.
  learner: [
    ['phase2', 'phase2'],
    ['both', 'both'],
  ],
} as const;

/**
 * The members of a role that do not reach a new acceptor; or those that would lose their quorum, if none would keep one and they
 * outnumber those that do not answer. The pods that leave cannot wait long, so one of several members must not hold their removal back.
 */
export async function objectionsOf(
  role: keyof typeof NEEDS,
  witnesses: readonly Witness[],
  change: Succession,
): Promise<string[]> {
  const effects = (await Promise.all(witnesses.map((each) => effectOn(`${role} ${each.id}`, each, change)))).flat();
  const losing = effects.filter(({ now }) =>
    NEEDS[role].some(([has, needs]) => now[has] && !effects.some(({ later }) => later[needs])),
  );
  // A member that this acceptor cannot ask may work well with those that stay.
  const unreachable = witnesses.length - effects.length;
  const objecting = losing.length > unreachable ? losing : [];
  return [
    ...objecting.map(
      ({ who, heard }) =>
        `${who} hears only acceptors ${heard.join(', ')}, and no ${role} that answers would have a quorum after the change`,
    ),
    ...effects.flatMap(({ who, troubles }) => troubles.map((trouble) => `${who} ${trouble}`)),
  ];
}

async function effectOn(who: string, witness: Witness, { present, planned }: Succession): Promise<Effect[]> {
  const heard = await witness.hears();
  if (heard === undefined) return [];
  const troublesWith = (members: readonly ConfigurationMember[]): Promise<(string | undefined)[]> =>
    Promise.all(members.map((member) => witness.troubleWith(member)));
  const newcomers = newcomersOf(present, planned);
  const quorumsIn = (of: Configuration): Quorums => {
    const counts = (member: ConfigurationMember): boolean =>
      heard.includes(member.acceptor) || newcomers.includes(member);
    const [quorum, positions] = [quorumOf(of), setOf(of.members.flatMap((member, at) => (counts(member) ? [at] : [])))];
    return { phase2: quorum.isPhase2(positions), both: hasBothQuorums(quorum, positions) };
  };
  const said = await troublesWith(newcomers);
  const troubles = newcomers.flatMap(({ acceptor }, at) => {
    const trouble = said[at] ?? '';
    return trouble === '' ? [] : [`does not reach acceptor ${acceptor} (${shortened(trouble)})`];
  });
  // The change takes nothing from a member that is partitioned from all. One that has just started has no links yet.
  const matters = troubles.length > 0 && (heard.length > 0 || (await troublesWith(present.members)).includes(''));
  return [{ who, troubles: matters ? troubles : [], heard, now: quorumsIn(present), later: quorumsIn(planned) }];
}
