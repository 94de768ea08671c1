/** Builds one page of the filtered proposal list, and the detail page of a single proposal. */
import { DEFAULT_TIMING } from '#shared/base/timing.ts';
import { isStoreLog } from '#shared/machine/stores.ts';
import { paragraph, sentence } from '#shared/ops/language.ts';
import type { Filter, Gap, Listing, Notice, Proposal, Row, Which } from '../../api/proposals.ts';
import type { Text } from '../../api/protocol.ts';
import { CHANGES_MAX } from '#shared/kv/changes-limits.ts';
import type { Names } from './names.ts';
import { searchFor } from './search.ts';
import { inOrder, isOf, isPartial, proposalOf, rowOf } from './shown.ts';
import type { SourceSnapshot, Source } from './source.ts';
import { hasRevision, storyAt } from './stories.ts';
import type { Story } from './stories.ts';
import { findOverallStep } from './time.ts';
import { logNameOf, noticeOf, placeOf, rangeText, roleOf } from './words.ts';
import { text } from '../language.ts';

const ROWS_MAX = 20;
const NOTICES_MAX = 12;
const LOGS_MAX = 100;
/** The maximum number of changed keys listed in a row. */
const WRITES_MAX = 3;
/** On a busy cluster, the large diagram keeps showing the same proposal for this long, so that it can be read. */
const FEATURE_MS = 2_500;
/** An identical notice within this time increments a counter instead of adding a line. */
const REPEAT_MS = 2 * DEFAULT_TIMING.callMs;

const FORGETFUL = text('Members keep only their latest steps, and none over a restart.');

const SEARCHED_LIVE = text(
  'Values are not searched. Keys are, if your user may read them, in the last 10,000 revisions that are not compacted.',
);
const SEARCHED_RECORDED = text(
  'Values are not searched, and a recording has no keys: find a write by its revision (rev 17) or slot (#17).',
);

export async function pageOf(source: Source, names: Names, which: Which): Promise<Proposal | { gone: Text }> {
  const look = await source.poll();
  const { revision, log } = 'key' in which ? {} : { revision: which.revision, log: await names.logOf(which.store) };
  const story =
    'key' in which
      ? storyAt(look, which.key)
      : look.stories.find((each) => each.log === log && hasRevision(each, which.revision));
  if (story === undefined) return { gone: explainMissing(which, source.isLive, log) };
  source.keep([...story.steps, ...story.promises()].filter(({ kind }) => kind !== 'proposed'));
  const named = await names.of([story], () => ({ revision, limit: CHANGES_MAX }));
  const proposal = proposalOf(story, named.get(story), look.members);
  return { ...proposal, troubles: [...names.troubles.values()] };
}

function explainMissing(which: Which, isLive: boolean, log?: string): Text {
  if ('key' in which && /^\w+-waiting@/.test(which.key))
    return text('That proposer reports no waiting proposals in this log any more.');
  if ('store' in which && log === undefined) return text('There is no such store.');
  const what = 'key' in which ? text('this proposal') : text('revision {revision}', { revision: which.revision });
  if (!isLive) return text('The way of {what} is not known from this recording.', { what });
  return text('The way of {what} is not known: the members that answer do not remember it. {forgetful}', {
    what,
    forgetful: FORGETFUL,
  });
}

/** Returns a function that builds the current listing for this filter each time it is called. */
export async function lister(source: Source, names: Names, filter: Filter): Promise<() => Promise<Listing>> {
  const { log, role, outcome, find, slowest = false } = filter;
  const search = find === undefined ? undefined : await searchFor(find, names);
  const isLive = source.isLive && filter.at === undefined;
  let held: { readonly key: string; readonly untilMs: number } | undefined;
  return async () => {
    const look = await source.poll();
    const inLog = look.stories.filter(
      (story) => (log === undefined || story.log === log) && !(source.isLive && isAwaitingApply(story)),
    );
    const match = await search?.(inLog);
    const isFolded = (story: Story): boolean => story.isUpkeep === true && filter.all !== true && find === undefined;
    const isWanted = (story: Story): boolean =>
      !isFolded(story) &&
      (outcome ?? story.outcome) === story.outcome &&
      story.steps.some(({ member }) => isOf(member, role)) &&
      (match === undefined || match(story) !== undefined);
    const here = filter.at === undefined ? undefined : storyAt({ ...look, stories: inLog }, filter.at);
    const past = filter.at === undefined ? inLog : inLog.slice(0, here === undefined ? 0 : inLog.indexOf(here) + 1);
    const matching = past.filter(isWanted).reverse();
    const shown = (slowest ? slowestOf(matching) : matching).slice(0, ROWS_MAX);
    const settled = shown.filter((story) => story.outcome !== 'waiting');
    source.keep(settled.flatMap(({ steps }) => steps));
    const isBusy = isLive && !slowest && Date.now() - (shown[2]?.atMs ?? 0) < FEATURE_MS;
    const stays = isBusy && held !== undefined && Date.now() < held.untilMs ? storyAt(look, held.key) : undefined;
    const large =
      stays ?? (slowest || here !== undefined ? undefined : settled.find((story) => !isPartial(story))) ?? shown[0];
    if (stays === undefined) held = large && { key: large.key, untilMs: Date.now() + FEATURE_MS };
    const named = await names.of([...new Set([...shown, ...(large === undefined ? [] : [large])])], (story) => ({
      ...match?.(story),
      limit: WRITES_MAX,
    }));
    const hasGaps = !slowest && (role ?? outcome ?? find) === undefined;
    const next = slowest ? undefined : matching[ROWS_MAX];
    const withGaps = past.slice(next === undefined ? 0 : past.indexOf(next) + 1).reverse();
    const rowsOf = (story: Story): Row[] => (isFolded(story) ? [] : [rowOf(story, named.get(story), role)]);
    const gone =
      filter.at !== undefined && here === undefined
        ? { isIdle: false, told: explainMissing({ key: filter.at }, source.isLive) }
        : undefined;
    return {
      rows: hasGaps ? withGaps.flatMap((story) => [...rowsOf(story), ...gapBelow(story)]) : shown.flatMap(rowsOf),
      folded: past.filter(isFolded).length,
      troubles: [...names.troubles.values()],
      more: matching.length - shown.length,
      featured: large && proposalOf(large, named.get(large), look.members, role),
      places: {
        here: matching.find((story) => story.outcome !== 'waiting')?.key,
        first: inLog.find(isWanted)?.key,
        back: matching[1]?.key,
        on: inLog.slice(past.length).find(isWanted)?.key,
        pageBack: next?.key,
      },
      notices: noticesOf(
        look,
        log,
        here === undefined ? Infinity : Math.max(...here.steps.map(({ wallMs }) => wallMs)),
      ),
      logs: [...new Set(look.stories.map((story) => story.log).reverse())]
        .slice(0, LOGS_MAX)
        .sort()
        .map((each) => ({ log: each, name: logNameOf(each) })),
      members: inOrder(look.members).map((member) => ({ role: roleOf(member), id: member.id })),
      coverage: look.coverage,
      empty: shown.length > 0 ? undefined : (gone ?? explainEmpty(filter, source.isLive, inLog)),
    };
  };
}

