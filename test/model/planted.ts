/**
 * Injected bugs that the model checker must find. Each is an edit of the production source and names a world that
 * exposes it.
 */
import type { Fault } from '../sim/sources.ts';

export interface ModelFault extends Fault {
  readonly world: string;
}

export const PLANTED_IN_MODEL: readonly ModelFault[] = [
  {
    name: 'a promise is not durable',
    world: 'acceptor-crash',
    find: "this.#out.persist({ kind: 'promise', log: log.name, ballot, lead });",
    replace: '',
  },
  {
    name: 'a vote is not durable',
    world: 'acceptor-crash',
    find: 'export function encodeRecord(record: AcceptorRecord): Buffer {',
    replace:
      "export function encodeRecord(record: AcceptorRecord): Buffer {\n  if (record.kind === 'vote') record = { kind: 'floor', log: record.log, floor: 0 };",
  },
  {
    name: 'messages leave before the sync',
    world: 'acceptor-crash',
    find: 'held !== undefined && held.position <= synced;',
    replace: 'held !== undefined;',
  },
  {
    name: 'a vote below the promise',
    world: 'basic',
    find: "if (compareBallots(ballot, log.promised) < 0) return refuse('ballot');",
    replace: '',
  },
  {
    name: 'a vote below the vote of the slot',
    world: 'basic',
    find: "if (order < 0) return refuse('ballot');",
    replace: '',
  },
  {
    name: 'promising by set membership instead of order: any ballot not seen before is promised',
    world: 'basic',
    find: 'if (compareBallots(ballot, log.promised) < 0 || compareBallots(ballot, log.voted) < 0)',
    replace: 'if (false as boolean)',
  },
  {
    name: 'counters without proposer id: ballots are compared by round alone',
    world: 'basic',
    find: 'if (a.round !== b.round) return a.round - b.round;',
    replace: 'return a.round - b.round;',
  },
  {
    name: 'a ballot without its incarnation',
    world: 'proposer-crash',
    find: "this.#incarnation = (action.higher ? 'c' : '4').repeat(16);",
    replace: '',
  },
  {
    name: 'a phase-2 quorum one too small',
    world: 'basic',
    find: 'isPhase2: (members) => phase2[members] === 1,',
    replace: 'isPhase2: (members) => ids.some((_, i) => phase2[members | (1 << i)] === 1),',
  },
  {
    name: 'a phase-1 quorum one too small',
    world: 'basic',
    find: 'isPhase1: (members) => phase1[members] === 1,',
    replace: 'isPhase1: (members) => ids.some((_, i) => phase1[members | (1 << i)] === 1),',
  },
  {
    name: 'sizes of quorums that miss each other, and nobody looks: any two of four promise, any two choose',
    world: 'flexible',
    find: 'phase1: heavy(weightOf, q1),\n    phase2: heavy(weightOf, q2),\n    fast',
    replace: 'phase1: heavy(weightOf, q1 - 1),\n    phase2: heavy(weightOf, q2),\n    fast',
    also: { find: '  refuseMisses(ids, family, tables);\n', replace: '' },
  },
  {
    name: 'the value choice ignores the votes of phase 1',
    world: 'basic',
    find: 'for (const { first, vote } of report.votes) merge(found, acceptor, first, vote, from, to);',
    replace: '',
  },
  {
    name: 'the value choice takes the lowest ballot',
    world: 'basic-duel-3',
    find: 'if (order !== 0) return order > 0 ? mine : old;',
    replace: 'if (order !== 0) return order < 0 ? mine : old;',
  },
  {
    name: 'a Basic round counts accepted messages without the acceptor’s id',
    world: 'basic',
    find: 'flight.voters |= 1 << acceptor;',
    replace: 'flight.voters = (flight.voters << 1) | 1;',
  },
  {
    name: 'a Basic round counts accepted messages without their ballot',
    world: 'basic-duel',
    find: 'if (attempt.ballot === undefined || !sameBallot(attempt.ballot, message.ballot)) return false;',
    replace: 'if (attempt.ballot === undefined) return false;',
  },
  {
    name: 'a learner counts votes without their ballot',
    world: 'basic',
    find: 'const mine = tallies.find((t) => sameBallot(t.ballot, votes.ballot) && t.identity === identity);',
    replace: 'const mine = tallies[0];',
  },
  {
    name: 'a new leader begins at the watermark and does not propose again what phase 1 found above it',
    world: 'multi',
    find: 'const next = Math.max(phase1.highest + 1, start);',
    replace: 'const next = start;',
  },
  {
    name: 'a leader counts accepted messages without the acceptor’s id',
    world: 'multi',
    find: 'flight.voters |= 1 << acceptor;',
    replace: 'flight.voters = (flight.voters << 1) | 1;',
  },
  {
    name: 'a start forgets that it voted: the votes are not taken back from the journal',
    world: 'acceptor-crash',
    find: 'this.addVote(log, record, position);\n        return',
    replace: 'return',
  },
  {
    name: 'a fast quorum one too small',
    world: 'fast',
    find: 'isFast: (members) => fast[members] === 1,',
    replace: 'isFast: (members) => ids.some((_, i) => fast[members | (1 << i)] === 1),',
  },
  {
    name: 'a recovery ignores fast votes',
    world: 'fast',
    find: 'for (const { first, vote } of report.votes) merge(',
    replace: 'for (const { first, vote } of report.votes) if (!isFast(vote.ballot)) merge(',
  },
  {
    name: 'a recovery takes any fast vote, not the one that may be chosen',
    world: 'fast',
    find: 'return (possible[0] ?? [...values].sort(byVotes)[0])?.batch;',
    replace: 'return [...values].sort((a, b) => byVotes(b, a))[0]?.batch;',
  },
  {
    name: 'a proposer counts a classic quorum of fast votes',
    world: 'fast-3',
    find: 'if (this.#quorum.isFast(voters)) return [identity, value];',
    replace: 'if (this.#quorum.isPhase2(voters)) return [identity, value];',
  },
  {
    name: 'a command that is chosen twice is executed twice',
    world: 'counters',
    find: "undefined, request).kind !== 'new')",
    replace: "undefined, request).kind === 'refused')",
  },
  {
    name: 'a closed acceptor still votes',
    world: 'change-log',
    find: "return kind === 'hand-over' ||",
    replace: "return kind === 'proposer' || kind === 'hand-over' ||",
  },
  {
    name: 'a closed acceptor answers reads',
    world: 'change-log',
    find: "return kind === 'hand-over' ||",
    replace: "return kind === 'question' || kind === 'hand-over' ||",
  },
  {
    name: 'an heir believes the first closed acceptor alone',
    world: 'change',
    find: 'phase1.onPromised(position, page);',
    replace: 'phase1.onPromised(position, [...pages.values()][0] ?? page);',
  },
  {
    name: 'an heir stops at the least of the highest slots',
    world: 'change-log',
    find: "greatest('highest') + 1);",
    replace: '...pages.map((page) => page.highest + 1));',
  },
  {
    name: 'an heir takes any fast vote, not the one that may be chosen',
    world: 'change-fast',
    find: 'return (possible[0] ?? [...values].sort(byVotes)[0])?.batch;',
    replace:
      'return (this.ballot.round === Infinity ? values[0] : (possible[0] ?? [...values].sort(byVotes)[0]))?.batch;',
  },
  {
    name: 'a copy from a complete member leaves out what that one inherited',
    world: 'change-log',
    find: 'page.votes.map(({ first, batch })',
    replace: 'page.votes.filter(({ ballot }) => ballot.round >= 0).map(({ first, batch })',
  },
  {
    name: 'an inherited log stays open at ballot zero',
    world: 'change-fast',
    find: 'ballot: FIRST_PROMISE, lead',
    replace: 'ballot: BALLOT_ZERO, lead',
  },
  {
    name: 'an inherited value is told to learners as a vote',
    world: 'change-log',
    find: '.filter((each) => !isInherited(each.value.ballot))',
    replace: '',
  },
  {
    name: 'phase 1 ignores inherited values',
    world: 'change',
    find: 'for (const { first, vote } of report.votes) merge(',
    replace:
      'for (const { first, vote } of report.votes) if (!isInherited(vote.ballot) || this.ballot.round === Infinity) merge(',
  },
  {
    name: 'an inherited value ranks above votes',
    world: 'change',
    find: 'const order = compareBallots(vote.ballot, old.ballot);',
    replace:
      'const order = compareBallots(vote.ballot, old.ballot) * (isInherited(vote.ballot) || isInherited(old.ballot) ? -1 : 1);',
  },
  {
    name: 'different inherited values count as a broken rule',
    world: 'change',
    find: ' || isInherited(old.ballot),',
    replace: ',',
  },
  {
    name: 'a proposer goes on leading in the next configuration',
    world: 'change-log',
    find: 'for (const part of [this.#proposers, this.#decrees,',
    replace: 'for (const part of [this.#decrees,',
  },
  {
    name: 'a learner keeps its tallies in the next configuration',
    world: 'change-log',
    find: '      log.tallies.clear();\n      log.bytes = 0;',
    replace: '      log.bytes = 0;',
  },
];
