/** The command line of `synodctl init`. */
import { Option } from 'commander';
import type { Command } from 'commander';
import type { InitOptions } from './commands/init.ts';
import type { Io } from './io.ts';
import { WITNESS } from './program-hosts.ts';
import type { Add } from './program-store.ts';

export function initCommand(program: Command, add: Add, io: Io, done: (code: number) => void): void {
  add(
    program,
    'init [hosts...]',
    'Create a cluster: its id, settings and certificates. Run it again to resume, or to renew.',
    [
      'synodctl init --dir prod 10.0.0.1 10.0.0.2 10.0.0.3',
      'synodctl init --dir prod east=10.0.0.1 east=10.0.0.2 west=10.1.0.1 west=10.1.0.2 --witness cloud=10.2.0.1',
      "synodctl init --dir prod --acceptors '1-3=10.0.0.*:7101' --proposers '1-3=10.0.0.*:7201' \\",
      "  --learners '1-3=10.0.0.*:7301'",
    ],
  )
    .option('--dir <dir>', 'the folder for the record, the settings and the keys')
    .option(...WITNESS)
    .option(
      '--group <group=hosts>',
      'put the learners of these hosts into a group: GROUP=HOST,…; may be repeated',
      (group: string, before: readonly string[] | undefined): string[] => [...(before ?? []), group],
    )
    .option(
      '--acceptors <list>',
      'in place of hosts with all roles, the first acceptors: ID=HOST:PORT,… or 1-3=HOST-*:PORT (default: as in cluster.env)',
    )
    .option('--proposers <list>', 'the proposers')
    .option('--learners <list>', 'the learners (default: as in cluster.env, or one beside each acceptor)')
    .option('--name <name>', 'how the id of a new cluster begins', 'synod')
    .option('--cluster <id>', 'create no cluster, but adopt the data of this one, such as that of an earlier release')
    .option(
      '--restored <dir>',
      'go on with the cluster that a restore has written there; clients keep their certificates',
    )
    .option('--hosts <list>', 'further names and IP addresses for the certificates of all members')
    .addOption(
      new Option('--certificates <whose>', 'own: make none, and wait for that of an operator')
        .choices(['made', 'own'])
        .default('made'),
    )
    .addOption(
      new Option('--console <role>', 'what the certificate of the console lets it do')
        .choices(['reader', 'operator'])
        .default('reader'),
    )
    .option('--no-wait', 'only write the files; run it again without this once the acceptors are started')
    .option(
      '--secret <name>',
      'on Kubernetes, instead of --dir: the Secret of the record; SYNOD_ACCEPTORS and SYNOD_CLUSTER stand for the flags',
    )
    .action(async (hosts: string[], options: InitOptions) => {
      const { init } = await import('./commands/init.ts');
      done(await init(hosts, options, io));
    });
}
