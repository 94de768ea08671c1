/** Works out where a proposal's time was spent. Every duration used here was measured on a single member's clock. */
import { msText } from '#shared/ops/language.ts';
import type { Text } from '../../api/protocol.ts';
import { startOf } from './stories.ts';
import type { ReportedStep, Story } from './stories.ts';
import { memberNameOf, sameMember } from './words.ts';
import { text } from '../language.ts';

/**
 * A recording may lack a proposal's arrival time. An Accept within this many milliseconds after phase 1 is then assumed
 * to have waited for it.
 */
const SOON_MS = 50;

function longest(steps: readonly ReportedStep[], isWanted: (step: ReportedStep) => boolean): ReportedStep | undefined {
  return steps.filter(isWanted).sort((a, b) => b.ms - a.ms)[0];
}

/** Returns the step that spans the proposal from arrival to response, at the member that waited longest. */
export function findOverallStep({ steps }: Story): ReportedStep | undefined {
  return longest(steps, ({ kind, ms }) => ms > 0 && (kind === 'answered' || kind === 'proposed' || kind === 'chosen'));
}

/** Returns the steps of phase 1 if the proposal had to wait for it, and none otherwise. */
export function findAwaitedPhase1(story: Story): readonly ReportedStep[] {
  const [promises, outcome] = [story.promises(), story.outcome];
  const sinceMs = story.atMs - (findOverallStep(story)?.kind === 'chosen' ? SOON_MS : 0);
  const isAwaited = promises.some(
    ({ kind, word, wallMs }) => kind === 'quorum' && word === 'reached' && wallMs >= sinceMs,
  );
  return isAwaited || outcome === 'waiting' ? promises : [];
}

/** Describes the step that took the largest part of the proposal's time. */
export function describeSlowestStep(story: Story): Text | undefined {
  const whole = findOverallStep(story);
  if (whole === undefined || story.outcome !== 'chosen') return undefined;
  const { steps } = story;
  const round = longest(steps, ({ kind }) => kind === 'chosen');
  const roundMs = Math.min(whole.ms, round?.ms ?? whole.ms);
  // Ignore an fsync that took longer than phase 2 as a whole, since the quorum did not wait for it.
  const sync = longest(steps, ({ kind, ms }) => kind === 'voted' && ms <= roundMs);
  const own = (member: ReportedStep['member'] | undefined, wanted: ReportedStep['kind']): ReportedStep | undefined =>
    longest(steps, (step) => member !== undefined && step.kind === wanted && sameMember(step.member, member));
  const [learned, applied] = [own(whole.member, 'learned'), own(whole.member, 'applied')];
  const applyMs = learned === undefined || applied === undefined ? 0 : startOf(applied) - learned.wallMs;
  const at = (step: ReportedStep | undefined, words: (who: Text) => Text): Text =>
    words(memberNameOf((step ?? whole).member));
  const parts: [ms: number, told: Text][] = [
    [sync?.ms ?? 0, at(sync, (who) => text('the disk of {who}', { who }))],
    [applyMs, at(whole, (who) => text('applying it at {who}', { who }))],
  ];
  if (round !== undefined) {
    const ledMs = Math.min(whole.ms, Math.max(roundMs, own(round.member, 'answered')?.ms ?? 0));
    const restMs = whole.ms - ledMs - applyMs;
    // If no vote is known, disk time cannot be told apart from network time.
    const votes = sync === undefined ? text('the wait for votes') : text('messages to and from the acceptors');
    parts.push([roundMs - (sync?.ms ?? 0), votes]);
    if (findAwaitedPhase1(story).length > 0)
      parts.push([ledMs - roundMs + restMs, text('the wait for a leader’s promises')]);
    else
      parts.push(
        [ledMs - roundMs, at(round, (who) => text('the wait for a slot at {who}', { who }))],
        [restMs, at(whole, (who) => text('the way from {who} to the leader and back', { who }))],
      );
  }
  const [[ms, told]] = parts.sort((a, b) => b[0] - a[0]) as [[number, Text]];
  if (round === undefined && ms < whole.ms / 2) return text('a step that is no longer known');
  return text('{told}: {duration}', { told, duration: msText(ms) });
}
