/**
 * Builds the overview of a running cluster. It adds to each diagnosis what only successive polls can show, such as how
 * long a problem has lasted.
 */
import { isProbeLog } from '#shared/base/limits.ts';
import { DEFAULT_TIMING } from '#shared/base/timing.ts';
import { diagnose } from '#shared/ops/diagnosis/diagnose.ts';
import { storeRowsOf, troubledFirst } from '#shared/ops/store/rows.ts';
import type { Diagnosis } from '#shared/ops/diagnosis/diagnose.ts';
import { isQuorumLost, LAG_MS, POLICIES } from '#shared/ops/diagnosis/findings.ts';
import type { LogHealth } from '#shared/ops/diagnosis/logs.ts';
import type { RoleName } from '#shared/ops/endpoints.ts';
import { msText, quoted } from '#shared/ops/language.ts';
import { answering, isReady, whoOf } from '#shared/ops/member.ts';
import type { Member, MemberResponse } from '#shared/ops/member.ts';
import { countText } from '#shared/ops/text.ts';
import { Leading } from '#shared/wire/gen/synod/v1/proposer.ts';
import { keyOf } from '../../api/overview.ts';
import type { LogLine, MemberState, Overview, Since, Trouble, Wait } from '../../api/overview.ts';
import type { Text } from '../../api/protocol.ts';
import { LOGS_MAX } from './poller.ts';
import {
  backupOf,
  bannerOf,
  byRoleAndId,
  countStores,
  findingKey,
  firstOf,
  hearingOf,
  lagOf,
  LOG_STATES,
  NO_ANSWER,
  NOTHING,
  quorumOf,
  SHOWN,
  sortedLines,
  tookOver,
  troubleOf,
  worstOf,
} from './draw.ts';
import { text } from '../language.ts';

export interface ClusterPoll {
  /** Every process that was polled, including standbys. */
  readonly members: readonly Member[];
  readonly diagnosis: Diagnosis;
  /** The overview with its full list of problems. */
  readonly overview: Overview;
}

/** State carried from one poll to the next. Entries for anything that a poll no longer sees are dropped. */
interface PollHistory {
  readonly atMs: number;
  /** When each finding or wait began, by its key. */
  readonly since: Map<string, Since>;
  /** The last known leader of each log. `predecessors` has the leader before that one. */
  readonly leaders: Map<string, number>;
  readonly predecessors: Map<string, number | undefined>;
  readonly storeNames: ReadonlyMap<string, string>;
  /** The number of chosen slots of each log at recent polls, oldest first. */
  readonly chosen: readonly { readonly atMs: number; readonly slots: ReadonlyMap<string, number> }[];
}

export class Live {
  #last: PollHistory | undefined;

  look(all: readonly Member[], notFound: ReadonlyMap<RoleName, Error>, atMs: number): ClusterPoll {
    // Discard the previous poll if it is too old: problems may have ended and begun again in between.
    const last = this.#last && atMs - this.#last.atMs <= 2 * DEFAULT_TIMING.callMs ? this.#last : undefined;
    const then = last?.chosen.findLast((look) => look.atMs <= atMs - LAG_MS);
    const past = {
      leaders: last?.leaders ?? new Map(),
      chosen: then?.slots ?? new Map(),
      storeNames: last?.storeNames,
    };
    const diagnosis = diagnose({ members: all, notFound, logsMax: LOGS_MAX, past });
    const { members, logs, hearings, findings, storeNames } = diagnosis;
    const slots = new Map(logs.map(({ row, chosen }) => [row.log, chosen]));
    const chosen = [...(last?.chosen ?? []).filter((look) => look.atMs >= (then?.atMs ?? 0)), { atMs, slots }];
    const next: PollHistory = {
      atMs,
      since: new Map(),
      leaders: new Map(),
      predecessors: new Map(),
      storeNames,
      chosen,
    };
    this.#last = next;

    /**
     * Returns when a condition began, and records it for the next poll. `forMs` is its duration so far, if a member
     * reports that.
     */
    const since = (key: string, forMs?: number): Since => {
      const fresh = { sinceMs: atMs - (forMs ?? 0), orEarlier: forMs === undefined && last === undefined };
      next.since.set(key, last?.since.get(key) ?? fresh);
      return last?.since.get(key) ?? fresh;
    };
    const troubles = findings.flatMap((finding) => {
      if (finding.severity === 'info') return [];
      const trouble = troubleOf(finding, since(findingKey(finding), finding.forMs));
      return atMs - trouble.sinceMs >= (POLICIES[finding.reason.code].graceMs ?? 0) ? trouble : [];
    });
    const waits = members
      .flatMap((member) => waitsOf(member, storeNames, since))
      .filter(({ sinceMs }) => atMs - sinceMs >= DEFAULT_TIMING.tickMs)
      .sort((a, b) => a.sinceMs - b.sinceMs);
    const lines = sortedLines(logs.map((log) => lineOf(log, last, next)));
    const quorum = quorumOf(diagnosis);
    const overview = {
      atMs,
      verdict: bannerOf(diagnosis, quorum, troubles),
      troubles: { shown: troubles, total: troubles.length },
      members: members.map((member) => stateOf(member, diagnosis, troubles)).sort(byRoleAndId),
      quorum,
      hearings: hearings.map((hearing) => hearingOf(hearing, atMs)),
      logs: firstOf(lines, SHOWN.logs + countStores(lines), Math.max(lines.length, ...members.map(logsBeyond))),
      waits: firstOf(waits, SHOWN.waits),
      stores: firstOf(troubledFirst(storeRowsOf(members)), SHOWN.stores),
      hasLearner: answering('learner', members).length > 0,
      backup: backupOf(diagnosis),
    };
    return { members: all, diagnosis, overview };
  }
}

