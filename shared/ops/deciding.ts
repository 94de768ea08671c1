/** Whether the cluster can choose values now, by the quorum system in force: what an operator asks first. */
import { STORES_LOG } from '../machine/machines.ts';
import { SynodError } from '../base/errors.ts';
import { hasBothQuorums, idsOf } from '../membership/configuration.ts';
import { isRefusal } from '../membership/refusals.ts';
import { quorumSystem } from '../paxos/quorum/setting.ts';
import type { QuorumSystem } from '../paxos/quorum/quorum.ts';
import { NoAnswer } from '../host/discovery/directory.ts';
import { awayOf, countText, isReady } from './away.ts';
import { missingValues, unservedBy } from './missing-values.ts';
import { isAnotherHeard, unknownAcceptors } from './configured.ts';
import { names } from './configuration/words.ts';
import type { RoleName } from './endpoints.ts';
import { areLearnersApart, lacksHolders } from './hearing.ts';
import { clustersOf, sameIds } from './identities.ts';
import { laterOf, waitingSpares } from './later.ts';
import type { Member, Said } from './member.ts';
import {
  acceptorLinks,
  areProposersApart,
  failsCheck,
  heardBy,
  maskOf,
  reachedByProposers,
  withoutPhase1,
} from './paths.ts';
import type { Reach } from './paths.ts';
import { showName } from './text.ts';

export interface Deciding {
  /** Null: the members that answer do not tell. */
  readonly canDecide: boolean | null;
  readonly code: DecidingCode;
  /** What follows the code in the summary. */
  readonly reason: string;
  /** One line for a person. */
  readonly summary: string;
}

export type DecidingCode =
  | 'OK'
  | 'UNKNOWN'
  | 'NO QUORUM'
  | 'NO ROOM'
  | 'NO PROPOSER'
  | 'NO LEARNER'
  | 'NO ELECTIONS'
  | 'NOT READY'
  | 'VALUES MISSING'
  | 'LOGS REFUSED'
  | 'QUORUMS DIFFER'
  | 'CLUSTERS DIFFER'
  | 'SAME ID';

const ALL_WELL = 'values can be chosen';

/** `notFound`: why the name of a role led to no member. */
export function decidingOf(members: readonly Member[], notFound: ReadonlyMap<RoleName, Error> = new Map()): Deciding {
  const clusters = clustersOf(members);
  if (clusters.length > 1)
    return answer(
      mayDecide(members),
      'CLUSTERS DIFFER',
      `${clusters.join('; ')}. Check the endpoints, and --cluster of these members`,
    );
  const verdict = withUnserved(withStoppedList(withRefusals(verdictOf(members), members), members), members);
  const found =
    (verdict.canDecide === true ? withoutRole(members, notFound) : undefined) ??
    [withUnasked, withFewHolders, withApart, withCutOff, withFull].reduce((sum, add) => add(sum, members), verdict);
  const twice = sameIds(members).join(', ');
  if (twice === '') return found;
  return answer(found.canDecide, 'SAME ID', `${twice}; stop the second, or give it its own --id. ${found.summary}`);
}

/** The cluster goes on while acceptors refuse single logs, but not all is well. */
function withRefusals(verdict: Deciding, members: readonly Member[]): Deciding {
  const logs = [...new Set(members.flatMap(({ said }) => refusedLogs(said)))].sort();
  if (verdict.code !== 'OK' || logs.length === 0) return verdict;
  const voters = votersOf(members);
  const stuck = logs.filter((log) => lacksRoom(log, members, voters));
  if (stuck.length > 0)
    return answer(
      true,
      'LOGS REFUSED',
      `${logsText(stuck)} ${stuck.length === 1 ? 'has used its part' : 'have used their parts'} of too many journals. Only other logs take new values, until enough learners hold the old ones (trim.holders)`,
    );
  const refusing = members.flatMap(({ id, said }) => (refusedLogs(said).length > 0 ? id : []));
  const refusal = `${names(refusing)} ${refusing.length === 1 ? 'refuses' : 'refuse'} new values for ${logsText(logs)}`;
  return although(verdict, refusal);
}

