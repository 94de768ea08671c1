/**
 * Which later configuration an acceptor takes for chosen when others tell of it (R17). An acceptor that was removed may still have its
 * certificate, and one that has missed the removal cannot tell it from a member. So no word counts before it is weighed against the others.
 */
import { hasBothQuorums, quorumOf } from './configuration.ts';
import type { Configuration, ConfigurationMember } from './configuration.ts';

type History = readonly Configuration[];

/** What an acceptor has heard lately. */
export interface Evidence {
  /** Its own id. */
  readonly acceptor: number;
  /** What it knows to be chosen. */
  readonly history: History;
  /** The histories that go further, by the id of the acceptor that told each. */
  readonly told: ReadonlyMap<number, History>;
  /** The ids of those that have answered as members of the newest configuration that they know. */
  readonly active: readonly number[];
  /** Whether a member has answered on its disk. */
  readonly hasAnswered: (member: ConfigurationMember) => boolean;
  /** The id of the successor that has its own vote. */
  readonly voted: string | undefined;
  /** The id of the last later configuration that a learner was in. */
  readonly namedByLearner: string | undefined;
}

interface Claim {
  readonly teller: number;
  readonly claimed: Configuration;
  /** Up to the claimed one. */
  readonly told: History;
}

/** The history up to the newest configuration that is believed; undefined if none is. */
export function believedHistory(evidence: Evidence): History | undefined {
  const known = evidence.history.at(-1);
  const hasQuorum = known !== undefined && holdBothQuorums(known, evidence.hasAnswered);
  const claims = [...evidence.told].flatMap(([teller, told]) =>
    told.flatMap((claimed, at) => {
      // Members inherit from the configuration before, so it must come along.
      const isWhole = claimed.number === 1 || told[at - 1]?.id === claimed.previous;
      return isWhole && claimed.number > (known?.number ?? 0) ? { teller, claimed, told: told.slice(0, at + 1) } : [];
    }),
  );
  // Ids prove only a part of a history, so the rest is best taken from a member, and last from a removed acceptor.
  const rank = ({ teller, claimed }: Claim): number =>
    3 * claimed.number + Number(hasMember(claimed, teller)) - Number(wasRemoved(teller, evidence.history));
  const { told } =
    claims.sort((a, b) => rank(b) - rank(a)).find((claim) => isBelieved(claim, evidence, hasQuorum)) ?? {};
  const at = told?.findIndex(({ id, number }) => id === known?.id && number === known.number) ?? -1;
  // What it knows itself stays as it is.
  return told === undefined || at < 0 ? told : [...evidence.history, ...told.slice(at + 1)];
}

/** `hasQuorum`: members that hold both quorums of the newest known configuration have answered. */
function isBelieved(claim: Claim, evidence: Evidence, hasQuorum: boolean): boolean {
  const { acceptor, history, told } = evidence;
  const { claimed } = claim;
  const known = history.at(-1);
  const counts = (id: number): boolean => !wasRemoved(id, history);
  const namesIt = (id: number): boolean =>
    claim.told.slice(-2).every((named) => told.get(id)?.some((each) => isSame(each, named)));
  const tellers = [...told.keys()].filter(counts);
  const backers = tellers.filter(namesIt);
  // The usual case, in which only the acceptor that made the change knows of it yet.
  if (hasQuorum && claimed.previous === known?.id) {
    const witnesses = claimed.id === evidence.voted ? backers : backers.filter((id) => hasMember(known, id));
    if (witnesses.length > tellers.length - backers.length) return true;
  }
  const others = new Set([...tellers, ...evidence.active].filter((id) => id !== acceptor && counts(id)));
  // A removed acceptor may have been added again. But it can also mislead a learner, so the two do not outvote a quorum.
  // A learner does break a tie between rival stories.
  const isAhead = backers.length > others.size - tellers.length && 2 * backers.length >= others.size;
  if (claimed.id === evidence.namedByLearner) return !hasQuorum || isAhead;
  // One is not enough, even if nobody else answers: a flood can bring that about. An empty disk must begin somewhere.
  return 2 * backers.length > others.size && (backers.length > 1 || known === undefined);
}

/** The id of the first configuration is no hash of its contents. Only its addresses may differ, because settings may. */
function isSame(a: Configuration, b: Configuration): boolean {
  const contents = ({ origin, quorum, members }: Configuration): string =>
    JSON.stringify([origin, quorum, members.map(({ acceptor, disk, isPinned }) => [acceptor, disk, isPinned])]);
  return a.id === b.id && a.number === b.number && (a.number > 1 || contents(a) === contents(b));
}

function hasMember({ members }: Configuration, id: number): boolean {
  return members.some(({ acceptor }) => acceptor === id);
}

/** Whether one of the configurations has this acceptor, and the newest does not. */
export function wasRemoved(id: number, history: History): boolean {
  const isIn = history.map((each) => hasMember(each, id));
  return isIn.includes(true) && isIn.at(-1) === false;
}

export function holdBothQuorums(
  configuration: Configuration,
  counts: (member: ConfigurationMember) => boolean,
): boolean {
  const positions = configuration.members.reduce((set, member, at) => (counts(member) ? set | (1 << at) : set), 0);
  return hasBothQuorums(quorumOf(configuration), positions);
}
