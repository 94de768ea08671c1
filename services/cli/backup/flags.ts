/** The flags of the commands that read a backup. Every start loads this file, so it must not import LMDB. */
import { NEW_CLUSTER_FLAGS, parseLearnerId } from '../restore/flags.ts';
import { syntax, CLUSTER_FLAGS } from '../flags.ts';
import type { FlagsOf } from '../flags.ts';
import { wholeNumber, pointInTime, repeated } from '../parse.ts';
import { readName } from '#shared/ops/text.ts';

export const BACKUP_KEY_FLAG = syntax().option('--key-file <file>', 'the key with which the backup is encrypted');

export const REPLAY_FLAGS = syntax(BACKUP_KEY_FLAG)
  .option('--machines <file>', 'the module with your own state machines, the same that the learners load')
  .option('--without <log...>', 'leave out these logs', repeated(readName))
  .option('--scratch <dir>', 'the directory for a temporary copy of the data (default: TMPDIR)');

export const RESTORE_SYNTAX = syntax(CLUSTER_FLAGS, syntax(NEW_CLUSTER_FLAGS, REPLAY_FLAGS))
  .argument('<where>')
  .option('--cluster <id>', 'the id of the new cluster, which must never have been used (default: a random one)')
  .option('--learner <n>', 'the number of the restored learner (default 1)', parseLearnerId)
  .option(
    '--at <time>',
    'restore as of this time: 2027-01-05T09:30:00Z, "2027-01-05 09:30" (local), or 10m for ten minutes ago (default: the end of the backup)',
    pointInTime('--at'),
  )
  .option('--revision <n>', 'instead of --at: restore as of this revision of the store', wholeNumber('--revision', 1))
  .option('--dry-run', 'only check the files that are needed, and show the point that would be restored')
  .option('--store <name>', 'the store in the backup, by name or number (default: default)')
  .option(
    '--into-store <name>',
    'instead of --into: restore one store into this store of a running cluster, which is created if it does not exist',
  )
  .option('--replace', 'allow that store to have keys already; the restored data replaces everything in it');

export type ReplayFlags = FlagsOf<typeof REPLAY_FLAGS>;
export type BackupRestoreFlags = FlagsOf<typeof RESTORE_SYNTAX>;
