/** When the members of a local cluster are enough for proposals, and the wait for that. */
import { dirname } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { SynodError } from '../../shared/base/errors.ts';
import { hasBothQuorums } from '../../shared/membership/configuration.ts';
import type { QuorumSystem } from '../../shared/paxos/quorum/quorum.ts';
import { quorumSystem } from '../../shared/paxos/quorum/setting.ts';
import { ROLES } from './layout.ts';
import type { RoleProcess } from './role-process.ts';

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
export function refusals(processes: readonly RoleProcess[]): string[] {
  const all = processes.flatMap(({ refusal, spare }) => refusal ?? (spare?.isLost === true ? spare.why : []));
  return processes.some(({ spare }) => spare?.isLost === true) ? [...new Set(all), NEEDS_QUORUM] : all;
}

const NEEDS_QUORUM =
  'A disk can be replaced only while a quorum of acceptors has its data. Otherwise see "Losing a majority" in docs/operations.md. Deleting the whole data folder begins an empty cluster, and loses what the members still hold.';

function mayServe({ refusal, spare }: RoleProcess): boolean {
  return refusal === undefined && spare?.isLost !== true;
}

/** Whether a quorum of acceptors, a proposer and a learner are among the given members; by default, all that may yet serve. */
export function suffices(
  { ids, quorum, elsewhere = [] }: Deciders,
  processes: readonly RoleProcess[],
  counts: (each: RoleProcess) => boolean = mayServe,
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
export function goesOn(who: RoleProcess, { ids, elsewhere = [] }: Deciders, processes: readonly RoleProcess[]): string {
  const { role } = who.member;
  const members = processes.filter(
    ({ member }) =>
      member.role === role && (role !== 'acceptor' || (ids.includes(member.id) && !elsewhere.includes(member.id))),
  );
  const serving = members.filter(mayServe).length + (role === 'acceptor' ? elsewhere.length : 0);
  const left = `${serving} of ${(role === 'acceptor' ? ids : members).length} ${role}s`;
  return (
    `${(who.refusal ?? '').replaceAll('\n', ' ')} (log ${who.logFile}). ${members.includes(who) ? 'The other' : 'It is no member, and'} ` +
    `${left} go on without it; put right what it says, then stop and start again.`
  );
}

/** Time limits of a start. */
interface Patience {
  readonly readyMsMax: number;
  readonly laggardsMsMax: number;
  /** How long a start waits for a first ready learner once the other roles are enough. Default: to the end. */
  readonly learnersMsMax?: number;
  /** Called once, after `readyMsMax`, with what is missing. If it returns, the wait goes on. Default: throws UNAVAILABLE. */
  readonly onLate?: (text: string) => void;
  readonly say: (line: string) => void;
  readonly signal: AbortSignal | undefined;
  /** Why waiting is in vain, if it is. */
  readonly inVain?: () => string | undefined;
}

/** The members as they are now: an operator may change the acceptors during a long wait. */
type Present = () => { readonly quorum: Deciders; readonly all: readonly RoleProcess[] };

/** A role that ends this often during a start will not stay up. */
const RESTARTS_MAX = 3;
/** A start that takes longer says so, once. Milliseconds. */
const LONG_MS = 10_000;

/**
 * Asks members until they are ready: the given ones, or all but spares and those that refuse to run. A ready proposer reaches a quorum and
 * a learner.
 */
export async function waitReady(
  present: Present,
  chosen: readonly RoleProcess[] | undefined,
  { readyMsMax, laggardsMsMax, learnersMsMax = Infinity, onLate = giveUp, say, signal, inVain }: Patience,
): Promise<void> {
  const began = performance.now();
  let goesOnAt = Infinity;
  for (let isTold = false, isLate = false; ;) {
    const { quorum, all } = present();
    const processes = chosen ?? all.filter(({ refusal }) => refusal === undefined);
    const asked = await Promise.all(processes.map(async (each) => ({ each, why: await each.whyNotReady() })));
    const answers = asked.filter(({ each }) => chosen !== undefined || each.spare === undefined);
    const missing = answers.flatMap(({ each, why }) =>
      why === undefined ? [] : [`${each.name}: ${why} (log ${each.logFile})`],
    );
    const unready = answers.flatMap(({ each, why }) => (why === undefined ? [] : [each.name]));
    if (missing.length === 0 && (chosen !== undefined || suffices(quorum, all))) return;
    if (signal?.aborted === true) throw new SynodError('CANCELLED', 'The start was given up.');
    const why = inVain?.();
    if (why !== undefined) throw new SynodError('FAILED_PRECONDITION', why);
    // A spare that is asked for may yet be made a member.
    const refused = chosen?.flatMap(({ refusal }) => refusal ?? []) ?? refusals(all);
    if (chosen === undefined ? !suffices(quorum, all) : refused.length > 0)
      throw new SynodError('FAILED_PRECONDITION', refused.join('\n'));
    missing.push(...refused);
    const isHopeless = (each: RoleProcess): boolean => each.refusal === undefined && each.restarts >= RESTARTS_MAX;
    const hopeless = processes.find(isHopeless);
    // Where laggards are not waited for, the others go on without one that they do not need.
    const isNeeded =
      chosen !== undefined ||
      laggardsMsMax === Infinity ||
      !suffices(quorum, all, (each) => mayServe(each) && !isHopeless(each));
    if (hopeless !== undefined && isNeeded)
      throw new SynodError(
        'UNAVAILABLE',
        `${hopeless.name} ended ${String(RESTARTS_MAX)} times before it was ready: ${hopeless.lastEnd} (log ${hopeless.logFile})`,
      );
    const waitedMs = performance.now() - began;
    const ready = new Set(answers.flatMap(({ each, why }) => (why === undefined ? [each] : [])));
    goesOnAt = Math.min(goesOnAt, performance.now() + graceMs(quorum, all, ready, { laggardsMsMax, learnersMsMax }));
    if (performance.now() > goesOnAt) {
      for (const line of missing) say(`Not ready yet, and the rest goes on meanwhile: ${line}`);
      return;
    }
    if (waitedMs > readyMsMax && !isLate) {
      onLate(`the cluster was not ready within ${Math.round(readyMsMax / 1000)} s:\n  ${missing.join('\n  ')}`);
      isLate = true;
    }
    if (waitedMs > LONG_MS && !isTold) {
      const who = unready.length > 2 ? `${unready.length} members` : unready.join(' and ');
      say(`Still waiting for ${who || 'a quorum'}; see the logs in ${dirname(processes[0]?.logFile ?? '')}`);
      // A quorum is not enough for a cluster that is new or restored, so one refusal can be the cause.
      for (const line of refused) say(line);
      isTold = true;
    }
    await new Promise((resolve) => setTimeout(resolve, 50));
  }
}

function giveUp(text: string): never {
  throw new SynodError('UNAVAILABLE', text);
}

/** How much longer those that are not ready are waited for. */
function graceMs(
  quorum: Deciders,
  all: readonly RoleProcess[],
  ready: ReadonlySet<RoleProcess>,
  { laggardsMsMax, learnersMsMax }: { readonly laggardsMsMax: number; readonly learnersMsMax: number },
): number {
  if (suffices(quorum, all, (each) => ready.has(each))) return laggardsMsMax;
  // One bad log can keep every learner from being ready. They serve all other logs, and only a running cluster can end that one.
  const serves = (each: RoleProcess): boolean => ready.has(each) || (each.member.role === 'learner' && mayServe(each));
  return suffices(quorum, all, serves) ? learnersMsMax : Infinity;
}

/** Resolves when an acceptor is a member or a spare. */
export async function waitAnswers(each: RoleProcess, msMax: number): Promise<void> {
  const end = performance.now() + msMax;
  for (let why = await each.whyNotReady(); why !== undefined && each.spare === undefined;) {
    if (each.refusal !== undefined) throw new SynodError('FAILED_PRECONDITION', each.refusal);
    if (performance.now() > end) throw new SynodError('UNAVAILABLE', `${each.name}: ${why} (log ${each.logFile})`);
    await sleep(50);
    why = await each.whyNotReady();
  }
}
