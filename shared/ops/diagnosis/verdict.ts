/** Whether every log and store can be written now. The first obstacle on the way of a proposal is the verdict. */
import { isProbeLog, LIMITS } from '../../base/limits.ts';
import { NoAnswer } from '../../host/discovery/directory.ts';
import { groupOf, owns } from '../../membership/groups.ts';
import { Leading } from '../../wire/gen/synod/v1/proposer.ts';
import { isAnotherHeard, unknownAcceptors } from '../configured.ts';
import type { RoleName } from '../endpoints.ts';
import { answering, failsCheck, heardBy, isReady, isUnreachable, ofRole, whoOf } from '../member.ts';
import type { Member, Said, SaidBy } from '../member.ts';
import { storeRows } from '../store/rows.ts';
import type { Verdict } from './findings.ts';
import { refusedLogs, without } from './voters.ts';
import type { Proposer, Voters } from './voters.ts';

/** `canDecide` is null if the members that answer do not tell. */
type Judgment = readonly [canDecide: boolean | null, verdict: Verdict];

/** `notFound`: why the name of a role led to no member. */
export function judge(members: readonly Member[], voters: Voters, notFound: ReadonlyMap<RoleName, Error>): Judgment {
  const basis = basisOf(members, voters);
  if (basis !== undefined) return basis;
  const judgment = choosing(members, voters) ?? electing(members, voters) ?? serving(members, voters);
  const [canDecide, { code }] = judgment;
  const lacking = code === 'no-proposer' ? 'proposer' : code === 'no-learner' ? 'learner' : undefined;
  if (lacking !== undefined && isAnotherHeard(lacking, members)) return tooFewAsked(lacking);
  // Acceptors that nobody has asked or heard were counted as voters, so a "yes" may be wrong.
  if (canDecide !== false && unknownAcceptors(members).length > 0) return tooFewAsked('acceptor');
  return (canDecide === true ? lookedForInVain(members, notFound) : undefined) ?? judgment;
}

/** The answers must be there, and be of one cluster with one quorum system. */
function basisOf(members: readonly Member[], voters: Voters): Judgment | undefined {
  const pending = members.filter(({ isPending }) => isPending).map(whoOf);
  if (pending.length > 0) return [null, { code: 'pending', members: pending }];
  if (members.every(({ said }) => typeof said === 'string'))
    return [null, { code: members.some(({ deniesCaller }) => deniesCaller) ? 'no-access' : 'no-answer' }];
  const clusters = new Map<string, string[]>();
  for (const { place, said } of members) {
    const cluster = typeof said === 'string' ? '' : (said.status.header?.cluster ?? '');
    if (cluster !== '') clusters.getOrInsert(cluster, []).push(place.address);
  }
  if (clusters.size > 1) return [voters.hasWorkingSide && null, { code: 'clusters-differ', clusters: [...clusters] }];
  if (voters.settings.length > 1) return [voters.hasWorkingSide && null, { code: 'quorums-differ' }];
  return voters.quorum === undefined ? [null, { code: 'quorum-unknown' }] : undefined;
}

/** Phase 2: a proposer must reach a quorum that has room. */
function choosing(members: readonly Member[], voters: Voters): Judgment | undefined {
  const { up, full, proposers } = voters;
  const isCutOff = proposers.length > 0 && connected(voters).length === 0;
  const areAll = areAllProposersAsked(members);
  if (!voters.canChoose(up) || (isCutOff && areAll))
    return [false, { code: 'no-quorum', isPartition: voters.canChoose(up), ...voters.votes }];
  if (full.length > 0 && !voters.canChoose(areAll ? voters.voting : without(up, full)))
    return [false, { code: 'no-room', ...voters.votes }];
  if (noneIs('proposer', members, () => true)) return [false, { code: 'no-proposer' }];
  return isCutOff ? tooFewAsked('proposer') : undefined;
}

/** Phase 1: with a flexible quorum, a log that has a leader may go on while nobody can be elected. */
function electing(members: readonly Member[], voters: Voters): Judgment | undefined {
  const isReached = !areAllProposersAsked(members) || voters.proposers.some(({ reached }) => voters.canElect(reached));
  if (voters.canElect(voters.up) && isReached) return undefined;
  if (answering('proposer', members).every(({ said }) => said.status.led === 0)) return [false, { code: 'no-leaders' }];
  // No learner can hear a phase-1 quorum now, but one that runs still sends session tables.
  if (noneIs('learner', members, () => true)) return withoutLearner(voters);
  const outage = findPartialOutage(members, voters);
  return outage === undefined ? [true, { code: 'no-elections' }] : [false, outage];
}

