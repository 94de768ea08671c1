/** The command lines of `synodctl host` and `synodctl zone`. */
import type { Command } from 'commander';
import type { HostOptions } from './hosts/run.ts';
import type { Io } from './io.ts';
import { givenTo } from './program-store.ts';
import type { Add } from './program-store.ts';

const DIR = ['--dir <dir>', 'the directory of synodctl init, which also says where the cluster is'] as const;
export const WITNESS = [
  '--witness <[zone=]host>',
  'a host with only an acceptor; may be repeated',
  (host: string, before: readonly string[] = []): string[] => [...before, host],
] as const;

/** `clusterOptions` gives a command the options that say where a cluster is. */
export function hostCommands(
  program: Command,
  add: Add,
  io: Io,
  done: (code: number) => void,
  clusterOptions: (command: Command) => Command,
): void {
  const acting = (command: Command, run: (args: string[], options: HostOptions) => Promise<number>): void => {
    clusterOptions(command).action(async () => done(await run(command.args, givenTo(command))));
  };
  const changing = (command: Command): Command =>
    command
      .option('--quorum <system>', 'in the same step, set the quorum system (see synodctl quorum)')
      .option('--dry-run', 'only show what would change')
      .option('--yes', 'do not ask for confirmation')
      .option('--force', 'go on although values may be lost with a learner, or a role does not reach a new acceptor');
  const adding = (command: Command): Command =>
    changing(command.requiredOption(...DIR)).option(
      '--no-wait',
      'only write the directories of the new members; run it again once they are started',
    );
  const [hosts, zones] = [() => import('./commands/host.ts'), () => import('./commands/zone.ts')];

  const host = program
    .command('host')
    .description('Add, replace and remove machines with all their roles, while the cluster runs.')
    .exitOverride();
  acting(
    add(host, 'list', 'Show the hosts with their zones, groups and members.', ['synodctl host list']).option(...DIR),
    async (_, options) => (await hosts()).listHosts(options, io),
  );
  acting(
    adding(
      add(
        host,
        'add [hosts...]',
        'Add machines, each as HOST or ZONE=HOST. It writes their directories, and waits until you have started them.',
        [
          'synodctl host add --dir prod 10.0.0.4 10.0.0.5',
          'synodctl host add --dir prod west=10.1.0.1 --witness cloud=10.2.0.1',
        ],
      ),
    )
      .option(...WITNESS)
      .option('--group <name>', 'the group of their learners (default: default)'),
    async (args, options) => (await hosts()).addHosts(args, options, io),
  );
  acting(
    adding(
      add(
        host,
        'replace <old> [new]',
        'Put a new machine in the place of an old one. Without a new one, take the old one back with empty disks.',
        ['synodctl host replace --dir prod 10.0.0.2 10.0.0.6', 'synodctl host replace --dir prod 10.0.0.2'],
      ),
    ),
    async (args, options) => (await hosts()).replaceHost(args, options, io),
  );
  acting(
    changing(
      add(
        host,
        'remove <hosts...>',
        'Take machines out of the cluster, whether they run or not, and revoke their certificates.',
        ['synodctl host remove --dir prod 10.0.0.4 10.0.0.5'],
      ).requiredOption(...DIR),
    ),
    async (args, options) => (await hosts()).removeHosts(args, options, io),
  );

  const zone = program
    .command('zone')
    .description('Prefer a zone for the leaders, or declare one lost.')
    .exitOverride();
  acting(
    add(zone, 'prefer [zone]', 'Have the proposers of a zone lead, whenever one of them can.', [
      'synodctl zone prefer east',
      'synodctl zone prefer --none',
    ])
      .option('--none', 'prefer no zone')
      .option(...DIR),
    async ([name], options) => (await zones()).preferZone(name, options, io),
  );
  acting(
    changing(
      add(
        zone,
        'lost <zone>',
        'Remove all members of a zone that will not come back. With --dir, also revoke their certificates.',
        ['synodctl zone lost --dir prod west'],
      ).option(...DIR),
    ),
    async ([name = ''], options) => (await zones()).loseZone(name, options, io),
  );
}
