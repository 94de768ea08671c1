/** Declares `synodctl backup`. The code that reads a backup is in `backup/run.ts`, which is loaded on demand because LMDB is slow to load. */
import { setExpectation } from '../backup/expectation.ts';
import { NEW_CLUSTER_FLAGS, parseLearnerId } from './cluster.ts';
import { command, clusterCommand, group } from '../declare.ts';
import { syntax, CLUSTER_FLAGS, JSON_FLAG } from '../flags.ts';
import type { FlagsOf } from '../flags.ts';
import { wholeNumber, pointInTime, repeated } from '../parse.ts';
import { readName } from '../../../shared/ops/text.ts';

export const BACKUP_KEY_FLAG = syntax().option('--key-file <file>', 'the key with which the backup is encrypted');

const REPLAY_FLAGS = syntax(BACKUP_KEY_FLAG)
  .option('--machines <file>', 'the module with your own state machines, the same that the learners load')
  .option('--without <log...>', 'leave out these logs', repeated(readName))
  .option('--scratch <dir>', 'the directory for a temporary copy of the data (default: TMPDIR)');

const RESTORE_SYNTAX = syntax(CLUSTER_FLAGS, syntax(NEW_CLUSTER_FLAGS, REPLAY_FLAGS))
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

export const backupCommands = group('backup', 'Inspect and restore the continuous backup that synod backup writes.', [
  command({
    name: 'list',
    summary: 'Show the time spans that can be restored.',
    details: 'Exit code 1 if a file is missing.',
    examples: ['synodctl backup list backups', 'synodctl backup list s3://bucket/prefix'],
    takes: syntax(JSON_FLAG, BACKUP_KEY_FLAG).argument('<where>'),
    run: async ([where], flags, output) => (await import('../backup/run.ts')).listBackup(where, flags, output),
  }),
  command({
    name: 'verify',
    summary: 'Restore the whole backup into a temporary directory, and compare digests.',
    details: 'Exit code 1 if a file is missing or damaged.',
    examples: ['synodctl backup verify backups'],
    takes: syntax(JSON_FLAG, REPLAY_FLAGS).argument('<where>'),
    run: async ([where], flags, output) => (await import('../backup/run.ts')).verifyBackup(where, flags, output),
  }),
  command({
    name: 'restore',
    summary: 'Restore a backup as a new cluster, or one of its stores into a running cluster.',
    examples: [
      'synodctl backup restore backups --into data-new',
      'synodctl backup restore backups --at 2027-01-05T09:30:00Z --into-store before',
      'synodctl backup restore backups --store orders --revision 4711 --into-store orders-4711',
    ],
    takes: RESTORE_SYNTAX,
    run: async ([where], flags, output) => (await import('../backup/run.ts')).restoreBackup(where, flags, output),
  }),
  clusterCommand({
    name: 'expect',
    summary: 'Make the cluster warn while it has no working backup.',
    details: 'synod backup turns this on when it starts.',
    examples: ['synodctl backup expect'],
    takes: syntax(),
    run: (_args, _flags, context) => setExpectation('expected', context),
  }),
  clusterCommand({
    name: 'forget',
    summary: 'Stop the warnings about a backup that you have ended on purpose.',
    details: 'Its files stay.',
    examples: ['synodctl backup forget'],
    takes: syntax(),
    run: (_args, _flags, context) => setExpectation('none', context),
  }),
]);
