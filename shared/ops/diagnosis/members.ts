/** Finds the problems of a single member, from its own status or its failure to respond. */
import { DEFAULT_TIMING } from '../../base/timing.ts';
import { STORES_LOG } from '../../machine/machines.ts';
import { isRefusal } from '../../membership/refusals.ts';
import { heardBy, isReady, isUnreachable } from '../member.ts';
import type { Member, Said, SaidBy } from '../member.ts';
import type { Problem } from './findings.ts';
import { unservedBy } from './verdict.ts';
import { refusedLogs } from './voters.ts';
import type { Voters } from './voters.ts';

/** A disk counts as slow if an fsync takes at least this long. */
const SLOW_SYNC_MS = 100;
/** The fraction of `journal.bytes.max` at which a journal counts as nearly full. */
export const NEARLY_FULL = 0.8;

export function* problemsOf(member: Member, voters: Voters): Generator<Problem> {
  const { said, standby, deniesCaller } = member;
  if (typeof said === 'string') {
    if (isUnreachable(member)) yield { code: deniesCaller === true ? 'access-denied' : 'unreachable', why: said };
    return;
  }
  if (said.role === 'acceptor') {
    const isEmpty = isRefusal(said.status.refusal, 'empty-disk', 'all-disks-empty');
    // Report nothing else for an acceptor whose disk is lost or empty.
    if (standby === 'lost' || isEmpty) {
      yield { code: standby === 'lost' ? 'disk-lost' : 'disk-empty', why: whyNotReady(said) };
      return;
    }
    yield* ofAcceptor(said);
  } else {
    yield* said.role === 'learner' ? ofLearner(said) : ofProposer(said);
    const heard = heardBy(said, 'acceptor');
    const proposer = voters.proposers.find((each) => each.said === said);
    // With flexible quorums, a member may reach enough acceptors for phase 2, but too few for an election or a read.
    if (voters.canChoose(heard) && !voters.canElect(heard)) yield { code: 'lacks-quorum', phase: 1 };
    else if (proposer !== undefined && voters.canChoose(voters.up) && !voters.canChoose(proposer.reached))
      yield { code: 'lacks-quorum', phase: 2 };
  }
  if (!isReady(said)) yield { code: 'not-ready', why: whyNotReady(said) };
}

/** Returns the member's own explanation of why it is not ready, or '' if it is ready. */
export function whyNotReady(said: Said): string {
  const { notReady = [], failedChecks = [] } = said.status.process ?? {};
  if (said.role !== 'acceptor' || said.status.speaks) return notReady.join('; ');
  // Leave out the checks `member` and `disk`, which only repeat `silentBecause` in shorter form.
  return [
    said.status.silentBecause,
    ...notReady.filter((_, at) => !['member', 'disk'].includes(failedChecks[at] ?? '')),
  ].join('; ');
}

function* ofAcceptor(said: SaidBy<'acceptor'>): Generator<Problem> {
  const { journal, speaks } = said.status;
  if (journal === undefined) return;
  const { hasRoom, bytes, bytesMax, syncUs = 0 } = journal;
  // If the journal has no room although it is below its limit, the disk is what keeps it from growing.
  if (!hasRoom) yield bytes >= bytesMax ? { code: 'journal-full', bytesMax } : { code: 'disk-full' };
  else if (bytesMax > 0 && bytes >= NEARLY_FULL * bytesMax) yield { code: 'journal-filling' };
  const logs = refusedLogs(said);
  if (logs.length > 0) yield { code: 'log-refused', logs };
  const syncMs = syncUs / 1_000;
  if (!speaks && syncMs >= DEFAULT_TIMING.tickMs) yield { code: 'disk-hangs', syncMs };
  else if (syncMs >= SLOW_SYNC_MS) yield { code: 'slow-disk', syncMs };
}

function* ofProposer({ logs: all }: SaidBy<'proposer'>): Generator<Problem> {
  const stopped = all.filter((each) => each.stopped !== '');
  const logs = stopped.map(({ log }) => log);
  if (stopped[0] !== undefined) yield { code: 'log-stopped', logs, count: logs.length, why: stopped[0].stopped };
}

function* ofLearner(said: SaidBy<'learner'>): Generator<Problem> {
  const { stopped, stoppedLogs, lost, stalled, stores, lacksProposer } = said.status;
  const logs = stopped.map(({ log }) => log);
  // Without the list of stores, the learner serves only the default store, even if the other stores' logs are healthy.
  if ([...lost, ...logs].includes(STORES_LOG)) yield { code: 'store-list-stopped' };
  if (stopped[0] !== undefined) yield { code: 'log-stopped', logs, count: stoppedLogs, why: stopped[0].reason };
  const incomplete = [...new Set(unservedBy(said))].filter((log) => !logs.includes(log));
  if (incomplete.length > 0) yield { code: 'log-incomplete', logs: incomplete };
  if (stalled.length > 0) yield { code: 'log-stalled', logs: stalled };
  if (lacksProposer) yield { code: 'cannot-write' };
  const full = stores.find(({ isFull }) => isFull);
  if (full !== undefined) yield { code: 'store-full', store: full.name, url: full.url };
  const failed = stores.find(({ failure }) => failure !== '');
  if (failed !== undefined) yield { code: 'store-unserved', why: failed.failure };
}
