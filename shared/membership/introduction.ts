/**
 * What acceptors tell one another about their disks and starts (R5), and the records that others keep of it.
 *
 * A start is one run of an acceptor's process: a number that is counted on its disk, and a random nonce. Two processes on copies of the
 * same disk reach the same number, but have different nonces. Members with a record of an acceptor's start and position (other acceptors,
 * learners) can prove that its disk is older than it once was.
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
  /** Its latest starts, oldest first, each with the position at which it began. Earlier versions of Synod kept none. */
  readonly starts?: readonly Remembered[];
  /** By acceptor id. Contains only acceptors on the stored roster, and only starts that had the same roster. */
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

/** The reply to an introduction: the replier's own introduction, and its durable record about the asker, including this question. */
export interface IntroductionAnswer {
  readonly introduction: Introduction;
  readonly remembered: Remembered | undefined;
}

/**
 * Returns the new record about an acceptor that reported `told`, or `before` itself if nothing changes.
 *
 * The record stays if the start is earlier, if it has the same number but another nonce, or if it is later but its disk holds less than
 * was reported before: the record is the evidence against that start and must be kept (R5).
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
 * Why this start must not take part, according to someone's record about it; undefined if there is no objection. `position` of `own` must
 * be the end of the journal when this start began, because later growth would hide what is missing.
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

/** The state of a disk that starts again, with this nonce and with its journal at this position. */
export function withStart(state: RosterState, draw: number, position: number): RosterState {
  const start = state.start + 1;
  return { ...state, start, starts: [...(state.starts ?? []), { start, draw, position }].slice(-STARTS_MAX) };
}

/**
 * Why a record does not fit the starts that this disk went through; undefined if it does. A rolled-back disk that has written past the
 * record and started again passes `contradiction`.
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

/** `1 on 5e0c…, 2 on 77ab…`: a roster for people. */
export function formatDisks(disks: Disks): string {
  return [...disks].map(([acceptor, disk]) => `${acceptor} on ${disk}`).join(', ');
}
