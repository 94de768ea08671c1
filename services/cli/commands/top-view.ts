/** Computes what `synodctl top` shows: each member's current state, and its activity since the previous sample. */
import type { Activity } from '#shared/wire/gen/synod/v1/common.ts';
import type { Endpoints } from '#shared/ops/endpoints.ts';
import type { Member, MemberResponse } from '#shared/ops/gather.ts';
import { logRows } from '#shared/ops/log-rows.ts';
import type { LogRow } from '#shared/ops/log-rows.ts';
import { storeRowsOf } from '#shared/ops/store/rows.ts';
import type { StoreRow } from '#shared/ops/store/rows.ts';
import { diagnose } from '#shared/ops/diagnosis/diagnose.ts';
import { whyNotReady } from '#shared/ops/diagnosis/members.ts';
import { summaryOf } from '#shared/ops/diagnosis/render.ts';
import { summarizeMember } from '#shared/ops/member-rows.ts';
import type { MemberSummary } from '#shared/ops/member-rows.ts';

/** The status responses of all members at one moment. */
export interface Sample {
  /** Monotonic milliseconds. */
  readonly at: number;
  readonly members: readonly Member[];
  readonly notFound?: Endpoints['notFound'];
}

/** Latency quantiles in milliseconds; null if nothing was measured. */
export interface Quantiles {
  readonly p50: number | null;
  readonly p99: number | null;
}

export interface Row {
  readonly id: number;
  readonly state: 'ready' | 'not ready' | 'down' | 'not asked' | 'spare';
  /** Why the member is not ready; empty if it is. */
  readonly why: string;
  /** Events per second, by name; null until there are two samples. */
  readonly perSecond: Readonly<Record<string, number | null>>;
  readonly ms: Readonly<Record<string, Quantiles>>;
  /** Current values of gauges, by name. */
  readonly now: Readonly<Record<string, number>>;
}

export interface LogView extends LogRow {
  /** Slots chosen per second. */
  readonly chosenPerSecond: number | null;
}

export interface View {
  /** Milliseconds between the two samples; null if there is only one. */
  readonly overMs: number | null;
  readonly deciding: { readonly canDecide: boolean | null; readonly code: string; readonly summary: string };
  readonly proposers: readonly Row[];
  readonly acceptors: readonly Row[];
  readonly learners: readonly Row[];
  /** The stores, busiest first. */
  readonly stores: readonly StoreRow[];
  readonly logs: readonly LogView[];
}

/** The outcomes of proposals, which are summed over all protocols. */
export const ENDS = ['chosen', 'known', 'refused', 'timeout'] as const;

export function viewOf(before: Sample | undefined, now: Sample): View {
  const overMs = before === undefined ? null : now.at - before.at;
  const rows = (role: MemberResponse['role']): Row[] =>
    now.members
      .filter(
        ({ place, response, standby }) =>
          place.role === role && (standby === undefined || typeof response !== 'string'),
      )
      .map((member) => {
        const earlier = before?.members.find((each) => each.place.address === member.place.address);
        return rowOf(member, earlier);
      });
  const logsBefore = new Map(logRows(before?.members ?? []).map((row) => [row.log, row.watermark]));
  const logs = logRows(now.members).map((row) => {
    const [was = null, is] = [logsBefore.get(row.log), row.watermark];
    const chosenPerSecond = was === null || is === null || overMs === null ? null : perSecond(is - was, overMs);
    return { ...row, chosenPerSecond };
  });
  // List the busiest logs first.
  logs.sort((a, b) => (b.chosenPerSecond ?? 0) - (a.chosenPerSecond ?? 0) || b.queued - a.queued);
  const diagnosis = diagnose(now);
  return {
    overMs,
    deciding: { canDecide: diagnosis.canDecide, ...summaryOf(diagnosis) },
    stores: storeRowsOf(now.members).sort(
      (a, b) => b.writesPerSecond + b.readsPerSecond - a.writesPerSecond - a.readsPerSecond,
    ),
    logs,
    proposers: rows('proposer'),
    acceptors: rows('acceptor'),
    learners: rows('learner'),
  };
}

