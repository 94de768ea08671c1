/**
 * Decides whether every log and store can be written now. The verdict is the first obstacle that a proposal would meet.
 */
import { isProbeLog, LIMITS } from '#shared/base/limits.ts';
import { NoAnswer } from '#shared/host/discovery/directory.ts';
import { groupOf, owns } from '#shared/membership/groups.ts';
import { Leading } from '#shared/wire/gen/synod/v1/proposer.ts';
import { isAnotherHeard, unknownAcceptors } from '../configured.ts';
import type { RoleName } from '../endpoints.ts';
import { answering, failsCheck, heardBy, isReady, isUnreachable, ofRole, whoOf } from '../member.ts';
import type { Member, MemberResponse, ResponseOf } from '../member.ts';
import { storeRows } from '../store/rows.ts';
import type { Verdict } from './findings.ts';
import { refusedLogs, without } from './voters.ts';
import type { Proposer, Voters } from './voters.ts';

/** `canDecide` is null if the responses do not show whether values can be chosen. */
type Judgment = readonly [canDecide: boolean | null, verdict: Verdict];

/** Returns the verdict. `notFound` has the error for each role whose DNS name gave no member. */
export function judge(members: readonly Member[], voters: Voters, notFound: ReadonlyMap<RoleName, Error>): Judgment {
  const basis = checkPreconditions(members, voters);
  if (basis !== undefined) return basis;
  const judgment = checkPhase2(members, voters) ?? checkPhase1(members, voters) ?? checkServing(members, voters);
  const [canDecide, { code }] = judgment;
  const lacking = code === 'no-proposer' ? 'proposer' : code === 'no-learner' ? 'learner' : undefined;
  if (lacking !== undefined && isAnotherHeard(lacking, members)) return tooFewAsked(lacking);
  // Acceptors whose state is unknown were counted as voters, so a positive verdict could be wrong.
  if (canDecide !== false && unknownAcceptors(members).length > 0) return tooFewAsked('acceptor');
  return (canDecide === true ? checkDnsResults(members, notFound) : undefined) ?? judgment;
}

/** Checks the preconditions of a verdict: members have responded, and agree on the cluster id and the quorum system. */
function checkPreconditions(members: readonly Member[], voters: Voters): Judgment | undefined {
  const pending = members.filter(({ isPending }) => isPending).map(whoOf);
  if (pending.length > 0) return [null, { code: 'pending', members: pending }];
  if (members.every(({ response }) => typeof response === 'string'))
    return [null, { code: members.some(({ deniesCaller }) => deniesCaller) ? 'no-access' : 'no-answer' }];
  const clusters = new Map<string, string[]>();
  for (const { place, response } of members) {
    const cluster = typeof response === 'string' ? '' : (response.status.header?.cluster ?? '');
    if (cluster !== '') clusters.getOrInsert(cluster, []).push(place.address);
  }
  if (clusters.size > 1) return [voters.hasWorkingSide && null, { code: 'clusters-differ', clusters: [...clusters] }];
  if (voters.settings.length > 1) return [voters.hasWorkingSide && null, { code: 'quorums-differ' }];
  return voters.quorum === undefined ? [null, { code: 'quorum-unknown' }] : undefined;
}

