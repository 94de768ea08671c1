/**
 * What acceptors report to one another about their disks and starts (R5), and the records that others keep of that.
 *
 * A start is one run of an acceptor's process. It is identified by a counter on the disk and a random nonce (`draw`).
 * Two processes on copies of the same disk reach the same number, but have different nonces. Other acceptors and
 * learners record an acceptor's start and journal position, and so can detect that its disk was rolled back.
 */

/** The disk of every acceptor in a configuration, by acceptor id. The id of a disk is generated when the disk is first used. */
export type Disks = ReadonlyMap<number, string>;

/** The roster as stored on one disk. `complete`: every disk on the roster is known to have stored it, pending or complete. */
export type Roster =
  | { readonly kind: 'none' }
  | { readonly kind: 'pending'; readonly disks: Disks }
  | { readonly kind: 'complete'; readonly disks: Disks };

/** The durable record about an acceptor: its latest start, and the greatest journal position that it reported. */
export interface Remembered {
  readonly start: number;
  readonly draw: number;
  readonly position: number;
}

/** The data that an acceptor's disk keeps for R5. */
export interface RosterState {
  readonly roster: Roster;
  /** The number of the latest start, 0 before the first. */
  readonly start: number;
  /**
   * The latest starts of this disk, oldest first, each with the journal position at which it began. Absent on disks
   * from earlier releases.
   */
  readonly starts?: readonly Remembered[];
  /**
   * This acceptor's records of the others, by acceptor id. It covers only acceptors on the stored roster, and only
   * starts that had the same roster.
   */
  readonly remembered: ReadonlyMap<number, Remembered>;
}

/** A disk that was never used. */
export const EMPTY_ROSTER_STATE: RosterState = { roster: { kind: 'none' }, start: 0, remembered: new Map() };

/** How an acceptor describes itself. Everything is durable on its disk, except for the nonce, which lasts as long as the process. */
export interface Introduction extends Remembered {
  readonly acceptor: number;
  readonly disk: string;
  readonly roster: Roster;
}

/**
 * The reply to an introduction: the replier's own introduction, and its durable record of the asker, already updated
 * with this request.
 */
export interface IntroductionAnswer {
  readonly introduction: Introduction;
  readonly remembered: Remembered | undefined;
}

/**
 * Returns the updated record of an acceptor that has reported its start and position, or `before` itself if nothing
 * changes.
 *
 * The record is not updated if the reported start is earlier, has the same number but another nonce, or is later but
 * has a lower journal position. In those cases the record is the evidence of a rollback, and must be kept (R5).
 */
export function remember(before: Remembered | undefined, reported: Remembered): Remembered {
  const { start, draw, position } = reported;
  const record = { start, draw, position };
  if (before === undefined) return record;
  if (sameStart(before, reported)) return position > before.position ? record : before;
  if (start <= before.start || position < before.position) return before;
  return record;
}

/**
 * Compares this start with another member's record of it. Returns the evidence if the disk was rolled back or copied,
 * and otherwise undefined. `own.position` must be the end of the journal when this start began, because later writes
 * would hide the missing ones.
 */
export function contradiction(own: Remembered, remembered: Remembered): string | undefined {
  if (sameStart(own, remembered)) return undefined;
  if (remembered.start > own.start) return `remembers start ${remembered.start} of it, and this is start ${own.start}`;
  if (remembered.start === own.start)
    return `knows another process that says it is start ${own.start} of the same disk`;
  if (remembered.position > own.position)
    return `was sent journal position ${remembered.position}, and this disk ended at ${own.position} when it started`;
  return undefined;
}

/** How many of its own starts an acceptor keeps. */
const STARTS_MAX = 64;

/** Returns the disk's state after a new start, with the nonce `draw` and the journal at `position`. */
export function withStart(state: RosterState, draw: number, position: number): RosterState {
  const start = state.start + 1;
  return { ...state, start, starts: [...(state.starts ?? []), { start, draw, position }].slice(-STARTS_MAX) };
}

/**
 * Compares another member's record with this disk's past starts, and returns the evidence if they conflict. It catches
 * what `contradiction` misses: a rolled-back disk that has since written past the recorded position and restarted.
 */
export function contradictionOfPast({ starts = [] }: RosterState, remembered: Remembered): string | undefined {
  const same = starts.find(({ start }) => start === remembered.start);
  if (same !== undefined && same.draw !== remembered.draw)
    return `knows another process that said it was start ${same.start} of the same disk`;
  const next = starts.find(({ start }) => start > remembered.start);
  if (next === undefined || next.position >= remembered.position) return undefined;
  return `was sent journal position ${remembered.position}, and this disk ended at ${next.position} when its start ${next.start} began`;
}

export function sameStart(a: Remembered, b: Remembered): boolean {
  return a.start === b.start && a.draw === b.draw;
}

export function disksOf(roster: Roster): Disks | undefined {
  return roster.kind === 'none' ? undefined : roster.disks;
}

export function sameDisks(a: Disks, b: Disks): boolean {
  if (a.size !== b.size) return false;
  for (const [acceptor, disk] of a) if (b.get(acceptor) !== disk) return false;
  return true;
}

/** Formats a roster for messages, as `1 on 5e0c…, 2 on 77ab…`. */
export function formatDisks(disks: Disks): string {
  return [...disks].map(([acceptor, disk]) => `${acceptor} on ${disk}`).join(', ');
}
