/** Fetches the members' recent steps. One poll serves all pages, and none runs while no page is open. */
import { DEFAULT_TIMING } from '#shared/base/timing.ts';
import { clientHeader } from '#shared/client/client.ts';
import type { Place } from '#shared/ops/endpoints.ts';
import { withPresentAcceptors } from '#shared/ops/gather.ts';
import { nameOf } from '#shared/ops/language.ts';
import { ask } from '#shared/ops/reach.ts';
import type { Reach } from '#shared/ops/reach.ts';
import { memo } from '#shared/process/memo.ts';
import { readTraceStep } from '#shared/wire/codec/trace.ts';
import { TraceServiceService } from '#shared/wire/gen/synod/v1/trace_service.ts';
import type { TraceServiceRecentResponse, TraceStep } from '#shared/wire/gen/synod/v1/trace_service.ts';
import type { ConsoleContext } from '../route.ts';
import type { SourceSnapshot, Source, StepReporter } from './source.ts';
import { join } from './stories.ts';
import type { Past, ReportedStep } from './stories.ts';
import { roleOf } from './words.ts';
import { text } from '../language.ts';

/** The maximum number of steps that the console retains because a page has shown them. */
const RETAINED_MAX = 20_000;
/** A proposal is shown as waiting only after this time; a younger one is simply in flight. */
const STUCK_MS = DEFAULT_TIMING.roundMs;

/** The console's copy of one member's recent steps. */
export interface Memory {
  readonly witness: StepReporter;
  readonly start: number;
  /** The time on the console's clock at which the member's monotonic clock was zero. */
  readonly originMs: number;
  readonly steps: readonly ReportedStep[];
  readonly waiting: readonly ReportedStep[];
}

export function liveSource({ reach: reached }: ConsoleContext): Source {
  /** The steps of each member, by address. */
  let memories = new Map<string, Memory>();
  const kept = new Set<ReportedStep>();
  let joined: { readonly stamp: string; readonly past: Past } | undefined;
  // Looks up the current acceptors. Returns undefined if they are still the configured ones.
  const changed = memo(async () => {
    const reach = await reached();
    const present = await withPresentAcceptors(reach, { standbys: false });
    return present === reach ? undefined : present;
  }, 2 * DEFAULT_TIMING.callMs);

  const look = async (): Promise<SourceSnapshot> => {
    const [reach, present] = await Promise.all([reached(), changed()]);
    const others = reach.endpoints.places.filter(({ role }) => role !== 'acceptor');
    const asked = [...(present ?? reach).endpoints.of('acceptor'), ...others].map(async (place) => {
      const before = memories.get(place.address);
      const memory = await fetchSteps(reach, place, before);
      // Drop the retained steps when a member restarts: it may now belong to a new cluster that reuses the same slots.
      if (before !== undefined && before.start !== 0 && before.start !== memory.start) kept.clear();
      return [place.address, memory] as const;
    });
    memories = new Map(await Promise.all(asked));
    // Deduplicate by start time, because one member may be listed under two addresses.
    const all = [...memories.values()].filter(
      ({ start }, at, list) => start === 0 || list.findIndex((each) => each.start === start) === at,
    );
    const waiting = all.flatMap((memory) => memory.waiting);
    const stamp = [
      ...all.map(({ start, steps }) => `${start} ${steps.at(-1)?.sequence ?? 0}`),
      ...waiting.map(({ ms }) => ms),
    ].join();
    if (joined?.stamp !== stamp)
      joined = { stamp, past: join(new Set([...kept, ...all.flatMap(({ steps }) => steps)]), waiting) };
    const members = all.map(({ witness }) => witness);
    return { ...joined.past, members, coverage: coverageOf(members), remarks: [] };
  };

  return {
    isLive: true,
    poll: memo(look, DEFAULT_TIMING.roundMs / 2),
    keep(steps) {
      for (const step of steps) kept.add(step);
      for (const oldest of kept) if (kept.size <= RETAINED_MAX || !kept.delete(oldest)) break;
    },
  };
}

async function fetchSteps(reach: Reach, place: Place, before: Memory | undefined): Promise<Memory> {
  const { role, id, address, listening } = place;
  const known = before ?? {
    witness: { role, id, isAnswering: false, sinceMs: 0 },
    start: 0,
    originMs: 0,
    steps: [],
    waiting: [],
  };
  const request = { header: clientHeader(), start: known.start, after: known.steps.at(-1)?.sequence ?? 0 };
  const askedMs = Date.now();
  const answer = listening
    ? await ask(reach, role, address, TraceServiceService.recent, request, reach.timeoutMs).catch(() => undefined)
    : undefined;
  if (answer === undefined) return { ...known, witness: { ...known.witness, isAnswering: false }, waiting: [] };
  return mergeSteps(known, answer, askedMs, Date.now() + 1);
}

/**
 * Merges a member's response into its known steps. The response was produced between `askedMs` and `heardMs` on the
 * console's clock; if the member's clock disagrees, its steps are shifted into that range.
 */
export function mergeSteps(
  before: Memory,
  answer: TraceServiceRecentResponse,
  askedMs: number,
  heardMs: number,
): Memory {
  const { start, first, id } = answer;
  const [isSame, nowMs] = [start === before.start, answer.timeUs / 1_000];
  const claimedMs = isSame ? before.originMs : answer.wallUs / 1_000 - nowMs;
  const originMs = Math.min(Math.max(claimedMs, askedMs - nowMs), heardMs - nowMs);
  const member = { role: before.witness.role, id };
  const read = (wire: TraceStep): ReportedStep[] => {
    const step = readTraceStep(wire);
    return step === undefined ? [] : [{ ...step, member, wallMs: originMs + step.atMs }];
  };
  const lasting = new Set(answer.lasting);
  const older = isSame ? before.steps.filter(({ sequence }) => sequence >= first || lasting.has(sequence)) : [];
  const steps = [...older, ...answer.steps.flatMap(read)];
  const sinceMs = first === 1 ? originMs : (steps.find(({ sequence }) => sequence >= first)?.wallMs ?? originMs);
  const waiting = answer.waiting.flatMap(read).filter(({ ms }) => ms >= STUCK_MS);
  return { witness: { ...member, isAnswering: true, sinceMs }, start, originMs, steps, waiting };
}

function coverageOf(members: readonly StepReporter[]): SourceSnapshot['coverage'] {
  const silent = members.filter(({ isAnswering }) => !isAnswering);
  const [all, some] = [members.length, members.length - silent.length];
  const told = text('What {some} of {all} members remember', { some, all });
  if (silent.length === 0) return { health: all === 0 ? 'bad' : 'good', told };
  const who = nameOf(...silent.map((member) => ({ role: roleOf(member), id: member.id })));
  return {
    health: some === 0 ? 'bad' : 'warn',
    told: text('{told} · no answer from {who}', { told, who }),
  };
}