/** A learner that starts without a sound list of stores serves only the default one, however sound the logs of the others are. */
function withStoppedList(verdict: Deciding, members: readonly Member[]): Deciding {
  const ids = members.flatMap(({ id, said }) =>
    typeof said !== 'string' &&
    said.role === 'learner' &&
    [...said.status.lost, ...said.status.stopped.map(({ log }) => log)].includes(STORES_LOG)
      ? id
      : [],
  );
  if (ids.length === 0) return verdict;
  const text = `the list of stores is stopped or lost at learner ${ids.join(' and ')}, so created stores may not be served there (see docs/runbooks/log-stopped.md)`;
  return verdict.code === 'OK'
    ? although(verdict, text)
    : answer(verdict.canDecide, verdict.code, `${verdict.reason}. Also, ${text}`);
}

/** Operators take a plain OK as leave to replace a learner's disk, so it needs every log at every learner. */
function withUnserved(verdict: Deciding, members: readonly Member[]): Deciding {
  if (verdict.code !== 'OK' || isLearnerSilent(members)) return verdict;
  const learners = members.flatMap(({ id, said }) =>
    typeof said !== 'string' && said.role === 'learner' ? [{ id, logs: unservedBy(said) }] : [],
  );
  const flawed = learners.filter(({ logs }) => logs.size > 0);
  if (flawed.length === 0) return verdict;
  // To name one learner would say that the others have the log.
  const nowhere = [...(flawed[0]?.logs ?? [])].filter((log) => learners.every(({ logs }) => logs.has(log)));
  const flaws = nowhere.length === 0 ? [] : [`no learner serves ${logsText(nowhere)}`];
  for (const { id, logs } of flawed) {
    const own = [...logs].filter((log) => !learners.every((other) => other.logs.has(log)));
    if (own.length > 0) flaws.push(`learner ${id} does not serve ${logsText(own)}`);
  }
  return although(verdict, flaws.join(', and '));
}

/** The line already names a silent learner. That one may have the logs that the others lack. */
function isLearnerSilent(members: readonly Member[]): boolean {
  return members.some(
    ({ place, said, absent }) => place.role === 'learner' && typeof said === 'string' && absent !== 'not asked',
  );
}

/** The flaws of an OK that are no single member's. */
export const CAVEATS = {
  holders: 'acceptors count fewer learners than trim.holders, so they drop no new votes and no log can be ended',
  apart:
    'too few learners can call one another to compare their logs, so journals can fill (check --learners and firewalls)',
  learner: 'not all learners were asked',
  proposer: 'no proposer was asked, so this holds only if one runs',
  acceptor: 'no acceptor was asked, so this holds only if they have room',
} as const;

/** Nothing is known of a role that was not asked, nor of the logs of a learner that was not. */
function withUnasked(verdict: Deciding, members: readonly Member[]): Deciding {
  if (verdict.code !== 'OK') return verdict;
  const of = (role: RoleName): Member[] => members.filter(({ place }) => place.role === role);
  if (of('proposer').length === 0) return although(verdict, CAVEATS.proposer);
  if (of('acceptor').length === 0) return although(verdict, CAVEATS.acceptor);
  const isWhole = of('learner').length > 0 && of('learner').every(({ absent }) => absent !== 'not asked');
  return isWhole ? verdict : although(verdict, CAVEATS.learner);
}

/** No other check notices a learner that DNS no longer lists. One that an acceptor does not list does not count either. */
function withFewHolders(verdict: Deciding, members: readonly Member[]): Deciding {
  if (verdict.code !== 'OK' || isLearnerSilent(members)) return verdict;
  const { ids, quorum } = votersOf(members);
  const lacking = members.filter((each) => takesPart(each) && lacksHolders(each)).map(({ id }) => id);
  const rest = ids.filter((id) => !lacking.includes(id));
  return quorum?.isPhase2(maskOf(ids, rest)) === false ? although(verdict, CAVEATS.holders) : verdict;
}

