/**
 * Classifies how a journal ends (R6). `judgeTail` covers everything that a scan can find after the last intact record
 * of the newest segment. Damage that is not provably a torn write is refused, because it may hide a promise or vote
 * that was already sent.
 */
import { assertNever } from '#shared/base/assert.ts';
import { SynodError } from '#shared/base/errors.ts';
import { REPLACE_DISK } from '#shared/membership/refusals.ts';

export type Verdict =
  /** The directory contained no journal, and a new one was created. */
  | { readonly kind: 'new' }
  /** All records are intact, and the last write is provably synced. */
  | { readonly kind: 'clean' }
  /**
   * The last record is intact, but no sync mark follows. It may exist only in the page cache, so it is copied to a new
   * segment.
   */
  | { readonly kind: 'unmarked'; readonly file: string; readonly offset: number; readonly position: number }
  /**
   * The last write is torn: some of its sectors were never written. Its sync cannot have returned, so nothing that
   * depends on it was sent, and it is discarded.
   */
  | { readonly kind: 'torn'; readonly file: string; readonly offset: number; readonly position: number }
  | Refusal;

export interface Refusal {
  readonly kind: 'refused';
  readonly damage: Damage;
  readonly file: string;
  readonly offset: number;
  /** The position of the first entry in the damaged record, as far as known. */
  readonly position: number;
}

export type Damage =
  | 'missing-segment'
  | 'short-file'
  | 'newer-format'
  | 'foreign'
  | 'damaged-start'
  | 'damaged-before-later-write'
  | 'rotten-last-write'
  | 'not-sector-shaped'
  | 'misplaced-record'
  | 'broken-chain'
  | 'malformed-record';

/** What a scan found after the last intact record of the newest segment. */
export interface TailEvidence {
  /** The type of the last intact record. `prologue` is a segment's start record or head. */
  readonly last: 'prologue' | 'entries' | 'mark';
  /**
   * The contents of the sector where the next record would begin. `none`: the file ends there. `blank`: the
   * preallocation pattern. `header`: a valid header with a damaged payload. `garbage`: anything else.
   */
  readonly next: 'none' | 'blank' | 'header' | 'garbage';
  /** If `next` is `header`: whether a sector of that record still holds the preallocation pattern. */
  readonly blankSector: boolean;
  /**
   * What follows that record (or that sector, if there is no header): only the pattern, other data, or a valid record
   * header.
   */
  readonly beyond: 'blank' | 'written' | 'record';
}

export type TailVerdict =
  'clean' | 'unmarked' | 'torn' | 'damaged-before-later-write' | 'rotten-last-write' | 'not-sector-shaped';

/** The verdict on the end of a journal. */
export function judgeTail(tail: TailEvidence): TailVerdict {
  switch (tail.next) {
    case 'none':
      return tail.last === 'entries' ? 'unmarked' : 'clean';
    case 'blank':
      if (tail.beyond === 'record') return 'damaged-before-later-write';
      // The first sector is blank but later ones are written: the disk persisted only part of the last write.
      if (tail.beyond === 'written') return 'torn';
      return tail.last === 'entries' ? 'unmarked' : 'clean';
    case 'header':
      // The header gives the record's length. Data after it belongs to a later write, which began only after this
      // record was synced.
      if (tail.beyond !== 'blank') return 'damaged-before-later-write';
      return tail.blankSector ? 'torn' : 'rotten-last-write';
    case 'garbage':
      return tail.beyond === 'record' ? 'damaged-before-later-write' : 'not-sector-shaped';
    default:
      return assertNever(tail.next);
  }
}

const WHAT: Record<Damage, string> = {
  'missing-segment': 'this segment is missing',
  'short-file': 'the file is shorter than when it was made',
  'newer-format': 'a newer version of Synod wrote it',
  foreign: 'the segment belongs to another journal',
  'damaged-start': 'the beginning of the segment is damaged',
  'damaged-before-later-write': 'a record is damaged, and a later one was written after it was synced',
  'rotten-last-write': 'the last record is damaged although every sector of it was written',
  'not-sector-shaped': 'the bytes behind the last whole record are neither a record nor preallocated space',
  'misplaced-record': 'a whole record of another place stands here',
  'broken-chain': 'the record does not continue the one before it',
  'malformed-record': 'the record is whole but its entries do not fill it',
};

/**
 * Advice for a journal that has lost entries. Restoring an older copy is no remedy, because it lacks promises and votes
 * that were already sent (R5).
 */
export const ENTRIES_LOST = `Entries that others rely on may be lost, so it does not start. Do not put an older copy in its place: that is refused. ${REPLACE_DISK}`;

/** Builds the error with which a start fails when its journal is refused. */
export function refusalError(refusal: Refusal, detail = ''): SynodError {
  const { file, offset, position, damage } = refusal;
  const advice =
    damage === 'newer-format'
      ? 'Start the version of Synod that wrote it.'
      : damage === 'foreign'
        ? 'Give this process its own data directory.'
        : ENTRIES_LOST;
  const where = `${file} at byte ${offset}, the record of position ${position}`;
  const more = detail === '' ? '' : ` (${detail})`;
  return new SynodError('DATA_LOSS', `the journal is refused: ${where}: ${WHAT[damage]}${more}. ${advice}`);
}
