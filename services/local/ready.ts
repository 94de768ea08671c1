/** When the members of a local cluster are enough for proposals, and the wait for that. */
import { dirname } from 'node:path';
import { SynodError } from '../../shared/base/errors.ts';
import { hasBothQuorums } from '../../shared/membership/configuration.ts';
import { codeInCheck, isRefusal, standbyKind } from '../../shared/membership/refusals.ts';
import type { QuorumSystem } from '../../shared/paxos/quorum/quorum.ts';
import { quorumSystem } from '../../shared/paxos/quorum/setting.ts';
import { ROLES } from './layout.ts';
import type { Member, Role } from './layout.ts';

/** A member, whether it is a process of its own or runs in this one. */
export interface Launched {
  readonly member: Member;
  readonly name: string;
  /** Only a process has one. */
  readonly logFile?: string;
  /** Why it refuses to run; undefined if it does not. */
  readonly refusal: string | undefined;
  /** As of the last `whyNotReady`. */
  readonly standby: Standby | undefined;
  /** How often it has crashed since it was last ready. */
  readonly restarts?: number;
  readonly lastEnd?: string;
  start(): void | Promise<void>;
  /** Undefined if it is ready. */
  whyNotReady(): Promise<string | undefined>;
  /** All members hear this before the first is stopped. */
  expectStop?(): void;
  stop(): Promise<void>;
}

/** An acceptor that runs and is no member (R17). */
export interface Standby {
  /** It stands in the place of a member, with another disk. */
  readonly isLost: boolean;
  /** Its disk was that of a member once, and can never be one again. */
  readonly wasReplaced: boolean;
  /** In the acceptor's own words. */
  readonly why: string;
}

const MEMBER_CHECK = 'member: ';

/** By its failed checks, each as `name: why`. Until a cluster has run, empty acceptors only wait for init. */
export function standbyOf(failed: readonly string[], hasRun: boolean): Standby | undefined {
  // Only an acceptor has this check. Other checks may quote what a standby has answered.
  const why = failed.find((check) => check.startsWith(MEMBER_CHECK))?.slice(MEMBER_CHECK.length) ?? '';
  const code = codeInCheck(why);
  const kind = hasRun && isRefusal(code, 'all-disks-empty') ? 'lost' : standbyKind(code);
  return kind && { isLost: kind === 'lost', wasReplaced: isRefusal(code, 'replaced-disk'), why };
}

/** The acceptors of the newest configuration, and their quorum system. */
export interface Deciders {
  readonly ids: readonly number[];
  readonly quorum: QuorumSystem;
  /** Those that somebody else runs. They count as serving, because their state is not known here. */
  readonly elsewhere?: readonly number[];
}

/** Throws INVALID_ARGUMENT if the setting does not fit the ids. */
export function decidersOf(ids: readonly number[], setting: string): Deciders {
  return { ids, quorum: quorumSystem(setting, ids) };
}

/** Why members refuse to run, or acceptors have lost their places. */
export function refusals(members: readonly Launched[]): string[] {
  const causes = members.flatMap(({ refusal, standby }) => refusal ?? (standby?.isLost === true ? standby.why : []));
  const refused = [...new Set(causes)];
  const lost = members.flatMap(({ name, standby }) => (standby?.isLost === true ? name : []));
  return lost.length === 0
    ? refused
    : [...refused, `The cluster has lost the data of ${lost.join(', ')}. ${NEEDS_QUORUM}`];
}

const NEEDS_QUORUM =
  'A disk can be replaced only while a quorum of acceptors has its data. Put their folders back, in place of the ones that a start has made. Otherwise see "After losing a majority" in docs/run/backup.md. Deleting the whole data directory begins an empty cluster, and loses what the members still hold.';

function mayServe({ refusal, standby }: Launched): boolean {
  return refusal === undefined && standby?.isLost !== true;
}

/**
 * Whether a quorum of acceptors, a proposer and a learner are among the given members; by default, all that may yet
 * serve.
 */
export function suffices(
  { ids, quorum, elsewhere = [] }: Deciders,
  processes: readonly Launched[],
  counts: (each: Launched) => boolean = mayServe,
): boolean {
  return ROLES.every((role) => {
    const left = processes.filter((each) => each.member.role === role && counts(each));
    if (role !== 'acceptor') return left.length > 0;
    // Without a proposer, no value is ever chosen.
    const positions = ids.reduce(
      (set, id, at) => (elsewhere.includes(id) || left.some(({ member }) => member.id === id) ? set | (1 << at) : set),
      0,
    );
    return hasBothQuorums(quorum, positions);
  });
}

/** One line for people about a role that is not needed for a quorum. */
export function goesOn(who: Launched, { ids, elsewhere = [] }: Deciders, processes: readonly Launched[]): string {
  const { role } = who.member;
  const members = processes.filter(
    ({ member }) =>
      member.role === role && (role !== 'acceptor' || (ids.includes(member.id) && !elsewhere.includes(member.id))),
  );
  const serving = members.filter(mayServe).length + (role === 'acceptor' ? elsewhere.length : 0);
  const left = `${serving} of ${(role === 'acceptor' ? ids : members).length} ${role}s`;
  return (
    `${(who.refusal ?? '').replaceAll('\n', ' ')}${logOf(who)}. ${members.includes(who) ? 'The other' : 'It is no member, and'} ` +
    `${left} go on without it; put right what it says, then stop and start again.`
  );
}

