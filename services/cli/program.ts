/** Builds the command line from the declarations in `commands/`, and runs it. */
import { Command, CommanderError } from '@commander-js/extra-typings';
import type { CommandUnknownOpts } from '@commander-js/extra-typings';
import { VERSION } from '#shared/process/version.ts';
import { backupCommands } from './commands/backup.ts';
import { certCommands } from './commands/cert.ts';
import { acceptorCommands, configurationCommands } from './commands/change.ts';
import { clusterCommands } from './commands/cluster.ts';
import { counterCommands } from './commands/counter.ts';
import { demoCommands } from './commands/demo.ts';
import { faultCommands } from './commands/fault.ts';
import { historyCommand } from './commands/history.ts';
import { hostCommands } from './commands/host.ts';
import { initCommand } from './commands/init.ts';
import { journalCommands } from './commands/journal.ts';
import { kvCommands } from './commands/kv.ts';
import { logCommand, subscribeCommand } from './commands/log.ts';
import { askCommand, executeCommand } from './commands/machine.ts';
import { machineCommands } from './commands/machine-list.ts';
import { leaderCommands, learnerCommands } from './commands/operate.ts';
import { proposeCommand } from './commands/propose.ts';
import { quorumCommand } from './commands/quorum.ts';
import { importCommand, snapshotCommands } from './commands/snapshot.ts';
import { logsCommand, statusCommand } from './commands/status.ts';
import { storeCommands } from './commands/store.ts';
import { topCommand } from './commands/top.ts';
import { traceCommand } from './commands/trace.ts';
import { zoneCommands } from './commands/zone.ts';
import { completionCommand } from './completion.ts';
import type { Declaration } from './declare.ts';
import { EXIT, EXIT_HELP, PartialError, errorLine, exitCodeOf, nothingDone } from './exit.ts';
import { CLUSTER_FLAGS } from './flags.ts';
import type { Io } from './io.ts';

/** The commands, under their headings in `synodctl --help`. */
const COMMANDS: Readonly<Record<string, readonly Declaration[]>> = {
  'Set up a cluster:': [initCommand, certCommands, quorumCommand],
  'Use stores (etcd API):': [kvCommands, storeCommands],
  'Use logs:': [proposeCommand, logCommand, subscribeCommand, logsCommand],
  'Use state machines:': [counterCommands, executeCommand, askCommand, machineCommands],
  'Inspect a cluster:': [statusCommand, topCommand, historyCommand, traceCommand, journalCommands],
  'Change members:': [
    hostCommands,
    zoneCommands,
    acceptorCommands,
    learnerCommands,
    leaderCommands,
    configurationCommands,
  ],
  'Back up, restore and migrate:': [snapshotCommands, backupCommands, clusterCommands, importCommand],
  'Experiment:': [demoCommands, faultCommands],
  'Help:': [completionCommand],
};

/** Runs one command line, given without `node` and the program's name. Resolves to the exit code, and never rejects. */
export async function run(argv: readonly string[], io: Io): Promise<number> {
  let code: number = EXIT.ok;
  const change = { begun: false };
  const changing = (): void => {
    if (!change.begun && io.signal.aborted) throw nothingDone();
    change.begun = true;
    io.changing?.();
  };
  const program = programOf({ ...io, changing }, (result) => (code = result));
  try {
    await program.parseAsync([...argv], { from: 'user' });
    return code;
  } catch (error) {
    // Commander has already printed the usage error, or the help that was requested.
    if (error instanceof CommanderError) return error.exitCode === 0 ? EXIT.ok : EXIT.usage;
    // After Ctrl-C, print no error unless the command may have changed something. Commands that normally end with
    // Ctrl-C, such as `subscribe`, do not get here.
    if (io.signal.aborted && !change.begun && !(error instanceof PartialError)) return EXIT.interrupted;
    io.err(errorLine(error, argv.includes('--json')));
    return exitCodeOf(error);
  }
}

/** Builds the tree of commands for one run. `done` receives the exit code of the command. */
export function programOf(io: Io, done: (code: number) => void): CommandUnknownOpts {
  const program = new Command('synodctl')
    .description('Set up, use, inspect and operate a Synod cluster.')
    .version(VERSION, '--version', 'print the version')
    .helpOption('-h, --help', 'show this help')
    .exitOverride()
    .configureOutput({
      writeOut: (text) => {
        io.out(text.replace(/\n$/, ''));
      },
      writeErr: (text) => {
        io.err(text.replace(/\n$/, ''));
      },
      outputError: (text, write) => {
        write(text.replace(/^error: /, 'synodctl: '));
      },
    })
    // List commands without their arguments, which would leave too little room to wrap the summaries at 80 columns.
    .configureHelp({ subcommandTerm: (command) => command.name() })
    .showHelpAfterError('(see --help)')
    .enablePositionalOptions()
    .addHelpText('after', `\nExample:\n  synodctl propose hello\n${EXIT_HELP}`);
  for (const option of CLUSTER_FLAGS.options) program.addOption(option);
  for (const [heading, declarations] of Object.entries(COMMANDS)) {
    program.commandsGroup(heading);
    for (const add of declarations) add(program, { io, done });
  }
  return program.helpCommand('help [command]', 'Show the help of a command.');
}