/** Enough acceptors can vote. What is left to go wrong is with proposers, learners and single logs. */
function serving(members: readonly Member[], voters: Voters): Judgment {
  const areAll = areAllProposersAsked(members);
  // Heartbeats may get through while votes do not. A proposer finds that out with its probes.
  if (noneIs('proposer', members, (said) => !failsCheck(said, 'acceptors')))
    return areAll ? [false, { code: 'no-votes' }] : tooFewAsked('proposer');
  // A learner that is not ready, because its disk is full for example, still gives what it has.
  if (noneIs('learner', members, (said) => voters.canElect(heardBy(said, 'acceptor')))) return withoutLearner(voters);
  const isNoneReady = noneIs('proposer', members, isReady);
  const missing = missingValues(members);
  if (missing !== undefined) return [false, missing];
  // Each of the checks before may have been passed by another proposer.
  if (isNoneReady || (areAll && !connected(voters).some((each) => hasCurrentLearner(each, members))))
    return [null, { code: 'no-proposer-ready' }];
  const outage = findPartialOutage(members, voters);
  return outage === undefined ? [true, { code: 'ok' }] : [false, outage];
}

/** Finds logs or stores that cannot be written although the cluster can choose values. */
function findPartialOutage(members: readonly Member[], voters: Voters): Verdict | undefined {
  const stopped = stoppedLogs(members);
  if (stopped.length > 0) return { code: 'logs-stopped', logs: stopped };
  const refused = new Set(members.flatMap(({ said }) => refusedLogs(said)));
  const logs = [...refused].filter((log) => voters.lacksRoom(log)).sort();
  if (logs.length > 0) return { code: 'logs-refused', logs };
  return findStoreOutage(members, voters);
}

/** Every write to a store goes through a learner, so a store can fail while the acceptors have room for its log. */
function findStoreOutage(members: readonly Member[], voters: Voters): Verdict | undefined {
  const learners = answering('learner', members).map(({ said }) => said);
  const areAllKnown = learners.length > 0 && !mayAnotherLearnerRun(members);
  if (areAllKnown && learners.every((said) => failsCheck(said, 'disk') || said.status.lacksProposer))
    return { code: 'learners-blocked' };
  // A learner that is cut off from the acceptors keeps an alarm that has been ended since.
  const current = learners.filter((said) => voters.canChoose(heardBy(said, 'acceptor')));
  const full = current.flatMap(({ status }) => status.stores).filter(({ isFull }) => isFull);
  if (full.length > 0) return { code: 'stores-full', stores: [...new Set(full.map(({ name }) => name))].sort() };
  const answered = answering('learner', members).map(({ id }) => id);
  const unasked = learners.flatMap((said) => heardBy(said, 'learner')).filter((id) => !answered.includes(id));
  const unserved = storeRows(learners.map(({ status }) => status))
    .filter(({ isUnserved, learners: holders }) => isUnserved && !holders.some((id) => unasked.includes(id)))
    .map(({ name }) => name);
  return areAllKnown && unserved.length > 0 ? { code: 'stores-unserved', stores: unserved.sort() } : undefined;
}

/** The logs that no running learner serves or applies, and those that a proposer has stopped and no other one leads. */
function stoppedLogs(members: readonly Member[]): string[] {
  const learners = answering('learner', members).map(({ said }) => said);
  const unserved = mayAnotherLearnerRun(members)
    ? []
    : commonToHolders(learners, (said) => [...unservedBy(said), ...said.status.stalled]);
  const proposers = answering('proposer', members).map(({ said }) => said);
  const isLed = (log: string): boolean =>
    proposers.some(({ logs }) => logs.some((each) => each.log === log && each.leading === Leading.LEADING_LEADS));
  const unled = proposers.flatMap(({ status }) => status.stoppedLogs).filter((log) => !isLed(log));
  return [...new Set([...unserved, ...unled])].filter((log) => !isProbeLog(log)).sort();
}

/** Whether a learner that did not answer here may be running, because nobody asked it or another learner hears it. */
function mayAnotherLearnerRun(members: readonly Member[]): boolean {
  const heard = answering('learner', members).flatMap(({ said }) => heardBy(said, 'learner'));
  return ofRole('learner', members).some(
    ({ id, said, absent }) => typeof said === 'string' && (absent === 'not asked' || heard.includes(id)),
  );
}