/**
 * Whether a store command was just chosen and no learner has applied it yet. Only a learner can tell whether it changes
 * a key, so it is hidden until then; otherwise lease renewals would flash up in the list.
 */
function isAwaitingApply({ log, outcome, atMs, steps }: Story): boolean {
  const isNew = outcome === 'chosen' && Date.now() - atMs < FEATURE_MS;
  return isNew && isStoreLog(log) && !steps.some(({ kind }) => kind === 'applied');
}

function slowestOf(stories: readonly Story[]): Story[] {
  const timed = stories.map((story) => ({ story, ms: findOverallStep(story)?.ms ?? 0 }));
  return timed
    .filter(({ ms }) => ms > 0)
    .sort((a, b) => b.ms - a.ms)
    .map(({ story }) => story);
}

function gapBelow({ log, first = 0, gapFrom }: Story): Gap[] {
  if (gapFrom === undefined) return [];
  const [place, slots] = [placeOf(log), rangeText(gapFrom, first - 1)];
  return [
    {
      gap: sentence(
        first - gapFrom > 1
          ? text('a gap: the steps of slots {slots} of {place} are not known', { slots, place })
          : text('a gap: the steps of slot {slots} of {place} are not known', { slots, place }),
      ),
    },
  ];
}

function noticesOf({ others, remarks }: SourceSnapshot, log: string | undefined, untilMs: number): Notice[] {
  const told = others.flatMap((step) => {
    const notice = log === undefined || step.log === '' || step.log === log ? noticeOf(step) : undefined;
    return notice === undefined ? [] : [{ ...notice, atMs: step.wallMs }];
  });
  const all = [...told, ...remarks.map((remark) => ({ ...remark, health: 'unknown' as const }))];
  const wordsOf = ({ told, quote = '' }: Pick<Notice, 'told' | 'quote'>): string => told.en + quote;
  const notices: (Notice & { times: number })[] = [];
  for (const notice of all.filter(({ atMs }) => atMs <= untilMs).sort((a, b) => a.atMs - b.atMs)) {
    const same = notices
      .slice(-8)
      .find((each) => wordsOf(each) === wordsOf(notice) && notice.atMs - each.atMs < REPEAT_MS);
    if (same === undefined) notices.push({ ...notice, key: `${notice.atMs} ${wordsOf(notice)}`, times: 1 });
    else same.times++;
  }
  return notices.slice(-NOTICES_MAX).reverse();
}

/**
 * Explains an empty list. `stories` are all that were searched. The text mentions the members' limited memory only if
 * steps are really missing.
 */
function explainEmpty(
  { log, role, find, outcome }: Filter,
  isLive: boolean,
  stories: readonly Story[],
): Listing['empty'] {
  if (isLive && (log ?? role ?? find ?? outcome) === undefined)
    return { isIdle: true, told: text('The members that answer remember no write.') };
  const hasGaps = stories.length === 0 || stories.some(({ gapFrom }) => gapFrom !== undefined);
  const parts = [
    isLive ? text('No recent proposal matches.') : text('Nothing in the recording matches.'),
    ...(find === undefined ? [] : [isLive ? SEARCHED_LIVE : SEARCHED_RECORDED]),
    ...(isLive && hasGaps ? [FORGETFUL] : []),
  ];
  return { isIdle: false, told: paragraph(...parts) };
}