/** Learners hold a slot for the acceptors only once they have compared it. If they cannot, nothing else shows why journals fill. */
function withApart(verdict: Deciding, members: readonly Member[]): Deciding {
  if (!areLearnersApart(members)) return verdict;
  if (verdict.code === 'LOGS REFUSED') return answer(true, verdict.code, `${verdict.reason}. Also, ${CAVEATS.apart}`);
  return verdict.code === 'OK' ? although(verdict, CAVEATS.apart) : verdict;
}

/** Such a learner is ready, and proposers may still reach it. */
function withCutOff(verdict: Deciding, members: readonly Member[]): Deciding {
  const ids = members.flatMap(({ id, said }) =>
    typeof said !== 'string' && said.role === 'learner' && said.status.lacksProposer ? id : [],
  );
  if (verdict.code !== 'OK' || ids.length === 0) return verdict;
  return although(
    verdict,
    `${names(ids, 'learner')} can call no proposer, so writes to stores and state machines fail there`,
  );
}

/** Such an acceptor answers, but votes for nothing new. It comes last: the other flaws are often its cause. */
function withFull(verdict: Deciding, members: readonly Member[]): Deciding {
  const { members: listed, acceptors } = inForce(members);
  const full = countText(listed.filter(isFull).length, acceptors.size, 'acceptor', 'full');
  return verdict.code !== 'OK' || full === '' ? verdict : although(verdict, full);
}

function although({ reason }: Deciding, flaw: string): Deciding {
  return answer(true, 'OK', `${reason}${reason === ALL_WELL ? ', although' : ' and'} ${flaw}`);
}

/** The logs for which an acceptor takes no new values, though its journal has room. */
export function refusedLogs(said: Said | string): readonly string[] {
  if (typeof said === 'string' || said.role !== 'acceptor' || said.status.journal?.hasRoom !== true) return [];
  return said.status.journal.refusedLogs;
}

/** Whether acceptors refuse a log, and the rest of those that can vote are no quorum. */
export function lacksRoom(
  log: string,
  members: readonly Member[],
  { ids, voting, quorum }: Pick<Voters, 'ids' | 'voting' | 'quorum'>,
): boolean {
  const refusing = members.flatMap(({ id, said }) => (refusedLogs(said).includes(log) ? id : []));
  const willing = voting.filter((id) => !refusing.includes(id));
  return refusing.length > 0 && quorum?.isPhase2(maskOf(ids, willing)) === false;
}

/** `log orders`, or `log orders and 2 more` */
function logsText([first = '', ...more]: readonly string[]): string {
  return `log ${showName(first)}${more.length === 0 ? '' : ` and ${more.length} more`}`;
}

/** A role that was looked for in vain, and that no other member tells of, must not pass for one that was not asked. */
function withoutRole(members: readonly Member[], notFound: ReadonlyMap<RoleName, Error>): Deciding | undefined {
  const why = (role: RoleName): Error | undefined =>
    members.some(({ place }) => place.role === role) ? undefined : notFound.get(role);
  const [proposers, learners] = [why('proposer'), why('learner')];
  if (proposers !== undefined && !(proposers.cause instanceof NoAnswer))
    return answer(false, 'NO PROPOSER', proposers.message);
  if (learners !== undefined && !(learners.cause instanceof NoAnswer))
    return answer(null, 'NO LEARNER', learners.message);
  const unanswered = proposers ?? learners;
  return unanswered === undefined ? undefined : answer(null, 'UNKNOWN', unanswered.message);
}

