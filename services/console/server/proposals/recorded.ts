/** Converts the trace events of a recording into steps, as live members would report them. */
import { formatProposalId } from '#shared/client/proposal-id.ts';
import { TraceMerger, memberShort } from '#shared/client/trace.ts';
import type { Traced } from '#shared/client/trace.ts';
import { isStoreLog } from '#shared/machine/stores.ts';
import { verbatim } from '#shared/ops/language.ts';
import type { Recording } from '#shared/ops/trace/recording.ts';
import { formatBallot } from '#shared/paxos/ballot.ts';
import { isUsersLog } from '#shared/trace/recent.ts';
import type { Text } from '../../api/protocol.ts';
import type { Source } from './source.ts';
import { join } from './stories.ts';
import type { ReportedStep } from './stories.ts';
import { text } from '../language.ts';

/** The kinds of events that each become a step directly. */
const AS_THEY_ARE = new Set<Traced['kind']>([
  ...(['chosen', 'quorum', 'answered', 'learned', 'applied', 'no-op', 'reproposed', 'recovering'] as const),
  ...(['campaign', 'leader', 'rejected', 'collision', 'pause'] as const),
]);

export function recordedSource({ events, remarks, dropped, skipped }: Recording): Source {
  const [all, missing] = [events.length.toLocaleString('en'), (dropped + skipped).toLocaleString('en')];
  const rest = dropped + skipped === 0 ? verbatim('') : text(' {missing} more are missing or left out.', { missing });
  const lacks = lackingIn(events);
  const told = text('A recording of {all} events.{rest}{lacks}', { all, rest, lacks });
  const members = new Map(
    events.map(({ member }) => [memberShort(member), { ...member, isAnswering: true, sinceMs: 0 }]),
  );
  const look = Promise.resolve({
    ...join(...stepsOf(aligned(events.filter(({ log }) => isUsersLog(log))))),
    members: [...members.values()],
    coverage: { health: rest.en === '' ? 'good' : 'warn', told } as const,
    remarks: remarks.map(({ wallMs, remark }) => ({ atMs: wallMs, told: verbatim(remark) })),
  });
  return { isLive: false, poll: () => look, keep: () => undefined };
}

function lackingIn(events: readonly Traced[]): Text {
  if (!events.some(({ log }) => isStoreLog(log))) return verbatim('');
  return events.some(({ kind }) => kind === 'revision')
    ? text(' It has the revisions of stores, but not their keys.')
    : text(' It has neither the revisions nor the keys of stores.');
}

/**
 * Pairs each event that ends a step with the event that began it, by the ballot, slots or proposal id that they share.
 * Also returns the proposals that are still waiting at the end of the recording.
 */
function stepsOf(events: readonly Traced[]): [steps: ReportedStep[], waiting: ReportedStep[]] {
  const begun = new Map<string, Traced>();
  const steps: ReportedStep[] = [];
  /** For each log, the first Accept that was sent since a slot was last chosen. */
  const open = new Map<string, Traced>();
  const withRevisions = new Set(events.flatMap(({ kind, log }) => (kind === 'revision' ? [log] : [])));
  for (const event of events) {
    const { kind, log, first = 0, count } = event;
    // As in a live member, a store's `revision` event for each command replaces the learner's `applied` event for the
    // whole batch.
    if (kind === 'applied' && withRevisions.has(log)) continue;
    if (event.kind === 'revision')
      steps.push({ ...event, kind: 'applied', ms: 0, revision: event.number, revisions: event.revisions ?? 0 });
    const what = event.kind === 'sent' ? event.message : kind;
    const [role, name] = nameOf(what, event) ?? [];
    const key = `${memberShort(event.member)} ${log} ${name ?? ''}`;
    if (role === 'begins' && !begun.has(key)) begun.set(key, event);
    const start = role === 'ends' ? begun.get(key) : undefined;
    if (start !== undefined) begun.delete(key);
    const ms = start === undefined ? 0 : event.atMs - start.atMs;
    if (AS_THEY_ARE.has(kind))
      steps.push({ ...stepOf({ ...event, value: start?.value }, ms), opensSession: start?.word === 'session' });
    else if (start !== undefined) steps.push(stepOf({ ...start, wallMs: event.wallMs }, ms));
    if (what === 'accept' && !open.has(log)) open.set(log, event);
    if ((kind === 'chosen' || kind === 'learned') && first + count > Number(open.get(log)?.first)) open.delete(log);
  }
  const wallMs = events.at(-1)?.wallMs ?? 0;
  return [
    steps,
    [...open.values()].map((accept) => stepOf({ ...accept, kind: 'proposed', wallMs }, wallMs - accept.wallMs)),
  ];
}

function stepOf(event: Traced, ms: number): ReportedStep {
  return { ...event, ms, revision: 0, revisions: 0 };
}

function nameOf(
  what: string,
  { ballot, first = 0, count, proposal, phase }: Traced,
): ['begins' | 'ends', string] | undefined {
  const at = ballot === undefined ? '' : formatBallot(ballot);
  const role = ['accept', 'voted', 'prepare', 'promised', 'proposed'].includes(what) ? 'begins' : 'ends';
  // Match by the last slot: adjacent slot ranges get merged along the way, which changes only the first slot.
  if (['accept', 'chosen', 'voted', 'accepted'].includes(what)) return [role, `${at} ${first + count}`];
  if (['prepare', 'promised', 'promise'].includes(what) || (what === 'quorum' && phase === 'prepare'))
    return [role, at];
  return proposal !== undefined && ['proposed', 'answered'].includes(what)
    ? [role, formatProposalId(proposal)]
    : undefined;
}

/**
 * Corrects for clock skew. Each member's events are shifted by the smallest amount such that no message arrives before
 * it was sent.
 */
function aligned(events: readonly Traced[]): Traced[] {
  const merger = new TraceMerger(0);
  /** The shortest apparent transit time of a message, by `FROM TO`. */
  const least = new Map<string, number>();
  for (const event of events) merger.push(event, 0);
  for (const event of merger.take(Infinity)) {
    const sent = merger.sendingOf(event);
    const way = sent && `${memberShort(sent.member)} ${memberShort(event.member)}`;
    if (sent !== undefined && way !== undefined)
      least.set(way, Math.min(least.get(way) ?? Infinity, event.wallMs - sent.wallMs));
  }
  const shifts = new Map<string, number>();
  for (const member of new Set([...least.keys()].flatMap((way) => way.split(' ')))) {
    const low = Math.max(...[...shifts].map(([other, shift]) => shift - (least.get(`${other} ${member}`) ?? Infinity)));
    const high = Math.min(
      ...[...shifts].map(([other, shift]) => shift + (least.get(`${member} ${other}`) ?? Infinity)),
    );
    shifts.set(member, Math.min(Math.max(0, low), high));
  }
  return events.map((event) => ({ ...event, wallMs: event.wallMs + (shifts.get(memberShort(event.member)) ?? 0) }));
}
