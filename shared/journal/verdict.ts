/**
 * The ways in which a journal can end, as a closed list (R6). `judgeTail` covers everything that a scan can find after
 * the last whole record of the newest segment. Whatever it neither keeps nor cuts is refused, because it may be a
 * promise or a vote that was sent.
 */
import { assertNever } from '../base/assert.ts';
import { SynodError } from '../base/errors.ts';
import { REPLACE_DISK } from '../membership/refusals.ts';

export type Verdict =
  /** The folder contained no journal, and a new one was created. */
  | { readonly kind: 'new' }
  /** Everything is whole, and the last write is certainly synced. */
  | { readonly kind: 'clean' }
  /**
   * The last write is whole, but no mark follows: it may only be in the page cache, so it is written again elsewhere.
   */
  | { readonly kind: 'unmarked'; readonly file: string; readonly offset: number; readonly position: number }
  /**
   * The last write was torn: some of its sectors were never written, so its sync never returned and its contents were
   * never reported. It is cut off.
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

/** What follows the last whole record of the newest segment. */
export interface TailEvidence {
  /** The type of the last whole record. */
  readonly last: 'prologue' | 'entries' | 'mark';
  /**
   * The sector where the next record would begin. `none`: the file ends there. `blank`: preallocated contents.
   * `header`: a whole header with a damaged payload. `garbage`: anything else.
   */
  readonly next: 'none' | 'blank' | 'header' | 'garbage';
  /** With `header`: at least one whole sector of that record still has preallocated contents. */
  readonly blankSector: boolean;
  /** What follows that record, or that sector if the length of the record is unknown. */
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
      // Sectors of a write whose first sector was never written: torn.
      if (tail.beyond === 'written') return 'torn';
      return tail.last === 'entries' ? 'unmarked' : 'clean';
    case 'header':
      // The length is known, so whatever follows was written later, after this record was synced.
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
 * What to do about a journal that has lost something. An older copy of the disk knows less than it has told others
 * (R5).
 */
export const ENTRIES_LOST = `Entries that others rely on may be lost, so it does not start. Do not put an older copy in its place: that is refused. ${REPLACE_DISK}`;

/** The error of a start whose journal is refused. */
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