function verdictOf(all: readonly Member[]): Deciding {
  if (all.every((member) => typeof member.said === 'string')) {
    const isDenied = all.some(({ deniesCaller }) => deniesCaller === true);
    return answer(null, 'UNKNOWN', isDenied ? 'the members that answer refuse this caller' : 'no member answers');
  }
  const { members, said, settings, acceptors, quorum } = inForce(all);
  if (settings.size > 1)
    return answer(
      mayDecide(all),
      'QUORUMS DIFFER',
      'members with different quorum systems refuse one another; see below',
    );
  if (quorum === undefined)
    return answer(null, 'UNKNOWN', 'the members that answer do not tell whether there is a quorum');
  const verdict = judge(quorum, acceptors, members, said);
  const role = verdict.code === 'NO PROPOSER' ? 'proposer' : verdict.code === 'NO LEARNER' ? 'learner' : undefined;
  if (role !== undefined && isAnotherHeard(role, members))
    return answer(null, 'UNKNOWN', `no ${role} that was asked does its work, but another one runs`);
  // `judge` counts acceptors that nobody has asked or heard as voters, so its "yes" may be wrong.
  if (verdict.canDecide === false || unknownAcceptors(members).length === 0) return verdict;
  return answer(null, 'UNKNOWN', 'not all acceptors were asked, and no proposer or learner tells of them');
}

/** Where members differ: false if none of them agrees with both a quorum of acceptors and a proposer, otherwise not known. */
function mayDecide(all: readonly Member[]): false | null {
  const { members, said, settings, acceptors } = inForce(all);
  const ids = [...acceptors.keys()];
  const setting = (each: Said): string => (settings.size > 1 ? settingOf(each) : ([...settings][0] ?? ''));
  const sideOf = (each: Said): string => `${setting(each)} ${each.status.header?.cluster ?? ''}`;
  const mayWith = (one: Said): boolean => {
    const side = members.filter((each) =>
      typeof each.said === 'string' ? each.absent === 'not asked' : sideOf(each.said) === sideOf(one),
    );
    const has = (role: RoleName, among: readonly Member[]): boolean => among.some(({ place }) => place.role === role);
    const up = side.flatMap((each) => (each.place.role === 'acceptor' && takesPart(each) ? each.id : []));
    const hasQuorum = !has('acceptor', members) || systemOf(setting(one), ids)?.isPhase2(maskOf(ids, up)) !== false;
    return hasQuorum && (has('proposer', side) || !has('proposer', members));
  };
  return said.some(mayWith) ? null : false;
}

/** The acceptors and the quorum system, as the members tell them. */
function inForce(all: readonly Member[]) {
  const members = all.filter(({ spare }) => spare !== 'unlisted');
  const said = members.flatMap((member) => (typeof member.said === 'string' ? [] : [member.said]));
  // R17: members that have not heard of a change yet follow it by themselves.
  const later = laterOf(all);
  const settings = new Set(
    later === undefined ? said.map(settingOf).filter((setting) => setting !== '') : [later.quorum],
  );
  const heard = acceptorsOf(members, said);
  const acceptors = later === undefined ? heard : new Map(idsOf(later).map((id) => [id, heard.get(id) ?? false]));
  const [setting = ''] = settings;
  const quorum = settings.size > 1 ? undefined : systemOf(setting, [...acceptors.keys()]);
  return { members, said, settings, acceptors, quorum };
}

/** Whether the acceptors that take part are enough to change the configuration. That needs no proposer. */
export function canChange(members: readonly Member[]): boolean {
  const { acceptors, quorum } = inForce(members);
  const ids = [...acceptors.keys()];
  const up = maskOf(
    ids,
    ids.filter((id) => acceptors.get(id) === true),
  );
  return quorum !== undefined && hasBothQuorums(quorum, up);
}

export interface Voters {
  /** Of all acceptors. */
  readonly ids: readonly number[];
  /** Those that take part, have room, and talk with the proposer that reaches most, if any proposer answers. */
  readonly voting: readonly number[];
  /** Undefined: the members do not tell, or differ. */
  readonly quorum: QuorumSystem | undefined;
  /** They are enough to choose a value. */
  readonly isEnough: boolean;
  /** The same for each proposer that answers. */
  readonly proposers: readonly {
    readonly id: number;
    readonly voting: readonly number[];
    readonly isEnough: boolean;
    /** It hears no learner, so it cannot begin to lead a log. */
    readonly lacksLearner: boolean;
  }[];
}

