/** The commands that change the acceptors of a running cluster. */
import { InvalidArgumentError } from 'commander';
import type { Command } from 'commander';
import { START } from '../../shared/client/local-ports.ts';
import { change, configurationHistory } from './commands/change.ts';
import type { ChangeOptions, Verb } from './commands/change.ts';
import type { Context } from './context.ts';
import type { Add } from './program-store.ts';

/** Gives a command the options of a cluster, and its action. */
export type Speaking = (
  command: Command,
  run: (args: string[], options: ChangeOptions, context: Context) => Promise<number>,
) => Command;

const FURTHER: Readonly<Record<Verb, readonly [flags: string, about: string]>> = {
  replace: ['--replace <list>', 'in the same step, replace these: ID[=HOST:PORT],…'],
  add: ['--add <list>', 'in the same step, add these: ID[=HOST:PORT],…'],
  remove: ['--remove <list>', 'in the same step, remove these: ID,…'],
  quorum: ['--quorum <system>', 'in the same step, set the quorum system (see synodctl quorum)'],
};

function joined(list: string, before?: string): string {
  return before === undefined ? list : `${before},${list}`;
}

function once(value: string, before?: string): string {
  if (before !== undefined) throw new InvalidArgumentError(`It was already given, as ${before}.`);
  return value;
}

/** `quorum`: the command of that name. */
export function changeCommands(program: Command, quorum: Command, add: Add, speaking: Speaking): void {
  const changing = (verb: Verb, command: Command): void => {
    if (verb === 'replace' || verb === 'add')
      command.option('--address <host:port>', 'where the other members reach it (default: where they expect it)', once);
    for (const [kind, [flags, about]] of Object.entries(FURTHER))
      if (kind !== verb) command.option(flags, about, kind === 'quorum' ? once : joined);
    command
      .option('--dry-run', 'only explain what would change')
      .option('--yes', 'do not ask for confirmation')
      .option('--force', 'go on although some roles do not reach the acceptors that they will need')
      .option('--secret <secret>', "for another user's local cluster: its secret (better: SYNOD_SECRET)")
      .option('--data <dir>', `or the folder of ${START} that holds it`);
    speaking(command, (args, options, context) => change(verb, args, options, context));
  };
  const acceptor = program
    .command('acceptor')
    .description('Replace, add and remove acceptors while the cluster runs.')
    .exitOverride();
  changing(
    'replace',
    add(
      acceptor,
      'replace <id...>',
      'Make an acceptor that runs on an empty disk a member in the place of its lost one.',
      ['synodctl acceptor replace 3', 'synodctl acceptor replace 3 --address other-host:7101'],
    ),
  );
  changing(
    'add',
    add(acceptor, 'add <id...>', 'Make further acceptors members. Start them first, with empty data directories.', [
      'synodctl acceptor add 4 --address host-4:7101 --quorum sizes:3,2',
      'synodctl acceptor add 4=host-4:7101 5=host-5:7101',
    ]),
  );
  changing(
    'remove',
    add(acceptor, 'remove <id...>', 'Take acceptors out of the cluster, whether they run or not.', [
      'synodctl acceptor remove 4 5',
      'synodctl acceptor remove 2 --add 4=host-4:7101',
    ]),
  );
  changing(
    'quorum',
    add(quorum, 'set <system>', 'Change the quorum system of the running cluster.', [
      'synodctl quorum set sizes:4,2',
      'synodctl quorum set majority --remove 4',
    ]),
  );
  const configuration = program
    .command('configuration')
    .description('The acceptors and the quorum system through time.')
    .exitOverride();
  speaking(
    add(configuration, 'history', 'Show who changed the acceptors, how and when: the last 32 configurations.', [
      'synodctl configuration history',
    ]),
    (_args, _options, context) => configurationHistory(context),
  );
}
