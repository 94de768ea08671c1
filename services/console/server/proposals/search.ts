/** Searches proposals by part of a key or log name, by revision, by slot, or by proposal id. */
import { formatProposalId } from '#shared/client/proposal-id.ts';
import { isStoreLog } from '#shared/machine/stores.ts';
import type { Focus, Names } from './names.ts';
import { hasRevision, hasSlot } from './stories.ts';
import type { Story } from './stories.ts';
import { text } from '../language.ts';

const [SLOT, REVISION] = [text('slot'), text('revision')];
/** Matches `17`, `#17`, `slot 17` and `rev. 17`, with the words in either language. */
const NUMBER_SEARCH = new RegExp(
  `^(?:(#|slot ?#?|${SLOT.zh} ?)|(rev\\.? ?|revision ?|${REVISION.zh} ?))?(\\d{1,15})$`,
  'i',
);

/** Returns undefined if the story does not match, and otherwise which of its changed keys to list. */
export type Match = (story: Story) => Omit<Focus, 'limit'> | undefined;

/** Prepares a search. Call the returned function with the stories of each poll to get their matcher. */
export async function searchFor(find: string, names: Names): Promise<(stories: readonly Story[]) => Promise<Match>> {
  const [, asSlot, asRevision, digits] = NUMBER_SEARCH.exec(find) ?? [];
  const only = asSlot ?? asRevision;
  const slot = asRevision === undefined ? Number(digits) : NaN;
  const revision = asSlot === undefined ? Number(digits) : NaN;
  const records = only === undefined ? await names.slotsOf(find) : [];
  const hasId = (story: Story): boolean =>
    records.some((record) => record.log === story.log && hasSlot(story, record.slot ?? NaN)) ||
    story.steps.some(
      ({ proposal }) => proposal !== undefined && find.length >= 4 && formatProposalId(proposal).startsWith(find),
    );
  return async (stories) => {
    const spans = new Map<string, { first: number; last: number }>();
    for (const { log, revisions } of only === undefined ? stories : []) {
      if (revisions === undefined) continue;
      const { first, last } = spans.get(log) ?? revisions;
      spans.set(log, { first: Math.min(first, revisions.first), last: Math.max(last, revisions.last) });
    }
    const found = new Map(
      await Promise.all([...spans].map(async ([log, span]) => [log, await names.search(log, span, find)] as const)),
    );
    return (story) => {
      if (hasRevision(story, revision)) return { revision };
      if (hasSlot(story, slot) || hasId(story)) return {};
      if (only === undefined && !isStoreLog(story.log)) return story.log.includes(find) ? {} : undefined;
      return found.get(story.log)?.some((each) => hasRevision(story, each)) === true ? { keyPart: find } : undefined;
    };
  };
}
