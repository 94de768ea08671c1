/** The flags of `synodctl kv undo`. */
import type { Point } from '#shared/backup/route.ts';
import { BACKUP_KEY_FLAG } from '../backup/flags.ts';
import { syntax } from '../flags.ts';
import type { FlagsOf } from '../flags.ts';
import { parseNumber, wholeNumber, pointInTime } from '../parse.ts';

export const UNDO_FLAGS = syntax(BACKUP_KEY_FLAG)
  .option('--prefix <text>', 'undo changes to the keys with this prefix')
  .option('--all', 'undo changes to all keys of the store')
  .option(
    '--to <point>',
    'go back to a revision, to a time such as "2027-01-05 09:30" (local), or by a duration such as 10m',
    parsePoint,
  )
  // Revision 1 is the empty store, so it has no changes to revert.
  .option(
    '--revision <revision>',
    'instead of --to: revert only this revision, and keep later writes',
    wholeNumber('--revision', 2),
  )
  .option('--without-lease', 'restore keys whose lease has ended, without a lease (default: skip them)')
  .option('--dry-run', 'only show what would change')
  .option('--yes', 'do not ask for confirmation')
  .option(
    '--from <where>',
    "read the old values from a backup: DIR or s3://bucket/prefix (default: the store's history)",
  )
  .option('--store <name>', 'the store in the backup, by name or number (default: default)')
  .option(
    '--other-store',
    'allow the store in the backup to be another store, or of another cluster, than the one that is written',
  )
  .option('--scratch <dir>', 'the directory for a temporary copy of the backup (default: TMPDIR)');

export type UndoFlags = FlagsOf<typeof UNDO_FLAGS>;

function parsePoint(given: string): Exclude<Point, 'newest'> {
  return /^\d+$/.test(given) ? { revision: parseNumber(given, '--to', 1) } : { time: pointInTime('--to')(given) };
}