/** Checks phase 2: some proposer must reach a quorum of acceptors that have room for new votes. */
function checkPhase2(members: readonly Member[], voters: Voters): Judgment | undefined {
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

/**
 * Checks phase 1. With flexible quorums, logs that have a leader may keep working while no new leader can be elected.
 */
function checkPhase1(members: readonly Member[], voters: Voters): Judgment | undefined {
  const isReached = !areAllProposersAsked(members) || voters.proposers.some(({ reached }) => voters.canElect(reached));
  if (voters.canElect(voters.up) && isReached) return undefined;
  if (answering('proposer', members).every(({ response }) => response.status.led === 0))
    return [false, { code: 'no-leaders' }];
  // Require only that a learner runs: none can reach a phase-1 quorum now, but it can still send session tables.
  if (noneIs('learner', members, () => true)) return withoutLearner(voters);
  const outage = findPartialOutage(members, voters);
  return outage === undefined ? [true, { code: 'no-elections' }] : [false, outage];
}

/** Checks proposers, learners and individual logs, given that enough acceptors can vote. */
function checkServing(members: readonly Member[], voters: Voters): Judgment {
  const areAll = areAllProposersAsked(members);
  // Heartbeats may get through while votes do not. A proposer detects that with its probe proposals.
  if (noneIs('proposer', members, (response) => !failsCheck(response, 'acceptors')))
    return areAll ? [false, { code: 'no-votes' }] : tooFewAsked('proposer');
  // Do not require readiness: a learner that is not ready, for example because its disk is full, still serves what it
  // has.
  if (noneIs('learner', members, (response) => voters.canElect(heardBy(response, 'acceptor'))))
    return withoutLearner(voters);
  const isNoneReady = noneIs('proposer', members, isReady);
  const missing = missingValues(members);
  if (missing !== undefined) return [false, missing];
  // Each earlier check may have been passed by a different proposer, so require one that reaches both a quorum and a
  // learner.
  if (isNoneReady || (areAll && !connected(voters).some((each) => hasCurrentLearner(each, members))))
    return [null, { code: 'no-proposer-ready' }];
  const outage = findPartialOutage(members, voters);
  return outage === undefined ? [true, { code: 'ok' }] : [false, outage];
}

/** Finds logs or stores that cannot be written although the cluster can choose values. */
function findPartialOutage(members: readonly Member[], voters: Voters): Verdict | undefined {
  const stopped = stoppedLogs(members);
  if (stopped.length > 0) return { code: 'logs-stopped', logs: stopped };
  const refused = new Set(members.flatMap(({ response }) => refusedLogs(response)));
  const logs = [...refused].filter((log) => voters.lacksRoom(log)).sort();
  if (logs.length > 0) return { code: 'logs-refused', logs };
  return findStoreOutage(members, voters);
}

/** Every write to a store goes through a learner, so a store can fail while the acceptors have room for its log. */
function findStoreOutage(members: readonly Member[], voters: Voters): Verdict | undefined {
  const learners = answering('learner', members).map(({ response }) => response);
  const areAllKnown = learners.length > 0 && !mayAnotherLearnerRun(members);
  if (areAllKnown && learners.every((response) => failsCheck(response, 'disk') || response.status.lacksProposer))
    return { code: 'learners-blocked' };
  // Ignore learners that are cut off from the acceptors, because they may still show an alarm that has been cleared.
  const current = learners.filter((response) => voters.canChoose(heardBy(response, 'acceptor')));
  const full = current.flatMap(({ status }) => status.stores).filter(({ isFull }) => isFull);
  if (full.length > 0) return { code: 'stores-full', stores: [...new Set(full.map(({ name }) => name))].sort() };
  const answered = answering('learner', members).map(({ id }) => id);
  const unasked = learners.flatMap((response) => heardBy(response, 'learner')).filter((id) => !answered.includes(id));
  const unserved = storeRows(learners.map(({ status }) => status))
    .filter(({ isUnserved, learners: holders }) => isUnserved && !holders.some((id) => unasked.includes(id)))
    .map(({ name }) => name);
  return areAllKnown && unserved.length > 0 ? { code: 'stores-unserved', stores: unserved.sort() } : undefined;
}

/**
 * Returns the logs that no running learner serves or applies, and those that a proposer has stopped and no other
 * proposer leads.
 */
function stoppedLogs(members: readonly Member[]): string[] {
  const learners = answering('learner', members).map(({ response }) => response);
  const unserved = mayAnotherLearnerRun(members)
    ? []
    : commonToHolders(learners, (response) => [...unservedBy(response), ...response.status.stalled]);
  const proposers = answering('proposer', members).map(({ response }) => response);
  const isLed = (log: string): boolean =>
    proposers.some(({ logs }) => logs.some((each) => each.log === log && each.leading === Leading.LEADING_LEADS));
  const unled = proposers.flatMap(({ status }) => status.stoppedLogs).filter((log) => !isLed(log));
  return [...new Set([...unserved, ...unled])].filter((log) => !isProbeLog(log)).sort();
}

/**
 * Whether a learner without a response may be running anyway, because it was not polled or another learner hears from
 * it.
 */
function mayAnotherLearnerRun(members: readonly Member[]): boolean {
  const heard = answering('learner', members).flatMap(({ response }) => heardBy(response, 'learner'));
  return ofRole('learner', members).some(
    ({ id, response, absent }) => typeof response === 'string' && (absent === 'not asked' || heard.includes(id)),
  );
}

/**
 * Reports a role whose DNS lookup found nothing and that no other member knows of. Otherwise it would look as if that
 * role had simply not been polled.
 */
function checkDnsResults(members: readonly Member[], notFound: ReadonlyMap<RoleName, Error>): Judgment | undefined {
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

/**
 * Builds the verdict for a cluster without a learner. No store can be written, and a leader accepts values only for
 * logs whose session table it already has.
 */
function withoutLearner(voters: Voters): Judgment {
  let [led, writable] = [0, 0];
  for (const { response } of connected(voters)) {
    led += response.status.led;
    writable += response.status.ledWithTable ?? 0;
  }
  return [false, { code: 'no-learner', led, writable }];
}

/** Finds the logs that no reachable learner can serve, because each lacks values that the acceptors have dropped. */
export function missingValues(members: readonly Member[]): Extract<Verdict, { code: 'values-missing' }> | undefined {
  const answers = answering('learner', members).map(({ response }) => response);
  const away = ofRole('learner', members).filter(({ response }) => typeof response === 'string');
  if (mayAnotherLearnerRun(members)) return undefined;
  const statuses = answers.map(({ status }) => status);
  const lost = new Set(away.length > 0 ? [] : statuses.flatMap((each) => each.lost));
  // A learner that has merely stopped a log may still have all its values. Count that log only if another learner
  // reports it as lost.
  const logs = commonToHolders(answers, ({ status }) => [
    ...status.lost,
    ...status.lacking,
    ...status.stopped.map(({ log }) => log).filter((log) => lost.has(log)),
  ]).filter((log) => !isProbeLog(log));
  if (logs.length === 0) return undefined;
  const isCut = statuses.some((each) => Math.max(each.lost.length, each.lacking.length) >= LIMITS.statusLogsMax);
  return { code: 'values-missing', logs, isCut, holders: away.map(whoOf) };
}

/**
 * Returns the logs that a learner does not serve. Each list in its status is truncated separately, so `lost` may name
 * logs that `lacking` omits.
 */
export function unservedBy({ status }: ResponseOf<'learner'>): string[] {
  return [...status.lost, ...status.lacking, ...status.stopped.map(({ log }) => log)];
}

/**
 * Returns the logs that `listOf` gives for every learner responsible for them. Learners of other groups do not hold a
 * store, so they are ignored for it.
 */
function commonToHolders(
  learners: readonly ResponseOf<'learner'>[],
  listOf: (response: ResponseOf<'learner'>) => readonly string[],
): string[] {
  const lists = learners.map((response) => [response.status, new Set(listOf(response))] as const);
  return [...new Set(lists.flatMap(([, logs]) => [...logs]))].filter((log) =>
    lists.every(([status, logs]) => logs.has(log) || !owns(status.members, groupOf(status), log)),
  );
}

/** Returns the items that are in every list. */
export function common(lists: readonly (readonly string[])[]): string[] {
  const [first = [], ...rest] = lists.map((list) => new Set(list));
  return [...first].filter((each) => rest.every((set) => set.has(each)));
}

/**
 * Whether the proposer hears from a learner that is in contact with an acceptor. A learner that is not may have only an
 * outdated session table.
 */
function hasCurrentLearner({ response, lacksLearner }: Proposer, members: readonly Member[]): boolean {
  const heard = heardBy(response, 'learner');
  const deaf = answering('learner', members).filter((each) => heardBy(each.response, 'acceptor').length === 0);
  return heard.length === 0 ? !lacksLearner : heard.some((id) => !deaf.some((each) => each.id === id));
}

function connected(voters: Voters): Proposer[] {
  return voters.proposers.filter(({ reached }) => voters.canChoose(reached));
}

/** Whether the role has polled members, and each of them is unreachable or fails the test. */
function noneIs(role: RoleName, members: readonly Member[], test: (response: MemberResponse) => boolean): boolean {
  const all = ofRole(role, members);
  return (
    all.length > 0 &&
    all.every((each) => (typeof each.response === 'string' ? isUnreachable(each) : !test(each.response)))
  );
}

/** Whether at least one proposer responded, and no proposer is known to run without having been polled. */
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
