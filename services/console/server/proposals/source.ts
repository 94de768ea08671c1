/** Where stories come from: a running cluster, or a recording. */
import type { Recording } from '../../../../shared/ops/trace/recording.ts';
import { text } from '../../../../shared/ops/language.ts';
import type { Listing } from '../../api/proposals.ts';
import { Joiner } from './joiner.ts';

export interface Source {
  readonly joiner: Joiner;
  /** Begins every key, so that a link from another run of the server is not mistaken for one of this run. */
  readonly run: string;
  readonly isLive: boolean;
  /** Milliseconds since 1970; in a recording, its end. */
  now(): number;
  coverage(): Listing['coverage'];
  /** Keeps the stories up to date until the signal comes. Resolves when each member has been tried. */
  watch(signal: AbortSignal): Promise<void>;
  /** Adds what the proposers remember of an id, unless the signal comes first. */
  lookUp(id: string, signal: AbortSignal): Promise<void>;
}

const STORIES_MAX = 20_000;

export function recordedSource({ events, remarks, dropped, skipped }: Recording): Source {
  const joiner = new Joiner(STORIES_MAX);
  const untold = remarks.toReversed();
  const tellUntil = (wallMs: number): void => {
    for (let next = untold.at(-1); next !== undefined && next.wallMs <= wallMs; next = untold.at(-1)) {
      joiner.tell({ log: '', health: 'unknown', told: text(next.remark), atMs: next.wallMs });
      untold.pop();
    }
  };
  const sequences = new Map<string, number>();
  for (const event of events) {
    tellUntil(event.wallMs);
    // A member that starts again counts from 1.
    const name = `${event.member.role} ${event.member.id}`;
    if (event.sequence <= (sequences.get(name) ?? 0)) joiner.follows(event.member, true);
    sequences.set(name, event.sequence);
    joiner.event(event);
  }
  tellUntil(Infinity);
  joiner.showStuck(Infinity);
  // The file does not say where they are missing.
  if (dropped > 0) for (const story of joiner.stories.all()) story.hasGap = true;
  const [all, missing] = [events.length, dropped + skipped].map((count) => count.toLocaleString('en'));
  const { forgotten } = joiner.stories;
  const parts = [text(`A recording of ${all} events.`, `一份记录，含 ${all} 个事件。`)];
  if (dropped + skipped > 0)
    parts.push(text(`${missing} more are missing or left out.`, `另有 ${missing} 个缺失或被略去。`));
  if (forgotten > 0) parts.push(text(`Its first ${forgotten} rows are left out.`, `最前面的 ${forgotten} 行被略去。`));
  const told = text(parts.map(({ en }) => en).join(' '), parts.map(({ zh }) => zh).join(''));
  const endMs = events.at(-1)?.wallMs ?? 0;
  return {
    joiner,
    // The same for the same file, so that its links last.
    run: `r${events.length.toString(36)}${Math.round(endMs).toString(36)}`,
    isLive: false,
    now: () => endMs,
    coverage: () => ({ health: parts.length > 1 ? 'warn' : 'good', told }),
    watch: () => Promise.resolve(),
    lookUp: () => Promise.resolve(),
  };
}