/** Which acceptors can vote now. */
export function votersOf(all: readonly Member[]): Voters {
  const { members, acceptors, quorum } = inForce(all);
  const ids = [...acceptors.keys()];
  const full = members.filter(isFull).map(({ id }) => id);
  const unable = [...full, ...unknownAcceptors(members)];
  const able = ids.filter((id) => acceptors.get(id) === true && !unable.includes(id));
  const isEnough = (some: readonly number[]): boolean => quorum?.isPhase2(maskOf(ids, some)) ?? false;
  const proposers = reachedByProposers(members).map(({ id, reached, lacksLearner }) => {
    const own = able.filter((each) => reached.includes(each));
    return { id, voting: own, isEnough: isEnough(own), lacksLearner };
  });
  const [voting = able] = proposers
    .map((each) => each.voting)
    .sort((a, b) => Number(isEnough(b)) - Number(isEnough(a)) || b.length - a.length);
  return { ids, voting, quorum, isEnough: isEnough(voting), proposers };
}

function judge(
  quorum: QuorumSystem,
  acceptors: ReadonlyMap<number, boolean>,
  members: readonly Member[],
  said: readonly Said[],
): Deciding {
  const ids = [...acceptors.keys()];
  const up = ids.filter((id) => acceptors.get(id) === true);
  const spares = waitingSpares(members).map(({ id }) => id);
  // A spare under the id of a member that is down elsewhere says nothing of that member's disk.
  const down = members
    .filter(({ place, said }) => place.role === 'acceptor' && typeof said === 'string')
    .map(({ id }) => id);
  const diskless = ids.filter((id) => !up.includes(id) && spares.includes(id) && !down.includes(id));
  const waiting = members.filter(hasEmptyDisk).map(({ id }) => id);
  const empty = ids.filter((id) => waiting.includes(id) && !up.includes(id) && !diskless.includes(id)).length;
  const silent = [
    countText(ids.length - up.length - diskless.length - empty, ids.length, 'acceptor', 'silent'),
    empty === 0 ? '' : `${empty} of ${ids.length} acceptors ${empty === 1 ? 'has an empty disk' : 'have empty disks'}`,
    diskless.length === 0
      ? ''
      : `${names(diskless)} ${diskless.length === 1 ? 'has lost its disk' : 'have lost their disks'}`,
  ]
    .filter((text) => text !== '')
    .join(' and ');
  const proposers = awayOf('proposer', members, () => true);
  // One that is not ready, because its disk is full for example, still gives what it has.
  const learners = awayOf('learner', members, (each) => quorum.isPhase1(maskOf(ids, heardBy(each))));
  // A log that is led goes on where nobody can be elected.
  const isLed = said.some((each) => each.role === 'proposer' && each.status.led > 0);
  if (!quorum.isPhase2(maskOf(ids, up))) return answer(false, 'NO QUORUM', `${silent}; nothing can be chosen`);
  const full = members.filter(isFull).map(({ id }) => id);
  const willing = up.filter((id) => !full.includes(id));
  const out = [countText(full.length, ids.length, 'acceptor', 'full'), silent].filter((text) => text !== '');
  if (!quorum.isPhase2(maskOf(ids, willing)))
    return answer(false, 'NO ROOM', `${out.join(' and ')}; nothing can be chosen`);
  if (proposers.all) return answer(false, 'NO PROPOSER', `${proposers.text}; nothing can be proposed`);
  const answering = reachedByProposers(members);
  const connected = answering.filter(({ reached }) => quorum.isPhase2(maskOf(ids, reached)));
  if (answering.length > 0 && connected.length === 0)
    return allCutOff(members, 'no proposer is connected to enough acceptors');
  /** Whether a proposer reaches such a quorum among these acceptors; true if not all proposers tell. */
  const isReached = (phase: 'isPhase1' | 'isPhase2', among: readonly number[]): boolean =>
    !areAllAsked('proposer', members) ||
    answering.some(({ reached }) => quorum[phase](maskOf(ids, among) & maskOf(ids, reached)));
  if (full.length > 0 && !isReached('isPhase2', willing))
    return answer(
      false,
      'NO ROOM',
      `${out.join(' and ')}, and no proposer reaches enough of the others; nothing can be chosen`,
    );
  const canElect = quorum.isPhase1(maskOf(ids, up)) && isReached('isPhase1', ids);
  const few = quorum.isPhase1(maskOf(ids, up)) ? 'no proposer is connected to a phase-1 quorum' : silent;
  const unlearned = withoutLearner(
    learners.text,
    members.filter(({ id }) => connected.some((each) => each.id === id)),
  );
  if (!canElect && !isLed) return answer(false, 'NO QUORUM', `${few}, and no log has a leader; nothing can be chosen`);
  // No learner can be connected to a phase-1 quorum now, and those that run still send session tables.
  if (!canElect && unlearned.canDecide !== true && awayOf('learner', members, () => true).all) return unlearned;
  if (!canElect)
    return answer(true, 'NO ELECTIONS', `${few}; logs with a leader go on, and no other leader can be elected`);
  // Pulses may get through while votes do not. A proposer finds that out with its probes.
  if (awayOf('proposer', members, (each) => !failsCheck(each, 'acceptors')).all)
    return allCutOff(members, 'no proposer gets answers from enough acceptors');
  if (learners.all) return unlearned;
  return judgeRoles(members, connected, [silent, proposers.text, learners.text, withoutPhase1(members, ids, quorum)]);
}