/** A role that was looked for in vain, and that no other member tells of, must not pass for one that was not asked. */
function lookedForInVain(members: readonly Member[], notFound: ReadonlyMap<RoleName, Error>): Judgment | undefined {
  for (const role of ['proposer', 'learner'] as const) {
    const failure = notFound.get(role);
    if (failure === undefined || ofRole(role, members).length > 0) continue;
    const error = failure.message;
    if (failure.cause instanceof NoAnswer) return [null, { code: 'dns-unreachable', role, error }];
    if (role === 'proposer') return [false, { code: 'no-proposer', error }];
    return [null, { code: 'no-learner', led: 0, writable: 0, error }];
  }
  return undefined;
}

/** No store can be written without a learner. A leader takes values only if a learner has sent it the log's session table. */
function withoutLearner(voters: Voters): Judgment {
  let [led, writable] = [0, 0];
  for (const { said } of connected(voters)) {
    led += said.status.led;
    writable += said.status.ledWithTable ?? 0;
  }
  return [false, { code: 'no-learner', led, writable }];
}

/** The logs that no learner that answers can serve, because it lacks what acceptors have dropped. */
export function missingValues(members: readonly Member[]): Extract<Verdict, { code: 'values-missing' }> | undefined {
  const answers = answering('learner', members).map(({ said }) => said);
  const away = ofRole('learner', members).filter(({ said }) => typeof said === 'string');
  if (mayAnotherLearnerRun(members)) return undefined;
  const statuses = answers.map(({ status }) => status);
  const lost = new Set(away.length > 0 ? [] : statuses.flatMap((each) => each.lost));
  // A learner that has only stopped a log may have all of it, unless another one has found that it cannot give it.
  const logs = commonToHolders(answers, ({ status }) => [
    ...status.lost,
    ...status.lacking,
    ...status.stopped.map(({ log }) => log).filter((log) => lost.has(log)),
  ]).filter((log) => !isProbeLog(log));
  if (logs.length === 0) return undefined;
  const isCut = statuses.some((each) => Math.max(each.lost.length, each.lacking.length) >= LIMITS.statusLogsMax);
  return { code: 'values-missing', logs, isCut, holders: away.map(whoOf) };
}

/** Each list of a status is cut off by itself, so `lost` may name logs that `lacking` leaves out. */
export function unservedBy({ status }: SaidBy<'learner'>): string[] {
  return [...status.lost, ...status.lacking, ...status.stopped.map(({ log }) => log)];
}

/** The logs that each learner which holds them has in its list. The learners of other groups say nothing of a store. */
function commonToHolders(
  learners: readonly SaidBy<'learner'>[],
  listOf: (said: SaidBy<'learner'>) => readonly string[],
): string[] {
  const lists = learners.map((said) => [said.status, new Set(listOf(said))] as const);
  return [...new Set(lists.flatMap(([, logs]) => [...logs]))].filter((log) =>
    lists.every(([status, logs]) => logs.has(log) || !owns(status.members, groupOf(status), log)),
  );
}

/** What is in every list. */
export function common(lists: readonly (readonly string[])[]): string[] {
  const [first = [], ...rest] = lists.map((list) => new Set(list));
  return [...first].filter((each) => rest.every((set) => set.has(each)));
}

/** A learner that hears no acceptor may have no session table that is recent enough. */
function hasCurrentLearner({ said, lacksLearner }: Proposer, members: readonly Member[]): boolean {
  const heard = heardBy(said, 'learner');
  const deaf = answering('learner', members).filter((each) => heardBy(each.said, 'acceptor').length === 0);
  return heard.length === 0 ? !lacksLearner : heard.some((id) => !deaf.some((each) => each.id === id));
}

function connected(voters: Voters): Proposer[] {
  return voters.proposers.filter(({ reached }) => voters.canChoose(reached));
}

/** Whether the role was asked for, and each of its members is unreachable or fails the test. */
function noneIs(role: RoleName, members: readonly Member[], test: (said: Said) => boolean): boolean {
  const all = ofRole(role, members);
  return (
    all.length > 0 && all.every((each) => (typeof each.said === 'string' ? isUnreachable(each) : !test(each.said)))
  );
}

/** Whether a proposer answers, and no other one is known to run without having been asked. */
function areAllProposersAsked(members: readonly Member[]): boolean {
  return (
    answering('proposer', members).length > 0 &&
    ofRole('proposer', members).every(({ absent }) => absent !== 'not asked') &&
    !isAnotherHeard('proposer', members)
  );
}

function tooFewAsked(role: RoleName): Judgment {
  return [null, { code: 'too-few-asked', role }];
}
