/** The stories that a filter selects, as one page of the list. */
import { parseProposalId } from '../../../../shared/client/proposal-id.ts';
import { text } from '../../../../shared/ops/language.ts';
import type { Filter, Listing, Proposal } from '../../api/proposals.ts';
import type { Text } from '../../api/protocol.ts';
import { inOrder, isOf, proposalOf, rowOf } from './shown.ts';
import type { Source } from './source.ts';
import { find, idsOf, isPartial, outcomeOf, roleOf, tookOf } from './story.ts';
import type { Story } from './story.ts';
import { logNameOf } from './words.ts';

const ROWS_MAX = 20;
const NOTICES_MAX = 12;
const LOGS_MAX = 100;

const GONE = text(
  'The console no longer holds this. It keeps only the newest proposals, and none over a restart. A proposer may still remember it: search for its id.',
  '控制台已不再保存这些内容：它只保留最新的提案，重启后全部清空。提议者也许还记得它：请按 id 搜索。',
);

function keyOf({ run }: Source, number: number): string {
  return `${run}-${number}`;
}

/** NaN for a key of another run. */
function numberOf({ run }: Source, key: string): number {
  const [its, number] = key.split('-');
  return its === run ? Number(number) : NaN;
}

export function oneOf(source: Source, key: string, role?: string): Proposal | undefined {
  const story = source.joiner.stories.get(numberOf(source, key));
  return story === undefined ? undefined : proposalOf(story, keyOf(source, story.number), source.joiner.members, role);
}

/** The same for a proposal's own page, whose link should last. */
export function pageOf(source: Source, key: string): Proposal | { gone: Text } {
  const { stories } = source.joiner;
  const story = stories.get(numberOf(source, key));
  if (story !== undefined) stories.keep(story);
  return oneOf(source, key) ?? { gone: GONE };
}

/** `featured`: the key of the proposal to draw large. Default: the first row that has steps. */
export function listingOf(source: Source, filter: Filter, featured?: string): Listing {
  const { stories, notices, members } = source.joiner;
  const at = filter.at === undefined ? Infinity : numberOf(source, filter.at);
  const all = stories.all();
  const matching = all.filter(matcher(filter, source.now()));
  const until = matching.filter(({ number }) => number <= at);
  const isGone = Number.isNaN(at) || (at <= stories.forgotten && stories.get(at) === undefined && at > 0);
  const shown = isGone ? [] : until.slice(-ROWS_MAX).reverse();
  if (filter.at !== undefined) for (const story of shown) stories.keep(story);
  const key = (story: Story | undefined): string | undefined => story && keyOf(source, story.number);
  const isLive = source.isLive && filter.at === undefined;
  // A recording may end with proposals that have hardly begun.
  const ended = filter.at === undefined ? shown.find(({ isChosen }) => isChosen) : undefined;
  const large = featured ?? key(isLive ? liveliest(shown) : (ended ?? shown[0]));
  const logs = [...new Set(all.map(({ log }) => log).reverse())].slice(0, LOGS_MAX).sort();
  return {
    rows: shown.map((story) => rowOf(story, keyOf(source, story.number), filter.role)),
    more: isGone ? 0 : until.length - shown.length,
    featured: large === undefined ? undefined : oneOf(source, large, filter.role),
    places: {
      here: key(shown[0]) ?? keyOf(source, Math.min(at || 0, stories.last)),
      first: key(matching[0]),
      back: key(shown[1]),
      on: key(matching.find(({ number }) => number > at)),
      pageBack: isGone ? undefined : key(until.at(-ROWS_MAX - 1)),
    },
    notices: notices
      .filter(({ after, log }) => after <= at && (filter.log === undefined || log === '' || log === filter.log))
      .slice(-NOTICES_MAX)
      .reverse()
      .map(({ number, atMs, health, told, times }) => ({ key: String(number), atMs, health, told, times })),
    logs: logs.map((log) => ({ log, name: logNameOf(log) })),
    members: inOrder(members.values()).map((member) => ({ role: roleOf(member), id: member.id })),
    coverage: source.coverage(),
    empty: shown.length > 0 ? undefined : isGone ? { isIdle: false, told: GONE } : emptyOf(filter, isLive),
  };
}

/** The newest one whose steps are all known, or else the one with the most steps. */
function liveliest(stories: readonly Story[]): Story | undefined {
  const isWhole = (story: Story): boolean => !isPartial(story) && (!story.isChosen || tookOf(story) !== undefined);
  return stories.find(isWhole) ?? stories.toSorted((a, b) => b.steps.size - a.steps.size)[0];
}

function emptyOf({ log, role, id, outcome, slow }: Filter, isLive: boolean): Listing['empty'] {
  if (id !== undefined && slotOf(id) === undefined && parseProposalId(id) === undefined) {
    const told = text(
      'That is not an id. Give CLIENT:SESSION:SEQUENCE, at least 4 digits of a client, or a slot such as #17.',
      '这不是 id。请输入 CLIENT:SESSION:SEQUENCE、客户端 id 的至少 4 位，或 #17 这样的槽位。',
    );
    return { isIdle: false, told };
  }
  if ((log ?? role ?? id ?? outcome ?? slow) !== undefined)
    return {
      isIdle: false,
      told: isLive
        ? text(
            'No proposal that the console holds matches. It sees only those that are made while this view is open.',
            '控制台保存的提案中没有符合条件的。它只能看到此视图打开期间的提案。',
          )
        : text('No proposal that the console holds matches.', '控制台保存的提案中没有符合条件的。'),
    };
  if (!isLive) return { isIdle: false, told: text('Nothing was proposed up to this point.', '到此为止没有任何提案。') };
  return {
    isIdle: true,
    told: text('No proposals since the console began to watch.', '控制台开始观察以来，还没有见到提案。'),
  };
}

function slotOf(id: string): number | undefined {
  return /^#\d{1,15}$/.test(id) ? Number(id.slice(1)) : undefined;
}

function matcher({ log, role, id, outcome, slow }: Filter, nowMs: number): (story: Story) => boolean {
  const slot = id === undefined ? undefined : slotOf(id);
  const prefix = id === undefined ? undefined : parseProposalId(id);
  const hasId = (story: Story): boolean => {
    if (slot !== undefined) return story.first !== undefined && story.first <= slot && slot < story.first + story.count;
    if (prefix === undefined) return false;
    return idsOf(story).some(
      ({ client, session, sequence }) =>
        client.startsWith(prefix.client) &&
        (prefix.session === undefined || (session === prefix.session && sequence === prefix.sequence)),
    );
  };
  const msOf = (story: Story): number => tookOf(story) ?? (outcomeOf(story) === 'waiting' ? nowMs - story.atMs : 0);
  const tookPart = (story: Story): boolean =>
    find(story, ({ member }) => isOf(member, role)) !== undefined ||
    story.records.some(({ proposer }) => isOf({ role: 'proposer', id: proposer }, role));
  return (story) =>
    (log === undefined || story.log === log) &&
    (outcome === undefined || outcomeOf(story) === outcome) &&
    (slow === undefined || msOf(story) >= slow) &&
    (role === undefined || tookPart(story)) &&
    (id === undefined || hasId(story));
}