/** The rest of `judge`, where enough acceptors can vote. `connected`: the proposers that reach a quorum. `away`: the members that are away, in words. */
function judgeRoles(members: readonly Member[], connected: readonly Reach[], away: readonly string[]): Deciding {
  // One that lacks learners, or is not found yet, may still choose values.
  const isNoneReady = awayOf('proposer', members, isReady).all;
  const missing = missingValues(members);
  // Other logs go on.
  if (missing !== undefined) return answer(isNoneReady ? null : true, 'VALUES MISSING', missing);
  if (isNoneReady) return answer(null, 'NOT READY', 'no proposer is ready, so proposals may fail; their notes say why');
  // Each of the checks before may have been passed by another proposer.
  if (areAllAsked('proposer', members) && connected.every(({ lacksFollower }) => lacksFollower))
    return answer(null, 'NOT READY', 'no proposer reaches both enough acceptors and a learner, so proposals may fail');
  return okDespite([
    ...away,
    ...unableTexts(
      members,
      connected.map(({ id }) => id),
    ),
  ]);
}

/** `why` holds for the proposers that answer. */
function allCutOff(members: readonly Member[], why: string): Deciding {
  return areAllAsked('proposer', members)
    ? answer(false, 'NO QUORUM', `${why}; nothing can be chosen`)
    : answer(null, 'UNKNOWN', 'no proposer that was asked reaches enough acceptors, but not all were asked');
}

/** Whether no member of this role runs without having been asked, as far as is known, and at least one answers. */
function areAllAsked(role: RoleName, members: readonly Member[]): boolean {
  const ofRole = members.filter(({ place }) => place.role === role);
  const isOneAnswering = ofRole.some(({ said }) => typeof said !== 'string');
  return isOneAnswering && ofRole.every(({ absent }) => absent !== 'not asked') && !isAnotherHeard(role, members);
}

/** Empty flaws are left out. */
function okDespite(flaws: readonly string[]): Deciding {
  return flaws.filter((flaw) => flaw !== '').reduce(although, answer(true, 'OK', ALL_WELL));
}

