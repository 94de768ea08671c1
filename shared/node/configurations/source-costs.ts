/** What each source has cost an heir since its start. A sound source can cost as much as a faulty one, so none is refused for it. */
import { LIMITS } from '../../base/limits.ts';
import type { Window } from '../../paxos/acceptor/inheritance.ts';
import type { Promised } from '../../paxos/messages.ts';
import type { HandedOver } from '../../wire/codec/succession.ts';

/** A round that leaves logs unfinished is short if it brings less than this. Each value counts `VALUE_BYTES` more. */
const ROUND_BYTES_MIN = 64 * 1024;
const VALUE_BYTES = 64;
/** A source is named once it has cut so many rounds short. */
const SHORT_ROUNDS_MAX = 100;

/** A log that was asked for. `window`: undefined if too few answers had room for it. */
export interface Asked {
  readonly log: string;
  readonly window: Window | undefined;
}

export class SourceCosts {
  /** By disk: the bytes of values that were taken on its word alone, and the rounds that it has cut short. */
  readonly #alone = new Map<string, number>();
  readonly #short = new Map<string, number>();

  /** The disk whose votes may be made up. It is one at most, so that sound sources take turns and a faulty one gets no more than they. */
  get doubted(): string | undefined {
    return greatestAbove(this.#alone, LIMITS.loneVotesBytesMax)?.[0];
  }

  /** The disk that slows the copying most, and the rounds that it has cut short. */
  get slowest(): readonly [disk: string, rounds: number] | undefined {
    return greatestAbove(this.#short, SHORT_ROUNDS_MAX);
  }

  /** Call it after each round. Only what is inherited counts, so that padding does not help a source. */
  count(answers: readonly HandedOver[], asked: readonly Asked[]): void {
    const sources = answers.map(({ source, pages }) => ({
      disk: source.disk,
      pages: new Map(pages.map((page) => [page.log, page])),
    }));
    let brought = 0;
    for (const { log, window } of asked) {
      const batches = window?.records.flatMap((record) => (record.kind === 'vote' ? [record.batch] : [])) ?? [];
      if (batches.length === 0) continue;
      const bytes = sum(batches.map((batch) => batch.bytes.length));
      brought += bytes + VALUE_BYTES * sum(batches.map((batch) => batch.count));
      const given = sources.map(({ pages }) => bytesBelow(pages.get(log), window?.next ?? Infinity));
      for (const [at, { disk }] of sources.entries())
        add(this.#alone, disk, Math.max(0, bytes - sum(given.filter((_, other) => other !== at))));
    }
    const open = asked.find(({ window }) => window === undefined || window.next !== undefined);
    if (open === undefined || brought >= ROUND_BYTES_MIN) return;
    const ends = sources.map(({ pages }) => (pages.has(open.log) ? (pages.get(open.log)?.until ?? Infinity) : -1));
    const shortest = sources[ends.indexOf(Math.min(...ends))];
    if (shortest !== undefined) add(this.#short, shortest.disk, 1);
  }
}

function bytesBelow(page: Promised | undefined, end: number): number {
  const votes = page?.votes.filter(({ first }) => first < end) ?? [];
  return sum(
    votes.map(({ first, batch }) => (first + batch.count > end ? batch.slice(0, end - first) : batch).bytes.length),
  );
}

function greatestAbove(counts: ReadonlyMap<string, number>, least: number): [string, number] | undefined {
  return [...counts].filter(([, count]) => count > least).sort(([, a], [, b]) => b - a)[0];
}

function add(counts: Map<string, number>, disk: string, more: number): void {
  counts.set(disk, (counts.get(disk) ?? 0) + more);
}

function sum(numbers: readonly number[]): number {
  return numbers.reduce((a, b) => a + b, 0);
}