export interface Patience {
  /** Milliseconds until `onLate`. */
  readonly readyMsMax: number;
  /** How long members that are not ready are waited for, once the others are enough. Default: to the end. */
  readonly laggardsMsMax?: number;
  /** How long a first ready learner is waited for, once the other roles are enough. Default: to the end. */
  readonly learnersMsMax?: number;
  /** A standby counts as ready although it is among the chosen. */
  readonly takesStandbys?: boolean;
  /** Members of these roles are always waited for, also as standbys. */
  readonly needed?: readonly Role[];
  /** Told what is missing, if the wait ends without it. */
  readonly onLaggards?: (missing: readonly string[]) => void;
  /** Called once, with what is missing. If it returns, the wait goes on. Default: throws UNAVAILABLE. */
  readonly onLate?: (text: string) => void;
  /** Called at each look, with those that are ready. Throws if waiting is in vain. */
  readonly check?: (ready: readonly Launched[]) => void;
  readonly say?: (line: string) => void;
  /** Between two looks. Default 50 ms. */
  readonly lookMs?: number;
}

/** The members as they are now: an operator may change the acceptors during a long wait. */
interface Present {
  readonly deciders: Deciders;
  readonly members: readonly Launched[];
}

/** A role that ends this often during a start will not stay up. */
const RESTARTS_MAX = 3;
/** A start that takes longer says so, once. Milliseconds. */
const LONG_MS = 10_000;

/**
 * Asks members until they are ready: the chosen ones, or all but standbys and those that refuse to run. A ready
 * proposer reaches a quorum and a learner.
 */
export async function waitReady(
  present: Present,
  chosen: readonly Launched[] | undefined,
  patience: Patience,
): Promise<void> {
  const { readyMsMax, needed = [], onLate = giveUp, say = () => undefined } = patience;
  const began = performance.now();
  let goesOnAt = Infinity;
  for (let isTold = false, isLate = false; ;) {
    const { deciders, members } = present;
    const asked = chosen ?? members.filter(({ refusal }) => refusal === undefined);
    const answers = await Promise.all(asked.map(async (each) => ({ each, why: await each.whyNotReady() })));
    const ready = answers.flatMap(({ each, why }) => (why === undefined ? each : []));
    patience.check?.(ready);
    const isAwaited = ({ standby, member }: Launched): boolean =>
      standby === undefined ||
      needed.includes(member.role) ||
      (chosen !== undefined && patience.takesStandbys !== true);
    const unready = answers.filter(({ each, why }) => why !== undefined && isAwaited(each));
    // A standby that is asked for may yet be made a member.
    const refused = chosen?.flatMap(({ refusal }) => refusal ?? []) ?? refusals(members);
    if (chosen === undefined ? !suffices(deciders, members) : refused.length > 0)
      throw new SynodError('FAILED_PRECONDITION', refused.join('\n'));
    if (unready.length === 0) return;
    requireStaysUp(present, asked, chosen === undefined && patience.laggardsMsMax !== undefined);

    const missing = [...unready.map(({ each, why = '' }) => `${each.name}: ${why}${logOf(each)}`), ...refused];
    const now = performance.now();
    if (!unready.some(({ each }) => needed.includes(each.member.role))) {
      goesOnAt = Math.min(goesOnAt, now + graceMs(present, ready, patience));
      if (now >= goesOnAt) return patience.onLaggards?.(missing);
    }
    if (now - began >= readyMsMax && !isLate) {
      onLate(`the cluster was not ready within ${readyMsMax / 1000} s:\n  ${missing.join('\n  ')}`);
      isLate = true;
    }
    if (now - began > LONG_MS && !isTold) {
      const who = unready.length > 2 ? `${unready.length} members` : unready.map(({ each }) => each.name).join(' and ');
      say(`Still waiting for ${who}; see the logs in ${dirname(asked[0]?.logFile ?? '')}`);
      // A quorum is not enough for a cluster that is new or restored, so one refusal can be the cause.
      for (const line of refused) say(line);
      isTold = true;
    }
    await new Promise((resolve) => setTimeout(resolve, patience.lookMs ?? 50));
  }
}

function giveUp(text: string): never {
  throw new SynodError('UNAVAILABLE', text);
}

function logOf({ logFile }: Launched): string {
  return logFile === undefined ? '' : ` (log ${logFile})`;
}

/** Throws for a member that crashes again and again, unless the others may go on without it, and are enough. */
function requireStaysUp({ deciders, members }: Present, asked: readonly Launched[], mayGoOn: boolean): void {
  const crashes = ({ refusal, restarts = 0 }: Launched): boolean => refusal === undefined && restarts >= RESTARTS_MAX;
  const found = asked.find(crashes);
  if (found === undefined) return;
  if (mayGoOn && suffices(deciders, members, (each) => mayServe(each) && !crashes(each))) return;
  giveUp(`${found.name} ended ${RESTARTS_MAX} times before it was ready: ${found.lastEnd ?? ''}${logOf(found)}`);
}

/** How much longer those that are not ready are waited for. */
function graceMs({ deciders, members }: Present, ready: readonly Launched[], patience: Patience): number {
  const { laggardsMsMax = Infinity, learnersMsMax = Infinity } = patience;
  if (suffices(deciders, members, (each) => ready.includes(each))) return laggardsMsMax;
  // One bad log can keep every learner from being ready. They serve all other logs, and only a running cluster can end
  // that one.
  const serves = (each: Launched): boolean =>
    ready.includes(each) || (each.member.role === 'learner' && mayServe(each));
  return suffices(deciders, members, serves) ? learnersMsMax : Infinity;
}
