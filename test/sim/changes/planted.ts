/**
 * Injected bugs in reconfiguration (R17). Most carry the number of a scenario in
 * test/unit/acceptor/reconfiguration/histories.test.ts. Scenarios 10 and 16 have no line to edit: the successor is not
 * a slot of a log, so nothing can take its place (10), and learners' data is not inherited (16). Scenario 8 is covered
 * by the model checker's bug "different inherited values count as a broken rule".
 */
import type { PlantedFault } from '../planted.ts';

export const PLANTED_IN_CHANGES: readonly PlantedFault[] = [
  {
    name: 'acceptors trim what two learners hold, however many losses they survive',
    find: 'return Math.max(2, losses + 1);',
    replace: 'return 2;',
  },
  {
    name: 'acceptors trim what only one zone holds',
    find: '[counted[rule.count - 1], ...byZone]',
    replace: '[counted[rule.count - 1]]',
  },
  {
    name: 'a learner drops a store before its new group holds it',
    find: '(reports.get(learner) ?? -1) >= applied',
    replace: '(reports.get(learner) ?? -1) >= Math.min(0, applied)',
  },
  {
    name: 'an acceptor votes on the next change whatever list of members it has',
    find: 'known !== decree.memberList || known < (present.memberList ?? 0)',
    replace: 'false as boolean',
    also: { find: 'successor !== undefined && !follows(successor, present, known)', replace: 'false as boolean' },
  },
  {
    name: 'change 1: a member that is not complete hands over what it has closed',
    find: 'each <= stored && this.#journals.isComplete(each)',
    replace: 'each <= stored && (each < number || this.#journals.isComplete(each))',
  },
  {
    name: 'change 2: an acceptor hands over, and goes on answering',
    find: 'epoch !== undefined && number > 1 && stored >= number',
    replace: 'epoch !== undefined && number > 1',
  },
  {
    name: 'change 3: a phase-1 quorum of closed acceptors is enough to inherit',
    find: 'hasBothQuorums(this.#quorum, setOf(positions))',
    replace: 'this.#quorum.isPhase1(setOf(positions))',
  },
  {
    name: 'change 4: a read is answered before the log is inherited',
    find: 'return event.message.id === PROBE.id ? undefined : event.message.log;',
    replace: 'return undefined;',
  },
  {
    name: 'change 5: an inherited value without a vote is not passed on',
    find: 'phase1.onPromised(position, page);',
    replace: 'phase1.onPromised(position, { ...page, votes: page.votes.filter(({ ballot }) => ballot.round >= 0) });',
  },
  {
    name: 'change 6: a leader goes on with its Accepts in the next configuration',
    find: '[this.#proposers, this.#decrees, this.#fast, this.#gapFill, this.#probe]',
    replace: '[this.#decrees, this.#fast, this.#gapFill, this.#probe]',
  },
  {
    name: 'change 7: an inherited value is told to learners as a vote',
    find: 'page.ranges.filter((each) => !isInherited(each.value.ballot))',
    replace: 'page.ranges',
  },
  {
    name: 'change 9: old votes are judged by the new quorum system',
    find: 'undefined : quorumOf(previous);',
    replace: 'undefined : quorumOf(own);',
  },
  {
    name: 'change 11: a vote for the successor of another configuration',
    find: 'present?.id !== decree.configuration',
    replace: 'present === undefined',
    also: { find: 'successor !== undefined && !follows(successor, present, known)', replace: 'false as boolean' },
  },
  {
    name: 'change 12: a successor is proposed although its members do not answer',
    find: 'if (isThere && hasBothQuorums(quorum, setOf(answers))) return;',
    replace: 'return;',
  },
  {
    name: 'change 13: learners remember the starts of an acceptor from one configuration to the next',
    find: '    this.#acceptors.clear();\n',
    replace: '',
  },
  {
    name: 'change 14: a start takes the acceptors from its settings',
    find: 'const endpoints = own?.members ?? this.listed;',
    replace: "const endpoints = own === undefined || this.#life === 'opening' ? this.listed : own.members;",
  },
  {
    name: 'change: a member that is not complete votes on a successor',
    find: 'if (!own.canVote)',
    replace: 'if (own.refusal !== undefined)',
  },
  {
    name: 'change: phase 1 on the successor ignores the votes that it finds',
    find: 'highestVote(await this.#ask(basis, ballot)) ?? wanted',
    replace: '(await this.#ask(basis, ballot), wanted)',
  },
];
