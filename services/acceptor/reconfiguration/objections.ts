/** Checks whether a change of acceptors would cut proposers or learners off from a quorum. */
import { shortened } from '#shared/base/errors.ts';
import { hasBothQuorums, newcomersOf, quorumOf } from '#shared/membership/configuration.ts';
import type { Configuration, ConfigurationMember } from '#shared/membership/configuration.ts';
import { setOf } from '#shared/reconfiguration/peer.ts';
import type { Succession } from './changes.ts';

/**
 * A proposer or learner that can be asked about its connections. Both methods resolve with undefined if it does not
 * answer.
 */
export interface Witness {
  readonly id: number;
  /**
   * Returns the acceptors that the member currently receives messages from. Existing links count, because they may
   * still work when new connections fail.
   */
  connectedAcceptors(): Promise<readonly number[] | undefined>;
  /** Has the member probe this acceptor. Returns the error message, or '' if the probe succeeds. */
  probe(acceptor: ConfigurationMember): Promise<string | undefined>;
}

/** What a change would mean for one member. */
interface Effect {
  readonly who: string;
  /** One message for each new acceptor that the member cannot reach. */
  readonly troubles: readonly string[];
  readonly heard: readonly number[];
  readonly now: Quorums;
  readonly later: Quorums;
}

/** Which quorums the acceptors that a member can reach would form: a phase-2 quorum, or those of both phases. */
interface Quorums {
  readonly phase2: boolean;
  readonly both: boolean;
}

/**
 * Pairs of [has, needs] for each role: something that works today with the first quorum needs the second after a
 * change.
 */
const NEEDS = {
  // An established leader needs only a phase-2 quorum, but after the change every log needs a new election.
  proposer: [['phase2', 'both']],
  // A learner needs only a phase-2 quorum to learn values, and also a phase-1 quorum for linearizable reads.
  learner: [
    ['phase2', 'phase2'],
    ['both', 'both'],
  ],
} as const;

/**
 * Returns the objections of one role's members to a change. A member objects if it cannot reach a new acceptor. Members
 * that would lose their quorum object only if no member would keep one, and if they outnumber the members that did not
 * answer. That is lenient on purpose: terminating pods cannot wait long, so one member among several must not delay
 * their removal.
 */
export async function findObjections(
  role: keyof typeof NEEDS,
  witnesses: readonly Witness[],
  change: Succession,
): Promise<string[]> {
  const effects = (await Promise.all(witnesses.map((each) => effectOn(`${role} ${each.id}`, each, change)))).flat();
  const losing = effects.filter(({ now }) =>
    NEEDS[role].some(([has, needs]) => now[has] && !effects.some(({ later }) => later[needs])),
  );
  // Assume that members which did not answer can reach the remaining acceptors.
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
  const heard = await witness.connectedAcceptors();
  if (heard === undefined) return [];
  const troublesWith = (members: readonly ConfigurationMember[]): Promise<(string | undefined)[]> =>
    Promise.all(members.map((member) => witness.probe(member)));
  const newcomers = newcomersOf(present, planned);
  const quorumsIn = (of: Configuration): Quorums => {
    const counts = (member: ConfigurationMember): boolean =>
      heard.includes(member.acceptor) || newcomers.includes(member);
    const [quorum, positions] = [quorumOf(of), setOf(of.members.flatMap((member, at) => (counts(member) ? [at] : [])))];
    return { phase2: quorum.isPhase2(positions), both: hasBothQuorums(quorum, positions) };
  };
  const probeErrors = await troublesWith(newcomers);
  const troubles = newcomers.flatMap(({ acceptor }, at) => {
    const trouble = probeErrors[at] ?? '';
    return trouble === '' ? [] : [`does not reach acceptor ${acceptor} (${shortened(trouble)})`];
  });
  // Ignore a member that reaches no current acceptor either, since the change costs it nothing. A member that has just
  // started has no links yet, so let it probe the current acceptors.
  const matters = troubles.length > 0 && (heard.length > 0 || (await troublesWith(present.members)).includes(''));
  return [{ who, troubles: matters ? troubles : [], heard, now: quorumsIn(present), later: quorumsIn(planned) }];
}
