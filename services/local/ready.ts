/** Decides whether enough members of a local cluster are ready to serve proposals, and waits until they are. */
import { dirname } from 'node:path';
import { SynodError } from '#shared/base/errors.ts';
import { hasBothQuorums } from '#shared/membership/configuration.ts';
import { codeInCheck, isRefusal, standbyKind } from '#shared/membership/refusals.ts';
import type { QuorumSystem } from '#shared/paxos/quorum/quorum.ts';
import { quorumSystem } from '#shared/paxos/quorum/setting.ts';
import { ROLES } from './layout.ts';
import type { Member, Role } from './layout.ts';

/** A member of a local cluster, either a child process or embedded in this process. */
export interface Launched {
  readonly member: Member;
  readonly name: string;
  /** The member's log file. An embedded member has none. */
  readonly logFile?: string;
  /** Why it refuses to run; undefined if it does not. */
  readonly refusal: string | undefined;
  /** Set if the last call of `whyNotReady` found that this acceptor is a standby. */
  readonly standby: Standby | undefined;
  /** The number of crashes since the member was last ready. */
  readonly restarts?: number;
  readonly lastEnd?: string;
  start(): void | Promise<void>;
  /** Resolves with the reason why the member is not ready, or with undefined if it is ready. */
  whyNotReady(): Promise<string | undefined>;
  /** Called on all members before any of them is stopped, so that none is restarted during the shutdown. */
  expectStop?(): void;
  stop(): Promise<void>;
}

/** Describes a standby: an acceptor that is running but is not a member of the configuration (R17). */
export interface Standby {
  /** True if the acceptor has a member's id but not that member's disk, which means that the member's data is lost. */
  readonly isLost: boolean;
  /** True if the acceptor's disk once belonged to a member and has been replaced. Such a disk can never rejoin. */
  readonly wasReplaced: boolean;
  /** The acceptor's own explanation, from its readiness check. */
  readonly why: string;
}

const MEMBER_CHECK = 'member: ';

/**
 * Determines from an acceptor's failed readiness checks, each formatted as `name: why`, whether it is a standby. If the
 * cluster has never run, an empty acceptor is only waiting for init, and does not count as lost.
 */
export function detectStandby(failed: readonly string[], hasRun: boolean): Standby | undefined {
  // Look only at the check `member`, which only acceptors have. Other checks may quote a standby's response.
  const why = failed.find((check) => check.startsWith(MEMBER_CHECK))?.slice(MEMBER_CHECK.length) ?? '';
  const code = codeInCheck(why);
  const kind = hasRun && isRefusal(code, 'all-disks-empty') ? 'lost' : standbyKind(code);
  return kind && { isLost: kind === 'lost', wasReplaced: isRefusal(code, 'replaced-disk'), why };
}

/** The acceptors of the newest configuration, and their quorum system. */
export interface Deciders {
  readonly ids: readonly number[];
  readonly quorum: QuorumSystem;
  /** The acceptors that this launcher does not run. Their state is unknown, so they are assumed to be up. */
  readonly elsewhere?: readonly number[];
}

/** Throws INVALID_ARGUMENT if the setting does not fit the ids. */
export function decidersOf(ids: readonly number[], setting: string): Deciders {
  return { ids, quorum: quorumSystem(setting, ids) };
}

/** Returns the distinct messages of the members that refuse to run and of the acceptors that have lost their data. */
export function refusals(members: readonly Launched[]): string[] {
  const causes = members.flatMap(({ refusal, standby }) => refusal ?? (standby?.isLost === true ? standby.why : []));
  const refused = [...new Set(causes)];
  const lost = members.flatMap(({ name, standby }) => (standby?.isLost === true ? name : []));
  return lost.length === 0
    ? refused
    : [...refused, `The cluster has lost the data of ${lost.join(', ')}. ${NEEDS_QUORUM}`];
}

const NEEDS_QUORUM =
  'A disk can be replaced only while a quorum of acceptors has its data. Put their directories back, in place of the ones that a start has made. Otherwise see "After losing a majority" in docs/run/backup.md. Deleting the whole data directory begins an empty cluster, and loses what the members still hold.';

function mayServe({ refusal, standby }: Launched): boolean {
  return refusal === undefined && standby?.isLost !== true;
}

/**
 * Whether the members for which `counts` is true include a quorum of acceptors, a proposer and a learner. By default, a
 * member counts unless it refuses to run or has lost its data.
 */
export function suffices(
  { ids, quorum, elsewhere = [] }: Deciders,
  processes: readonly Launched[],
  counts: (each: Launched) => boolean = mayServe,
): boolean {
  return ROLES.every((role) => {
    const left = processes.filter((each) => each.member.role === role && counts(each));
    if (role !== 'acceptor') return left.length > 0;
    // Build the bit set of the available acceptors, by their positions in the configuration.
    const positions = ids.reduce(
      (set, id, at) => (elsewhere.includes(id) || left.some(({ member }) => member.id === id) ? set | (1 << at) : set),
      0,
    );
    return hasBothQuorums(quorum, positions);
  });
}

