/**
 * What is inherited where a faulty proposer has sent several values at one classic ballot (R17). A proposer stops such a log (R8). An heir
 * that did the same would never be complete, and some logs cannot be ended.
 */
import { compareBallots, isFast, isInherited, maxBallot } from '../ballot.ts';
import { checkLog } from '../broken-log.ts';
import type { Promised } from '../messages.ts';
import { isPlausible } from '../phase1.ts';
import type { QuorumSystem } from '../quorum/quorum.ts';
import { fromClosed } from './inheritance.ts';
import type { Window } from './inheritance.ts';

/** Slots in one window. Each is looked at by itself: of two batches that differ, each may have a value that is chosen. */
const SLOTS_MAX = 4_096;

/** The vote of the source at this position in one slot. */
type Cast = Promised['votes'][number] & { readonly position: number };

/** As `fromClosed`. Throws if two values of a slot may be chosen, for all that these pages say. */
export function fromRivals(
  all: ReadonlyMap<number, Promised>,
  quorum: QuorumSystem,
  from: number,
  bytesMax: number,
): Window {
  const pages = [...all];
  // Phase 1 ignores such a page, so its votes must not outweigh others.
  checkLog([...all.values()].every(isPlausible), 'R10', () => 'the votes of a source reach further than any can');
  const start = Math.max(from, ...pages.map(([, { floor }]) => floor));
  const firsts = pages.map(([, { votes }]) => votes.find(({ first, batch }) => first + batch.count > start)?.first);
  const end = Math.max(start, Math.min(...firsts.map((first) => first ?? Infinity))) + SLOTS_MAX;
  const silent = pages.reduce((set, [position]) => set & ~(1 << position), (1 << quorum.size) - 1);
  const kept = castsIn(pages, start, end).flatMap((casts) => withoutLosers(casts, quorum, silent));
  const settled = pages.map(([position, page]): [number, Promised] => {
    const until = page.highest < end ? page.until : Math.min(end, page.until ?? end);
    return [position, { ...page, until, votes: kept.filter((cast) => cast.position === position) }];
  });
  return fromClosed(new Map(settled), quorum, from, bytesMax);
}

/** For each slot with votes, in ascending order. */
function castsIn(pages: readonly [number, Promised][], start: number, end: number): Cast[][] {
  const slots = new Map<number, Map<number, Cast>>();
  for (const [position, { votes }] of pages)
    for (const { first, ballot, batch } of votes)
      for (let slot = Math.max(first, start); slot < Math.min(first + batch.count, end); slot++) {
        const cast = { position, first: slot, ballot, batch: batch.slice(slot - first, slot - first + 1) };
        slots.set(slot, (slots.get(slot) ?? new Map<number, Cast>()).set(position, cast));
      }
  return [...slots].sort(([a], [b]) => a - b).map(([, casts]) => [...casts.values()]);
}

/** The votes of a slot at its highest ballot, without those for values that need not be kept. `silent`: the sources without a page. */
function withoutLosers(casts: readonly Cast[], quorum: QuorumSystem, silent: number): readonly Cast[] {
  const ballot = casts.map((cast) => cast.ballot).reduce(maxBallot);
  const highest = casts.filter((cast) => compareBallots(cast.ballot, ballot) === 0);
  if (isFast(ballot) || isInherited(ballot)) return highest;
  const like = ({ batch }: Cast, among: readonly Cast[]): Cast[] => among.filter((cast) => cast.batch.equals(batch));
  const possible = highest.filter((cast) =>
    quorum.isPhase2(like(cast, highest).reduce((set, { position }) => set | (1 << position), silent)),
  );
  if (possible.length > 0) return possible;
  // None is chosen at this ballot. One with votes at lower ballots may be chosen there.
  return highest.sort((a, b) => like(b, casts).length - like(a, casts).length).slice(0, 1);
}