function rowOf(member: Member, before: Member | undefined): Row {
  const { id, response, standby } = member;
  const summary = summarizeMember(member);
  const state = summary.state === 'missing' ? 'down' : summary.state;
  if (typeof response === 'string') return { id, state, why: response, perSecond: {}, ms: {}, now: {} };
  const past = before === undefined || typeof before.response === 'string' ? undefined : before.response;
  const { tallies, times } = response.status.activity ?? { tallies: [], times: [] };
  // Ignore the previous sample of a member that has restarted, because its counters began again at zero.
  const then = past === undefined || uptimeOf(past) > uptimeOf(response) ? undefined : past.status.activity;
  // Measure the interval by the member's own clock, because it may have answered late in only one of the two samples.
  const overMs = past === undefined ? 0 : uptimeOf(response) - uptimeOf(past);
  const rates = Object.fromEntries(
    tallies.map(({ name, count }) => [
      name,
      then === undefined ? null : perSecond(count - tallyOf(then, name), overMs),
    ]),
  );
  return {
    id,
    why: whyNotReady(response),
    state: standby !== undefined ? 'spare' : state,
    perSecond: response.role === 'proposer' ? { ...rates, ...endsOf(rates) } : rates,
    ms: Object.fromEntries(
      times.map(({ name, boundsUs, counts }) => {
        const earlier = then?.times.find((each) => each.name === name)?.counts ?? [];
        const since = counts.map((count, at) => count - (earlier[at] ?? 0));
        return [name, then === undefined ? { p50: null, p99: null } : quantilesOf(boundsUs, since)];
      }),
    ),
    now: nowOf(response, summary),
  };
}

/** Sums the rate of each outcome over the protocols. */
function endsOf(rates: Readonly<Record<string, number | null>>): Record<string, number | null> {
  return Object.fromEntries(
    ENDS.map((end) => {
      const all = [rates[`multi.${end}`], rates[`basic.${end}`], rates[`fast.${end}`]];
      return [end, all.some((rate) => rate === null) ? null : all.reduce<number>((sum, rate) => sum + (rate ?? 0), 0)];
    }),
  );
}

function nowOf(response: MemberResponse, { bytes, bytesMax, queues }: MemberSummary): Record<string, number> {
  switch (response.role) {
    case 'proposer': {
      const { led, inFlight, queued } = response.status;
      return { leads: led, inFlight, queued };
    }
    case 'acceptor': {
      const waiting = queues.find(({ name }) => name === 'journal.queue.bytes')?.length ?? 0;
      return { bytes: bytes ?? 0, bytesMax: bytesMax ?? 0, queuedBytes: waiting };
    }
    case 'learner': {
      const behind = response.logs.reduce((sum, log) => sum + Math.max(0, log.seen - log.applied), 0);
      return { behind, bytes: bytes ?? 0, subscribers: response.status.subscribers };
    }
  }
}

function uptimeOf(response: MemberResponse): number {
  return response.status.process?.uptimeMs ?? 0;
}

function tallyOf(activity: Activity, name: string): number {
  return activity.tallies.find((each) => each.name === name)?.count ?? 0;
}

function perSecond(count: number, overMs: number): number {
  return overMs <= 0 ? 0 : (1_000 * Math.max(0, count)) / overMs;
}

function quantilesOf(boundsUs: readonly number[], counts: readonly number[]): Quantiles {
  return { p50: quantile(boundsUs, counts, 0.5), p99: quantile(boundsUs, counts, 0.99) };
}

/**
 * Estimates a quantile of a histogram in milliseconds, interpolating within a bucket as Prometheus does. Samples above
 * the last bound count as that bound. Returns null if there are no samples.
 */
export function quantile(boundsUs: readonly number[], counts: readonly number[], share: number): number | null {
  const total = counts.reduce((sum, count) => sum + Math.max(0, count), 0);
  if (total === 0) return null;
  let below = 0;
  for (let at = 0; at < boundsUs.length; at++) {
    const count = Math.max(0, counts[at] ?? 0);
    if (count > 0 && below + count >= share * total) {
      const from = at === 0 ? 0 : (boundsUs[at - 1] ?? 0);
      return (from + (((boundsUs[at] ?? 0) - from) * (share * total - below)) / count) / 1_000;
    }
    below += count;
  }
  return (boundsUs[boundsUs.length - 1] ?? 0) / 1_000;
}