/** Builds a log's row, and records its leader in `next`. */
function lineOf(
  { row: { log, ballot }, state, leader, chosen }: LogHealth,
  last: PollHistory | undefined,
  next: PollHistory,
): LogLine {
  const known = last?.leaders.get(log);
  const current = leader ?? known;
  const predecessor = current === known ? last?.predecessors.get(log) : known;
  if (current !== undefined) next.leaders.set(log, current);
  next.predecessors.set(log, predecessor);
  const [health, note] = LOG_STATES[state];
  const store = next.storeNames.get(log);
  return { log, store, ballot, chosen, leader, health, note: state === 'led' ? tookOver(predecessor) : note };
}

function stateOf(member: Member, diagnosis: Diagnosis, troubles: readonly Trouble[]): MemberState {
  const who = whoOf(member);
  const worst = worstOf(who, troubles);
  // Show "keeps up" only for a healthy learner in a working cluster. A stalled or partitioned learner, or one whose
  // cluster commits nothing, has no lag merely because it sees no writes.
  const isFollowing = worst === undefined && diagnosis.access === 'full';
  return {
    ...who,
    ...(worst === undefined ? untroubled(member, diagnosis) : { health: worst.health, word: worst.label }),
    fact: factOf(member, lagOf(who, diagnosis)?.slots, isFollowing),
    counts: who.role === 'acceptor' && diagnosis.voters.voting.includes(who.id),
  };
}

function untroubled({ response, isPending }: Member, { verdict }: Diagnosis): Pick<MemberState, 'health' | 'word'> {
  if (typeof response === 'string') return { health: 'unknown', word: isPending ? NO_ANSWER : text('not known') };
  // A proposer still reports ready until two of its probes have failed, so check the quorum separately.
  const lacksQuorum = response.role === 'proposer' && isQuorumLost(verdict.reason);
  // A member that is only waiting for others gets a neutral colour, so that it does not draw attention from the cause.
  return isReady(response) && !lacksQuorum
    ? { health: 'good', word: text('ready') }
    : { health: 'unknown', word: text('waiting') };
}

function factOf({ response }: Member, lag: number | undefined, isFollowing: boolean): Text {
  if (typeof response === 'string') return NOTHING;
  switch (response.role) {
    case 'proposer':
      return text('leads {logs}', { logs: countText(response.status.led, 'log'), led: response.status.led });
    case 'acceptor': {
      const us = response.status.journal?.syncUs;
      return us === undefined ? NOTHING : text('fsync {duration}', { duration: msText(us / 1_000) });
    }
    case 'learner':
      if (lag !== undefined) return text('{slots} behind', { slots: countText(lag, 'slot'), lag });
      if (!isFollowing) return NOTHING;
      return response.logs.length < LOGS_MAX
        ? text('keeps up')
        : text('keeps up in the first {logsMax} logs', { logsMax: LOGS_MAX });
  }
}

/** Returns a member's total number of logs if its list was truncated, and 0 otherwise. */
function logsBeyond({ response }: Member): number {
  return typeof response !== 'string' && response.logs.length >= LOGS_MAX ? response.status.logs : 0;
}

function waitsOf(member: Member, storeNames: PollHistory['storeNames'], since: (key: string) => Since): Wait[] {
  return (typeof member.response === 'string' ? [] : waiting(member.response)).map(({ at, ...wait }) => {
    const key = `${keyOf(whoOf(member))} ${at} ${wait.log}`;
    return { ...wait, store: storeNames.get(wait.log), key, member: whoOf(member), ...since(`wait ${key}`) };
  });
}

/**
 * Lists what a member is waiting for in each log. `at` changes whenever the log makes progress, which restarts the
 * wait's timer.
 */
function waiting(response: MemberResponse): { log: string; at: string; what: Text; forWhat: Text; quote?: string }[] {
  if (response.role === 'acceptor') return [];
  if (response.role === 'learner')
    return response.logs
      .filter(({ log, waitsFor }) => waitsFor !== '' && !isProbeLog(log))
      .map(({ log, applied, waitsFor }) => ({
        log,
        at: String(applied),
        what: text('slot {applied}', { applied }),
        forWhat: NOTHING,
        quote: quoted(waitsFor),
      }));
  return response.logs
    .filter(({ inFlight, queued }) => inFlight + queued > 0)
    .map(({ log, leading, watermark, inFlight, queued }) => ({
      log,
      at: `${leading === Leading.LEADING_LEADS} ${watermark}`,
      what: inFlight + queued === 1 ? text('1 proposal') : text('{count} proposals', { count: inFlight + queued }),
      forWhat:
        leading !== Leading.LEADING_LEADS
          ? text('a leader')
          : inFlight > 0
            ? text('the votes of a quorum')
            : text('the leader to send them'),
    }));
}
