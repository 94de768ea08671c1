/** Finds the problems of a single member, from its own status or its failure to respond. */
import { DEFAULT_TIMING } from '#shared/base/timing.ts';
import { STORES_LOG } from '#shared/machine/machines.ts';
import { isRefusal } from '#shared/membership/refusals.ts';
import { heardBy, isReady, isUnreachable } from '../member.ts';
import type { Member, MemberResponse, ResponseOf } from '../member.ts';
import type { Problem } from './findings.ts';
import { unservedBy } from './verdict.ts';
import { refusedLogs } from './voters.ts';
import type { Voters } from './voters.ts';

/** A disk counts as slow if an fsync takes at least this long. */
const SLOW_SYNC_MS = 100;
/** The fraction of `journal.bytes.max` at which a journal counts as nearly full. */
export const NEARLY_FULL = 0.8;

export function* problemsOf(member: Member, voters: Voters): Generator<Problem> {
  const { response, standby, deniesCaller } = member;
  if (typeof response === 'string') {
    if (isUnreachable(member)) yield { code: deniesCaller === true ? 'access-denied' : 'unreachable', why: response };
    return;
  }
  if (response.role === 'acceptor') {
    const isEmpty = isRefusal(response.status.refusal, 'empty-disk', 'all-disks-empty');
    // Report nothing else for an acceptor whose disk is lost or empty.
    if (standby === 'lost' || isEmpty) {
      yield { code: standby === 'lost' ? 'disk-lost' : 'disk-empty', why: whyNotReady(response) };
      return;
    }
    yield* ofAcceptor(response);
  } else {
    yield* response.role === 'learner' ? ofLearner(response) : ofProposer(response);
    const heard = heardBy(response, 'acceptor');
    const proposer = voters.proposers.find((each) => each.response === response);
    // With flexible quorums, a member may reach enough acceptors for phase 2, but too few for an election or a read.
    if (voters.canChoose(heard) && !voters.canElect(heard)) yield { code: 'lacks-quorum', phase: 1 };
    else if (proposer !== undefined && voters.canChoose(voters.up) && !voters.canChoose(proposer.reached))
      yield { code: 'lacks-quorum', phase: 2 };
  }
  if (!isReady(response)) yield { code: 'not-ready', why: whyNotReady(response) };
}

/** Returns the member's own explanation of why it is not ready, or '' if it is ready. */
export function whyNotReady(response: MemberResponse): string {
  const { notReady = [], failedChecks = [] } = response.status.process ?? {};
  if (response.role !== 'acceptor' || response.status.speaks) return notReady.join('; ');
  // Leave out the checks `member` and `disk`, which only repeat `silentBecause` in shorter form.
  return [
    response.status.silentBecause,
    ...notReady.filter((_, at) => !['member', 'disk'].includes(failedChecks[at] ?? '')),
  ].join('; ');
}

function* ofAcceptor(response: ResponseOf<'acceptor'>): Generator<Problem> {
  const { journal, speaks } = response.status;
  if (journal === undefined) return;
  const { hasRoom, bytes, bytesMax, syncUs = 0 } = journal;
  // If the journal has no room although it is below its limit, the disk is what keeps it from growing.
  if (!hasRoom) yield bytes >= bytesMax ? { code: 'journal-full', bytesMax } : { code: 'disk-full' };
  else if (bytesMax > 0 && bytes >= NEARLY_FULL * bytesMax) yield { code: 'journal-filling' };
  const logs = refusedLogs(response);
  if (logs.length > 0) yield { code: 'log-refused', logs };
  const syncMs = syncUs / 1_000;
  if (!speaks && syncMs >= DEFAULT_TIMING.tickMs) yield { code: 'disk-hangs', syncMs };
  else if (syncMs >= SLOW_SYNC_MS) yield { code: 'slow-disk', syncMs };
}

function* ofProposer({ logs: all }: ResponseOf<'proposer'>): Generator<Problem> {
  const stopped = all.filter((each) => each.stopped !== '');
  const logs = stopped.map(({ log }) => log);
  if (stopped[0] !== undefined) yield { code: 'log-stopped', logs, count: logs.length, why: stopped[0].stopped };
}

function* ofLearner(response: ResponseOf<'learner'>): Generator<Problem> {
  const { stopped, stoppedLogs, lost, stalled, stores, lacksProposer } = response.status;
  const logs = stopped.map(({ log }) => log);
  // Without the list of stores, the learner serves only the default store, even if the other stores' logs are healthy.
  if ([...lost, ...logs].includes(STORES_LOG)) yield { code: 'store-list-stopped' };
  if (stopped[0] !== undefined) yield { code: 'log-stopped', logs, count: stoppedLogs, why: stopped[0].reason };
  const incomplete = [...new Set(unservedBy(response))].filter((log) => !logs.includes(log));
  if (incomplete.length > 0) yield { code: 'log-incomplete', logs: incomplete };
  if (stalled.length > 0) yield { code: 'log-stalled', logs: stalled };
  if (lacksProposer) yield { code: 'cannot-write' };
  const full = stores.find(({ isFull }) => isFull);
  if (full !== undefined) yield { code: 'store-full', store: full.name, url: full.url };
  const failed = stores.find(({ failure }) => failure !== '');
  if (failed !== undefined) yield { code: 'store-unserved', why: failed.failure };
}
