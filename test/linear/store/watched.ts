/** The responses that a watch receives, and their check against the store's model. */
import { isWithin, text } from './model.ts';
import type { Change, StoreModel } from './model.ts';

/** One answer to a watch, with the revision that it names. */
export type WatchReply =
  | { readonly kind: 'created' | 'progress' | 'compacted'; readonly revision: number }
  | { readonly kind: 'events'; readonly events: readonly string[]; readonly revision: number };

export interface Watch {
  readonly key: string;
  readonly end: string;
  /** The start revision of the watch's current stream; 0 means the next change. */
  readonly from: number;
  /**
   * The watch has received all events below this revision; 0 until a watch without a start revision has been created.
   */
  readonly next: number;
}

/** Formats a change as `7 a=12 1 0` (revision, key=value, version, lease), or as `7 a` for a deletion. */
export function eventOf({ revision, key, kv }: Change): string {
  return kv === undefined ? `${revision} ${key}` : `${revision} ${key}=${text(kv.value)} ${kv.version} ${kv.lease}`;
}

/** Returns the revision at which a watch continues after this response. */
export function nextOf({ from, next }: Watch, { kind, revision }: WatchReply): number {
  if (kind === 'created') return from === 0 ? revision + 1 : next;
  return kind === 'compacted' ? revision : Math.max(next, revision + 1);
}

/** Returns why this response is wrong for the watch, or undefined if it is correct. */
export function whyNot(model: StoreModel, { key, end, from, next }: Watch, heard: WatchReply): string | undefined {
  const { kind, revision } = heard;
  if (kind === 'created') return undefined;
  if (kind === 'compacted')
    return next >= revision || revision > model.compacted
      ? `ends a watch that goes on at revision ${next} for a compaction at ${revision}; the last one was at ${model.compacted}`
      : undefined;
  if (revision < Math.max(from, next - 1))
    return `tells a watch of revision ${revision}, which has had everything below ${next} and began at ${from}`;
  const changes = model.changes(next, revision).filter((change) => isWithin(change.key, key, end));
  const [told, expected] = [kind === 'events' ? heard.events : [], changes.map(eventOf)];
  return JSON.stringify(told) === JSON.stringify(expected)
    ? undefined
    : `tells a watch of ${JSON.stringify(key)}, from revision ${next} to ${revision}: ${listed(told)}; there was ${listed(expected)}`;
}

const listed = (events: readonly string[]): string => events.join(', ') || 'nothing';
