/** The commands for backups, as `synodctl --help` shows them. */
import type { Command } from 'commander';
import { setExpectation } from './backup/expectation.ts';
import { contextOf } from './context.ts';
import type { Io } from './io.ts';
import { givenTo } from './program-store.ts';
import type { Add } from './program-store.ts';

type Name = 'listBackup' | 'verifyBackup' | 'restoreBackup';

/** `clusterOptions` adds those with which a running cluster is reached. */
export function backupCommands(
  program: Command,
  add: Add,
  io: Io,
  done: (code: number) => void,
  clusterOptions: (command: Command) => Command,
): void {
  const backup = program
    .command('backup')
    .description('Look at what synod backup keeps, and restore it.')
    .exitOverride();
  const command = (name: Name, usage: string, about: string, example: readonly string[]): Command =>
    add(backup, usage, about, example)
      .option('--key-file <file>', 'the key with which the backup is encrypted')
      .action(async (where: string, _options: unknown, self: Command) => {
        // They use LMDB, which takes a while to load.
        const commands = await import('./backup/run.ts');
        done(await commands[name](where, givenTo(self), io));
      });
  command(
    'listBackup',
    'list <where>',
    'Show the spans of time that can be restored. Exit code 1 if a file is missing.',
    ['synodctl backup list backups', 'synodctl backup list s3://bucket/prefix'],
  ).option('--json', 'print JSON');
  replayOptions(
    command(
      'verifyBackup',
      'verify <where>',
      'Restore all of a backup into a scratch folder, and compare digests. Exit code 1 if a file is missing or damaged.',
      ['synodctl backup verify backups'],
    ),
  ).option('--json', 'print JSON, one object a line');
  const restore = command(
    'restoreBackup',
    'restore <where>',
    'Restore a backup: as a new cluster, or one store into a running cluster.',
    [
      'synodctl backup restore backups --into data-new',
      'synodctl backup restore backups --at 2027-01-05T09:30:00Z --into-store before',
      'synodctl backup restore backups --store orders --revision 4711 --into-store orders-4711',
    ],
  )
    .option('--at <time>', 'as of this time: 2027-01-05T09:30:00Z, "2027-01-05 09:30" (local), or 10m for so long ago')
    .option('--revision <n>', 'as of this revision of the store (default of both: the end of the backup)')
    .option('--dry-run', 'only read the files that lead to the point, and show it; nothing is restored')
    .option('--store <name>', 'the store in the backup, by name or number (default: default)')
    .option('--into-store <name>', 'restore that store into this one of a running cluster, which is created if need be')
    .option('--replace', 'that store may have keys: what is restored takes the place of all that it holds')
    .option('--into <dir>', 'make a new cluster in this folder: acceptor-N, learner-N and init.json')
    .option('--cluster <id>', 'the id of the new cluster, which was never used before (default: a new one is drawn)')
    .option('--acceptors <n>', 'number of acceptors of the new cluster, or their ids: 3, or 1,2,5 (default 3)')
    .option('--quorum <system>', 'its quorum system (default majority; see synodctl quorum)')
    .option('--learner <n>', 'the number of the restored learner (default 1)');
  clusterOptions(replayOptions(restore));
  const expectation = (name: string, about: string, value: 'expected' | 'none'): void => {
    clusterOptions(add(backup, name, about, [`synodctl backup ${name}`])).action(
      async (_options: unknown, self: Command) => {
        done(await setExpectation(value, await contextOf(givenTo(self), io)));
      },
    );
  };
  expectation('expect', 'Warn until a backup works. synod backup sets this by itself when it starts.', 'expected');
  expectation('forget', 'Stop warning about a backup that was ended on purpose. Its files stay.', 'none');
}

function replayOptions(command: Command): Command {
  return command
    .option('--machines <file>', 'the module with your own state machines, as the learners have it')
    .option('--without <log...>', 'leave these logs out')
    .option('--scratch <dir>', 'where a temporary copy of the data is made (default: TMPDIR)');
}
