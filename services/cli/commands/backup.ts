/** Declares `synodctl backup`. The code that reads a backup is in `backup/run.ts`, which is loaded on demand because LMDB is slow to load. */
import { setExpectation } from '../backup/expectation.ts';
import { command, clusterCommand, group } from '../declare.ts';
import { syntax, JSON_FLAG } from '../flags.ts';
import { BACKUP_KEY_FLAG, REPLAY_FLAGS, RESTORE_SYNTAX } from '../backup/flags.ts';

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
