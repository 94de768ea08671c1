/**
 * Ballots: totally ordered by (round, proposer, incarnation, kind), fast before classic.
 *
 * The incarnation consists of 64 random bits, as 16 hex digits, generated at every start of a proposer. No two starts share a ballot, so
 * a proposer needs no disk. Round 0 has only one ballot, the shared fast ballot zero; classic rounds start at 1.
 */
export interface Ballot {
  readonly round: number;
  readonly proposer: number;
  readonly incarnation: string;
  readonly kind: BallotKind;
}

export const FAST = 0;
export const CLASSIC = 1;
export type BallotKind = typeof FAST | typeof CLASSIC;

/**
 * The ballot at which every log starts: fast, without an owner, below every other. A slot without a vote has no ballot, not ballot zero.
 */
export const BALLOT_ZERO: Ballot = { round: 0, proposer: 0, incarnation: '0000000000000000', kind: FAST };

/**
 * The pseudo-ballot of a value that an acceptor inherited from the previous configuration (R17). It ranks below every
 * real ballot, so phase 1 selects such a value only if no promise reports a vote in the slot (R8). No proposer owns
 * this ballot, and nothing is chosen at it.
 */
export const INHERITED: Ballot = { ...BALLOT_ZERO, round: -1, kind: CLASSIC };

export function isInherited(ballot: Ballot): boolean {
  return ballot.round < 0;
}

/** Negative if a is below b, zero if they are the same ballot, positive if a is above b. */
export function compareBallots(a: Ballot, b: Ballot): number {
  if (a === b) return 0;
  if (a.round !== b.round) return a.round - b.round;
  if (a.proposer !== b.proposer) return a.proposer - b.proposer;
  if (a.incarnation !== b.incarnation) return a.incarnation < b.incarnation ? -1 : 1;
  return a.kind - b.kind;
}

export function sameBallot(a: Ballot, b: Ballot): boolean {
  return compareBallots(a, b) === 0;
}

export function maxBallot(a: Ballot, b: Ballot): Ballot {
  return compareBallots(a, b) >= 0 ? a : b;
}

/** True for ballots at which any proposer may send its own value. A value then needs a fast quorum. */
export function isFast(ballot: Ballot): boolean {
  return ballot.kind === FAST;
}

/** One run of a proposer process. It owns all ballots with its id and incarnation. */
export interface Owner {
  readonly proposer: number;
  readonly incarnation: string;
}

/** Whether the ballot belongs to this run of a proposer, which is then the only one that may use it. */
export function ownedBy(ballot: Ballot, owner: Owner): boolean {
  return ballot.proposer === owner.proposer && ballot.incarnation === owner.incarnation;
}

/** The owner's ballot in a round. */
export function ballotIn(round: number, { proposer, incarnation }: Owner, kind: BallotKind): Ballot {
  return { round, proposer, incarnation, kind };
}

/** The ballot directly after a fast one: the classic ballot of the same round and owner. */
export function successor(fast: Ballot): Ballot {
  return { ...fast, kind: CLASSIC };
}

/**
 * Formats a ballot as `3.p1.9f86d081`: round, proposer id, and the first digits of the incarnation. A fast ballot gets
 * an extra `f`.
 */
export function formatBallot(ballot: Ballot): string {
  if (ballot.round <= 0) return isInherited(ballot) ? 'inherited' : '0';
  const fast = ballot.kind === FAST ? 'f' : '';
  return `${ballot.round}.p${ballot.proposer}.${ballot.incarnation.slice(0, 8)}${fast}`;
}