/** Returns the notice for a member that refuses to run while the cluster continues without it. */
export function describeRefusal(
  who: Launched,
  { ids, elsewhere = [] }: Deciders,
  processes: readonly Launched[],
): string {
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

export interface ReadyOptions {
  /** The time after which `onLate` is called. Milliseconds. */
  readonly readyMsMax: number;
  /**
   * How long to keep waiting for the remaining members once the ready ones are enough to serve proposals. Default: no
   * limit.
   */
  readonly laggardsMsMax?: number;
  /** How long to wait for any learner to become ready once enough acceptors and proposers are. Default: no limit. */
  readonly learnersMsMax?: number;
  /** Treats a standby as ready even if it is one of the members that were explicitly asked for. */
  readonly takesStandbys?: boolean;
  /** The roles whose members are all waited for, even standbys, regardless of the two limits above. */
  readonly needed?: readonly Role[];
  /** Called with a line for each member that is not ready, if the wait ends without those members. */
  readonly onLaggards?: (missing: readonly string[]) => void;
  /**
   * Called once after `readyMsMax`, with a message that lists what is not ready. If it returns, the wait continues.
   * Default: throws UNAVAILABLE.
   */
  readonly onLate?: (text: string) => void;
  /** Called after each poll with the members that are ready. It can throw to end a wait that cannot succeed. */
  readonly check?: (ready: readonly Launched[]) => void;
  readonly say?: (line: string) => void;
  /** The interval between polls. Default 50 ms. */
  readonly lookMs?: number;
}

/**
 * The current acceptors and members. They are read again at each poll, because an operator may change the acceptors
 * during a long wait.
 */
interface Present {
  readonly deciders: Deciders;
  readonly members: readonly Launched[];
}

/** After this many crashes during a start, a member is considered unable to start. */
const RESTARTS_MAX = 3;
/** If a start takes longer than this, a "Still waiting" line is printed once. Milliseconds. */
const LONG_MS = 10_000;

/**
 * Polls members until they are ready. It waits for `chosen` or, if that is undefined, for all members except standbys
 * and those that refuse to run. A proposer is ready only if it reaches a quorum of acceptors and a learner.
 */
export async function waitReady(
  present: Present,
  chosen: readonly Launched[] | undefined,
  options: ReadyOptions,
): Promise<void> {
  const { readyMsMax, needed = [], onLate = giveUp, say = () => undefined } = options;
  const began = performance.now();
  let goesOnAt = Infinity;
  for (let hasReportedDelay = false, isLate = false; ;) {
    const { deciders, members } = present;
    const asked = chosen ?? members.filter(({ refusal }) => refusal === undefined);
    const answers = await Promise.all(asked.map(async (each) => ({ each, why: await each.whyNotReady() })));
    const ready = answers.flatMap(({ each, why }) => (why === undefined ? each : []));
    options.check?.(ready);
    const isAwaited = ({ standby, member }: Launched): boolean =>
      standby === undefined || needed.includes(member.role) || (chosen !== undefined && options.takesStandbys !== true);
    const unready = answers.filter(({ each, why }) => why !== undefined && isAwaited(each));
    // For explicitly chosen members, only a refusal is fatal. A standby among them may still be made a member.
    const refused = chosen?.flatMap(({ refusal }) => refusal ?? []) ?? refusals(members);
    if (chosen === undefined ? !suffices(deciders, members) : refused.length > 0)
      throw new SynodError('FAILED_PRECONDITION', refused.join('\n'));
    if (unready.length === 0) return;
    requireStaysUp(present, asked, chosen === undefined && options.laggardsMsMax !== undefined);

    const missing = [...unready.map(({ each, why = '' }) => `${each.name}: ${why}${logOf(each)}`), ...refused];
    const now = performance.now();
    if (!unready.some(({ each }) => needed.includes(each.member.role))) {
      goesOnAt = Math.min(goesOnAt, now + graceMs(present, ready, options));
      if (now >= goesOnAt) return options.onLaggards?.(missing);
    }
    if (now - began >= readyMsMax && !isLate) {
      onLate(`the cluster was not ready within ${readyMsMax / 1000} s:\n  ${missing.join('\n  ')}`);
      isLate = true;
    }
    if (now - began > LONG_MS && !hasReportedDelay) {
      const who = unready.length > 2 ? `${unready.length} members` : unready.map(({ each }) => each.name).join(' and ');
      say(`Still waiting for ${who}; see the logs in ${dirname(asked[0]?.logFile ?? '')}`);
      // Print the refusals too. A new or restored cluster needs more than a quorum of its acceptors, so a single
      // refusal can be the cause of the wait.
      for (const line of refused) say(line);
      hasReportedDelay = true;
    }
    await new Promise((resolve) => setTimeout(resolve, options.lookMs ?? 50));
  }
}

function giveUp(text: string): never {
  throw new SynodError('UNAVAILABLE', text);
}

function logOf({ logFile }: Launched): string {
  return logFile === undefined ? '' : ` (log ${logFile})`;
}

/**
 * Throws UNAVAILABLE if a member keeps crashing, unless `mayGoOn` is set and the other members are enough to serve
 * proposals.
 */
function requireStaysUp({ deciders, members }: Present, asked: readonly Launched[], mayGoOn: boolean): void {
  const crashes = ({ refusal, restarts = 0 }: Launched): boolean => refusal === undefined && restarts >= RESTARTS_MAX;
  const found = asked.find(crashes);
  if (found === undefined) return;
  if (mayGoOn && suffices(deciders, members, (each) => mayServe(each) && !crashes(each))) return;
  giveUp(`${found.name} ended ${RESTARTS_MAX} times before it was ready: ${found.lastEnd ?? ''}${logOf(found)}`);
}

/** Returns how much longer to wait for the members that are not ready, given the ones that are. */
function graceMs({ deciders, members }: Present, ready: readonly Launched[], options: ReadyOptions): number {
  const { laggardsMsMax = Infinity, learnersMsMax = Infinity } = options;
  if (suffices(deciders, members, (each) => ready.includes(each))) return laggardsMsMax;
  // Limit the wait even if no learner is ready. One broken log can keep all learners from becoming ready while they
  // serve all other logs, and removing that log requires a running cluster.
  const serves = (each: Launched): boolean =>
    ready.includes(each) || (each.member.role === 'learner' && mayServe(each));
  return suffices(deciders, members, serves) ? learnersMsMax : Infinity;
}
