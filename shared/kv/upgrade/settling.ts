/**
 * Settles marks (`marks.ts`) by writing the rows of the deletions that they stand for. This changes nothing that
 * clients see.
 */
import type { WritableRows } from '#shared/machine/state-machine.ts';
import type { Steps } from '../steps.ts';
import type { Head, Unsettled } from './head.ts';
import { pageOfLease } from './leases.ts';
import { weightOf } from './long-keys.ts';
import { ATOMIC_VERSION, markOver } from './marks.ts';
import { newestOf, pageOfKeys } from './reading.ts';
import type { Found, Page } from './reading.ts';
import { Writing } from './writing.ts';

/**
 * One call of `settle` stops after the page in which the keys reach this weight. It determines the effect of a command,
 * so it must not change.
 */
const WEIGHT_MAX = 1_000;
/**
 * The number of keys between two yields. It is small because a concurrent long read advances only one step per yield.
 */
const PAUSE_KEYS = 100;

/** Settles a part of the oldest marks. */
export function* settle(rows: WritableRows, head: Head): Steps<void> {
  const writing = new Writing(rows, head, ATOMIC_VERSION);
  for (let weight = 0; weight < WEIGHT_MAX;) {
    const [mark] = head.marks;
    if (mark === undefined) return;
    const { items, next } = nextPage(rows, head, mark);
    for (const [at, found] of items.entries()) {
      if (at % PAUSE_KEYS === PAUSE_KEYS - 1) yield;
      weight += weightOf(head, found.key);
      if (markOver(head.marks, found.key, found.state) === mark) writing.settle(mark, found);
    }
    if (mark.settled === mark.count) head.marks.shift();
    else if (next === undefined) throw new Error(`the deletion at revision ${mark.revision} lacks keys`);
    else mark.next = next;
    if (rows.isTimeToPause?.() === true) yield;
    weight++;
  }
}

function nextPage(rows: WritableRows, head: Head, { lease, next: from, below }: Unsettled): Page<Found> {
  if (lease === 0n) return pageOfKeys(rows, { from, below });
  const { items, next } = pageOfLease(rows, lease, from);
  return {
    items: items.flatMap((key) => {
      const state = newestOf(rows, head, key);
      return state === undefined ? [] : [{ key, state }];
    }),
    next,
  };
}