/** Proposers that answer, but may take no values. `connected`: those that reach a quorum. */
function unableTexts(members: readonly Member[], connected: readonly number[]): string[] {
  const all = members.filter(({ place, said }) => place.role === 'proposer' && typeof said !== 'string');
  const cutOff = all.flatMap(({ id }) => (connected.includes(id) ? [] : id));
  const waiting = all.filter(({ id, said }) => connected.includes(id) && !isReady(said)).length;
  return [
    cutOff.length === 0 ? '' : `too few acceptors are connected to ${names(cutOff, 'proposer')}`,
    areProposersApart(members) ? 'not all proposers hear one another, so some proposals may time out' : '',
    countText(waiting, members.filter(({ place }) => place.role === 'proposer').length, 'proposer', 'not ready'),
  ];
}

/** A leader takes values only with the session table of its log, which a learner sends. `away`: the learners, in words. */
function withoutLearner(away: string, members: readonly Member[]): Deciding {
  const leaders = members.flatMap(({ said }) =>
    typeof said !== 'string' && said.role === 'proposer' && said.status.led > 0 ? said.status : [],
  );
  const led = leaders.reduce((sum, each) => sum + each.led, 0);
  const able = leaders.reduce((sum, each) => sum + (each.ledWithTable ?? 0), 0);
  const says = (canDecide: boolean | null, rest: string): Deciding =>
    answer(
      canDecide,
      'NO LEARNER',
      `${away || 'none is connected to enough acceptors'}; nothing can be read, and ${rest}`,
    );
  if (able === led) return says(able > 0, 'a log that has values may take no more under a new leader');
  return able === 0
    ? says(false, 'no leader has the session table that it needs to take values')
    : says(true, `only ${able} of ${led} logs with a leader take values`);
}

function settingOf({ status: { process } }: Said): string {
  return process?.quorumSetting ?? '';
}

function answer(canDecide: boolean | null, code: DecidingCode, reason: string): Deciding {
  return { canDecide, code, reason, summary: `${code}: ${reason}` };
}

/** All acceptors, in order of their ids, and whether each takes part. */
function acceptorsOf(members: readonly Member[], said: readonly Said[]): Map<number, boolean> {
  const asked = members.filter(({ place }) => place.role === 'acceptor');
  const known: [number, boolean][] =
    asked.length > 0
      ? asked.map((each) => [each.id, takesPart(each)])
      : // None of them was asked: what the others hear has to do.
        said.flatMap((each) => {
          const heard = heardBy(each);
          return acceptorLinks(each).map(({ id }): [number, boolean] => [id, heard.includes(id)]);
        });
  const all = new Map<number, boolean>();
  for (const [id, isUp] of known.sort(([a], [b]) => a - b)) all.set(id, isUp || (all.get(id) ?? false));
  return all;
}

function takesPart({ said, absent, spare }: Member): boolean {
  if (spare !== undefined) return false;
  if (typeof said === 'string') return absent === 'not asked';
  return said.role === 'acceptor' && said.status.speaks;
}

function hasEmptyDisk({ said }: Member): boolean {
  return (
    typeof said !== 'string' &&
    said.role === 'acceptor' &&
    !said.status.speaks &&
    isRefusal(said.status.refusal, 'empty-disk', 'all-disks-empty')
  );
}

/** It takes part, but its journal or its disk takes no new votes. One that does not take part counts as silent. */
function isFull(member: Member): boolean {
  const { said } = member;
  return (
    takesPart(member) && typeof said !== 'string' && said.role === 'acceptor' && said.status.journal?.hasRoom === false
  );
}

/** Undefined where not all acceptors are known, or not the system. */
function systemOf(setting: string, ids: readonly number[]): QuorumSystem | undefined {
  if (setting === '') return undefined;
  try {
    return quorumSystem(setting, ids);
  } catch (error) {
    if (error instanceof SynodError) return undefined;
    throw error;
  }
}
