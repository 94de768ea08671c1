/** The command line: which commands there are, what each takes, and how each is shown in `--help`. */
import { Argument, Command, CommanderError, Option } from 'commander';
import { initCertificates, issueNamed, revokeNamed, showCertificates } from './commands/cert.ts';
import type { CertOptions } from './commands/cert.ts';
import type { ChangeOptions } from './commands/change.ts';
import { addToCounter, clearCounters, getCounter, setCounter, showCounters } from './commands/counter.ts';
import type { CounterOptions } from './commands/counter.ts';
import { DEMOS } from '../../shared/ops/demo/demos.ts';
import { demo } from './commands/demo.ts';
import type { DemoOptions } from './commands/demo.ts';
import { delay, drop, heal, list, partition } from './commands/fault.ts';
import type { FaultOptions } from './commands/fault.ts';
import { history } from './commands/history.ts';
import type { HistoryOptions } from './commands/history.ts';
import { dump, verify } from './commands/journal.ts';
import { showLog, subscribe } from './commands/log.ts';
import { ask, execute } from './commands/machine.ts';
import type { LogOptions } from './commands/log.ts';
import { forgetLearner, moveLeader } from './commands/operate.ts';
import { propose } from './commands/propose.ts';
import type { ProposeOptions } from './commands/propose.ts';
import { quorum } from './commands/quorum.ts';
import { endLog, keepOfLog, showRetention, trimLog } from './commands/retention.ts';
import type { RetentionOptions } from './commands/retention.ts';
import type { QuorumOptions } from './commands/quorum.ts';
import { logs, status } from './commands/status.ts';
import type { StatusOptions } from './commands/status.ts';
import { createStore, deleteStore, listStores, setStore } from './commands/store.ts';
import type { StoreOptions } from './commands/store.ts';
import { listMachines } from './commands/machine-list.ts';
import { moveStore } from './commands/store-move.ts';
import type { MoveOptions as StoreMoveOptions } from './commands/store-move.ts';
import { top } from './commands/top.ts';
import type { TopOptions } from './commands/top.ts';
import { trace } from './commands/trace.ts';
import type { TraceOptions } from './commands/trace.ts';
import { VERSION } from '../../shared/process/version.ts';
import { readName } from '../../shared/ops/text.ts';
import { SHELLS } from './completion.ts';
import { contextOf } from './context.ts';
import type { Context } from './context.ts';
import { EXIT, EXIT_HELP, PartialError, errorLine, exitCodeOf, nothingDone } from './exit.ts';
import type { Io } from './io.ts';
import { backupCommands } from './program-backup.ts';
import { changeCommands } from './program-change.ts';
import { hostCommands } from './program-hosts.ts';
import { initCommand } from './program-init.ts';
import { givenTo, storeCommands } from './program-store.ts';
import type { Add } from './program-store.ts';
import type { RestoreOptions } from './restore/plan.ts';

/** Runs one command line (without node and the program's name). Resolves to the exit code; never fails. */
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
    // Commander has printed what is wrong, or the help that was asked for.
    if (error instanceof CommanderError) return error.exitCode === 0 ? EXIT.ok : EXIT.usage;
    // An interrupted command is silent, unless it may have changed something. Those whose usual end is Ctrl-C do not throw.
    if (io.signal.aborted && !change.begun && !(error instanceof PartialError)) return EXIT.interrupted;
    io.err(errorLine(error, argv.includes('--json')));
    return exitCodeOf(error);
  }
}

/** Wherever a log is named, a name with control characters can be given in the quoted form of the tables. */
function readLogNames(command: Command): void {
  const { log, without } = command.opts<{ log?: string; without?: string[] }>();
  const [first] = command.args;
  if (log !== undefined && log !== readName(log)) command.setOptionValueWithSource('log', readName(log), 'cli');
  if (without !== undefined) command.setOptionValueWithSource('without', without.map(readName), 'cli');
  if (first !== undefined && command.registeredArguments[0]?.name() === 'log') command.args[0] = readName(first);
}

export function programOf(io: Io, done: (code: number) => void): Command {
  const program = new Command('synodctl')
    .description('Synod from the command line: propose values, read logs, look at a cluster and operate it.')
    .version(VERSION, '--version', 'print the version')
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
    .configureHelp({ groupItems })
    .showHelpAfterError('(see --help)')
    .enablePositionalOptions()
    .hook('preAction', (_, command) => {
      readLogNames(command);
    })
    .addHelpText('after', `\nExample:\n  synodctl propose hello\n${EXIT_HELP}`);
  clusterOptions(program);
  const add: Add = (parent, usage, about, example) =>
    parent
      .command(usage)
      .description(about)
      .exitOverride()
      .addHelpText('after', `\nExample:\n  ${example.join('\n  ')}\n${EXIT_HELP}`);
  /** An action that speaks to a cluster; options before the command's name count, too. */
  const cluster =
    (run: Action) =>
    async (...given: unknown[]): Promise<void> => {
      const command = given[given.length - 1] as Command;
      const options = givenTo(command) as Options;
      done(await run(command.args, options, await contextOf(options, io)));
    };
  valueCommands(program, add, cluster);
  storesCommands(program, add, cluster);
  counterCommands(program, add, cluster);
  machineCommands(program, add, cluster);
  storeCommands(program, add, io, done);
  backupCommands(program, add, io, done, clusterOptions);
  clusterCommands(program, add, cluster);
  operatorCommands(program, add, cluster);
  traceCommand(program, add, cluster);
  demoCommands(program, add, cluster);
  faultCommands(program, add, cluster);
  localCommands(program, add, io, done);
  changeCommands(program, quorumCommand(program, add, io, done), add, (command, action) =>
    clusterOptions(command).action(cluster(action)),
  );
  hostCommands(program, add, io, done, clusterOptions);
  initCommand(program, add, io, done);
  certCommands(program, add, io, done);
  completionCommand(program, add, io);
  return program;
}

/** What commander hands over; each command reads what it declared. */
type Options = ProposeOptions &
  LogOptions &
  StatusOptions &
  HistoryOptions &
  TopOptions &
  TraceOptions &
  DemoOptions &
  CounterOptions &
  RetentionOptions &
  StoreOptions &
  StoreMoveOptions &
  ChangeOptions &
  FaultOptions & { readonly force?: boolean };
type Action = (args: string[], options: Options, context: Context) => Promise<number>;
type Cluster = (run: Action) => (...given: unknown[]) => Promise<void>;

function clusterOptions(command: Command): Command {
  return command
    .option(
      '--endpoints <list>',
      'ROLE=HOST:PORT,… or ROLE=dns:HOST:PORT of proposers, learners, acceptors and the store (SYNOD_ENDPOINTS)',
    )
    .option('--port-base <n>', 'the local cluster on this port base (SYNOD_PORT_BASE; default 7000)')
    .option('--timeout <seconds>', 'time limit of the command (default 5)')
    .option('--tls-ca <file>', 'connect over TLS: the authorities of the cluster (SYNOD_TLS_CA)')
    .option('--tls-cert <file>', 'your certificate (SYNOD_TLS_CERT)')
    .option('--tls-key <file>', 'its private key (SYNOD_TLS_KEY)')
    .option('--json', 'print JSON, one object a line');
}

function logOption(): Option {
  return new Option('-l, --log <name>', 'the log').default('default');
}

function valueCommands(program: Command, add: Add, cluster: Cluster): void {
  clusterOptions(
    add(
      program,
      'propose [value...]',
      'Propose values; prints the log, slot, ballot and value of each that is chosen.',
      [
        'synodctl propose hello',
        'synodctl propose --log orders --file orders.txt',
        'synodctl propose --protocol basic --log primary node-1',
        'synodctl propose --protocol fast --log events click --json',
        'synodctl propose --protocol fast --decree --log leader-of-eu node-2',
      ],
    ),
  )
    .addOption(logOption())
    .option(
      '--protocol <name>',
      'multi: the next slot of the log; basic: a decree, which uses only slot 0; fast: the next slot, without a leader',
      'multi',
    )
    .option('--decree', 'with fast: decide a decree, which uses only slot 0')
    .option(
      '-f, --file <path>',
      'read values from a file in UTF-8, one per line; - is standard input; --timeout then limits each answer (default 60)',
    )
    .option('--base64', 'values are given and shown as base64')
    .option('--progress', 'also print which acceptors promised and voted, live')
    .addOption(
      new Option('-q, --quiet', 'print only errors, and the value of a decree that is not yours').conflicts('progress'),
    )
    .action(cluster((values, options, context) => propose(values, options, context)));
  const reading = (command: Command, from: string, limit: string): Command =>
    clusterOptions(command)
      .addOption(logOption())
      .option('--from <slot>', `the first slot (default ${from})`)
      .option('--limit <n>', `maximum number of entries (default ${limit})`)
      .option('--all', 'include no-ops, duplicates and sessions')
      .option('--base64', 'show values as base64');
  const log = add(program, 'log', 'Show the chosen values of a log, slot by slot.', [
    'synodctl log --log orders --from 100 --limit 20',
    'synodctl log --log orders --tail 10',
  ]);
  reading(log, '0', '100')
    .addOption(
      new Option('--tail <n>', 'show only the last n entries; not with --from or --limit').conflicts(['from', 'limit']),
    )
    .option('--local', 'read what one learner has, without asking a quorum where the log ends')
    .action(cluster((_args, options, context) => showLog(options, context)));
  retentionCommands(log, add, cluster);
  log.showHelpAfterError('(see --help; to name a log, use --log)');
  const following = add(program, 'subscribe', 'Show the new values of a log as they are applied, until Ctrl-C.', [
    'synodctl subscribe --log orders',
    'synodctl subscribe --log orders --from 0',
  ]);
  reading(following, 'the end of the log', 'no limit').action(
    cluster((_args, options, context) => subscribe(options, context)),
  );
}

function retentionCommands(log: Command, add: Add, cluster: Cluster): void {
  clusterOptions(
    add(log, 'trim <log>', 'Drop the oldest entries of a log for good, at all learners.', [
      'synodctl log trim orders --below 100000',
    ]),
  )
    .option('--below <slot>', 'the first slot that stays')
    .option('--yes', 'do not ask for confirmation at a terminal')
    .action(cluster(([name = ''], options, context) => trimLog(name, options, context)));
  clusterOptions(
    add(
      log,
      'keep <log>',
      'Keep only the latest entries of a log from now on. A limit that is not named stays; none lifts one.',
      ['synodctl log keep orders --slots 1000000 --bytes 1GiB', 'synodctl log keep orders --slots none'],
    ),
  )
    .option('--slots <n>', 'keep the latest n slots (up to 255 more may remain), or none')
    .option('--bytes <size>', 'keep about this many bytes on disk, such as 512MiB, or none')
    .action(cluster(([name = ''], options, context) => keepOfLog(name, options, context)));
  clusterOptions(
    add(log, 'end <log>', 'Remove a whole log for good. No log can have its name again.', [
      'synodctl log end orders-2024',
    ]),
  )
    .option('--empty', 'also if it has no values, or acceptors cannot inherit it')
    .option('--yes', 'do not ask for confirmation at a terminal')
    .action(cluster(([name = ''], options, context) => endLog(name, options, context)));
  clusterOptions(add(log, 'kept', 'Show the limits that were set for logs.', ['synodctl log kept'])).action(
    cluster((_args, _options, context) => showRetention(context)),
  );
}

function counterCommands(program: Command, add: Add, cluster: Cluster): void {
  const counter = program
    .command('counter')
    .description('Named counters: a small state machine on the learners.')
    .exitOverride();
  clusterOptions(
    add(counter, 'add <name> [n]', 'Add to a counter; prints its new value.', [
      'synodctl counter add visits',
      'synodctl counter add tickets -2 --at-least 0',
    ]),
  )
    .option('--at-least <n>', 'only if the result is not below this (exit code 1 if it is)')
    .action(cluster(([name = '', n], options, context) => addToCounter(name, n, options, context)));
  clusterOptions(add(counter, 'set <name> <n>', 'Set a counter.', ['synodctl counter set mode 2 --if 1']))
    .option('--if <n>', 'only if it has this value now (exit code 1 if not)')
    .action(cluster(([name = '', n = ''], options, context) => setCounter(name, n, options, context)));
  clusterOptions(
    add(counter, 'get <name>', 'Show a counter; one that was never set is 0.', ['synodctl counter get visits']),
  ).action(cluster(([name = ''], _options, context) => getCounter(name, context)));
  clusterOptions(
    add(counter, 'list [prefix]', 'List all counters, or those whose names start so.', ['synodctl counter list']),
  ).action(cluster(([prefix = ''], _options, context) => showCounters(prefix, context)));
  clusterOptions(
    add(counter, 'clear [prefix]', 'Remove all counters whose names start so.', ['synodctl counter clear temp.']),
  )
    .option('--all', 'remove all counters')
    .action(cluster(([prefix = ''], options, context) => clearCounters(prefix, options, context)));
}

function storesCommands(program: Command, add: Add, cluster: Cluster): void {
  const store = program
    .command('store')
    .description('The stores for clients of etcd: each has its own keys, users, leader and port.')
    .exitOverride();
  const limits = (command: Command): Command =>
    clusterOptions(command)
      .option('--quota <size>', 'the size of its keys and values, above which it takes no more')
      .option('--keep-time <time>', 'how long its earlier revisions can be read, such as 1h')
      .option('--keep-revisions <n>', 'the same by their number')
      .option('--rate <n>', 'the most writes a second at each learner; further ones get too many requests')
      .option('--ca <file>', "the store's own authority: only its certificates and operators are let in");
  limits(
    add(store, 'create <name>', 'Create an empty store; prints where its clients connect.', [
      'synodctl store create orders',
      'synodctl store create tests --quota 64MiB --keep-revisions 1000',
      'synodctl store create shop --group large --owner ann',
    ]),
  )
    .option('--group <name>', 'the group of learners that holds it (default: default)')
    .option('--owner <name>', 'turn login on, with the certificate of this name as root')
    .option(
      '--port-offset <n>',
      'take the port of a deleted store, n above that of the default one (default: a port that no store had)',
    )
    .action(cluster(([name = ''], options, context) => createStore(name, options, context)));
  limits(
    add(
      store,
      'set <name>',
      'Change limits of a store. Those that are not named stay; none lifts one, so that the setting of the learners applies.',
      ['synodctl store set orders --quota 4GiB', 'synodctl store set orders --keep-revisions none'],
    ),
  ).action(cluster(([name = ''], options, context) => setStore(name, options, context)));
  clusterOptions(
    add(
      store,
      'move <name> <group>',
      'Copy a store to another group of learners while it serves. Naming its own group calls a move off.',
      ['synodctl store move orders large', 'synodctl store move orders large --finish'],
    ),
  )
    .option('--finish', 'then take the old group away: it stops serving the store, and drops its data')
    .option('--force', 'also to a group in which the store survives fewer losses')
    .action(cluster(([name = '', group = ''], options, context) => moveStore(name, group, options, context)));
  clusterOptions(
    add(store, 'list', 'List the stores: where their clients connect, their groups, sizes and rates.', [
      'synodctl store list',
    ]),
  ).action(cluster((_args, _options, context) => listStores(context)));
  clusterOptions(
    add(store, 'delete <name>', 'Delete a store with all its keys, for good.', ['synodctl store delete tests']),
  )
    .option('--yes', 'do not ask for confirmation at a terminal')
    .action(cluster(([name = ''], options, context) => deleteStore(name, options, context)));
}

function machineCommands(program: Command, add: Add, cluster: Cluster): void {
  for (const [name, about, example, run] of [
    [
      'execute <machine> <command>',
      'Have a state machine execute a command; prints its result.',
      `synodctl execute counters '{"add":"visits"}'`,
      execute,
    ],
    [
      'ask <machine> <question>',
      'Ask a state machine; changes nothing.',
      `synodctl ask counters '{"get":"visits"}'`,
      ask,
    ],
  ] as const)
    clusterOptions(add(program, name, about, [example]))
      .option('--base64', 'what is sent and shown is base64')
      .action(cluster(([machine = '', given = ''], options, context) => run(machine, given, options, context)));
  const machine = program.command('machine').description('See the state machines of the learners.').exitOverride();
  clusterOptions(
    add(machine, 'list', "List each learner's state machines, with their versions and the hash of their module.", [
      'synodctl machine list',
    ]),
  ).action(cluster((_args, _options, context) => listMachines(context)));
}

function clusterCommands(program: Command, add: Add, cluster: Cluster): void {
  clusterOptions(
    add(program, 'logs', 'List all logs with their leaders, ballots and watermarks.', ['synodctl logs --all --json']),
  )
    .option('--all', "include Synod's own logs")
    .option('--limit <n>', 'maximum number of logs (default 1000)')
    .action(cluster((_args, options, context) => logs(options, context)));
  clusterOptions(
    add(
      program,
      'status',
      'Show whether clients can read and write (exit code 1 if not), and the state of all members and logs.',
      ['synodctl status', 'synodctl status --log orders --json'],
    ),
  )
    .option('-l, --log <name>', 'only this log')
    .option('--all', "include Synod's own logs")
    .option('--limit <n>', 'maximum number of logs (default 20)')
    .action(cluster((_args, options, context) => status(options, context)));

  clusterOptions(
    add(program, 'history', 'Show the outcome of recent proposals, or the details of one.', [
      'synodctl history --log orders',
      'synodctl history --id 0da05b6e:1007:1',
      'synodctl history --log orders --slot 17',
    ]),
  )
    .option('-l, --log <name>', 'only this log')
    .option(
      '--id <id>',
      'one proposal, CLIENT:SESSION:SEQUENCE, or CLIENT for a decree; learners and acceptors are asked as well',
    )
    .option('--slot <slot>', 'only proposals that were chosen or sent in this slot; needs --log')
    .option('--limit <n>', 'show only so many of the newest proposals (default 20)')
    .option('--all', 'include session openings that succeeded')
    .action(cluster((_args, options, context) => history(options, context)));

  clusterOptions(
    add(
      program,
      'top',
      'Show a live view of the cluster: roles, leaders, rates, latencies and queues. Press q to quit.',
      ['synodctl top', 'synodctl top --once --json'],
    ),
  )
    .option('--once', 'print one screen after one interval, and exit')
    .option('--interval <time>', 'refresh interval, over which rates are measured (default 1s)')
    .action(cluster((_args, options, context) => top(options, context)));
}

function operatorCommands(program: Command, add: Add, cluster: Cluster): void {
  const leader = program.command('leader').description('Move the leadership of a log.').exitOverride();
  clusterOptions(
    add(
      leader,
      'move <log> <proposer>',
      'Move the leadership of a log to another proposer, such as 2 or proposer-2, or to any.',
      ['synodctl leader move orders 2'],
    ),
  ).action(cluster(([log = '', to = ''], _options, context) => moveLeader(log, to, context)));

  const learner = program.command('learner').description('Forget a learner that will not come back.').exitOverride();
  clusterOptions(
    add(
      learner,
      'forget <learner>',
      'Take a learner off the list of members, given by its number or the id of its disk.',
      ['synodctl learner forget 2'],
    ),
  )
    .option(
      '--force',
      'even if too few disks remain for values that acceptors have dropped, or the disk may have the only sound copy of a log',
    )
    .action(cluster(([id = ''], options, context) => forgetLearner(id, options.force ?? false, context)));
}

function traceCommand(program: Command, add: Add, cluster: Cluster): void {
  clusterOptions(
    add(program, 'trace', 'Show the events of all members in one sequence, live, until Ctrl-C.', [
      'synodctl trace --log orders',
      'synodctl trace --propose hello --chart',
      'synodctl trace --log orders --for 10s --svg orders.svg',
      'synodctl trace --log orders --id 0dad1b6e71458c6c8fbdf83ad72084a1:17:3',
    ]),
  )
    .option('-l, --log <name>', 'only this log (default: all; with --propose: default)')
    .option('--id <id>', 'only this proposal, CLIENT:SESSION:SEQUENCE; --log adds the campaigns of its log')
    .option('--propose <value>', 'propose this value, and show what happens to it until it is applied')
    .option('--for <time>', 'end after this time, such as 10s')
    .option('--chart', 'as a message-sequence chart: a lane for each member')
    .option('--svg <file>', 'write such a chart as a picture at the end')
    .option('--all', "include heartbeats, every sync and Synod's own logs")
    .action(cluster((_args, options, context) => trace(options, context)));
}

function demoCommands(program: Command, add: Add, cluster: Cluster): void {
  const parent = program
    .command('demo')
    .description(
      'Demonstrate Paxos on the running cluster and explain what its members do; for clusters started with --faults.',
    )
    .exitOverride();
  for (const [name, { about }] of Object.entries(DEMOS))
    clusterOptions(add(parent, name, about.en, [`synodctl demo ${name}`, `synodctl demo ${name} --fast`]))
      .option('--fast', 'without the pauses for reading')
      .option('--svg <file>', 'write what happened as a picture at the end')
      .action(cluster((_args, options, context) => demo(name, options, context)));
}

function faultCommands(program: Command, add: Add, cluster: Cluster): void {
  const fault = program
    .command('fault')
    .description('Cut, drop or delay messages between members; for clusters started with --faults.')
    .exitOverride();
  const lasting = (command: Command): Command =>
    clusterOptions(command).option(
      '--for <time>',
      'how long the fault lasts, such as 10s (default: until it is healed)',
    );
  const onTheWay = (command: Command): Command =>
    lasting(command).option('--both-ways', 'also messages from the second side to the first');
  lasting(
    add(fault, 'partition <who...>', 'Cut members off from one another: A[,B…] from C[,D…].', [
      'synodctl fault partition acceptor-1 from proposer-1,proposer-2',
      'synodctl fault partition proposer-1,acceptor-1 from all --for 10s',
      'synodctl fault partition acceptor-1 from learners --one-way',
    ]),
  )
    .option('--one-way', 'only drop messages from the first side to the second')
    .action(cluster((words, options, context) => partition(words, options, context)));
  onTheWay(
    add(fault, 'drop <share> <who...>', 'Drop a share of the messages: SHARE A[,B…] to C[,D…].', [
      'synodctl fault drop 30% proposers to acceptor-1',
    ]),
  ).action(cluster((words, options, context) => drop(words, options, context)));
  onTheWay(
    add(fault, 'delay <time> <who...>', 'Delay messages without reordering them: TIME A[,B…] to C[,D…].', [
      'synodctl fault delay 50ms --jitter 20ms proposer-1 to acceptors',
    ]),
  )
    .option('--jitter <time>', 'add a random delay of up to this to each message')
    .action(cluster((words, options, context) => delay(words, options, context)));
  clusterOptions(
    add(fault, 'heal [id...]', 'End the given faults, or all, at every member.', [
      'synodctl fault heal',
      'synodctl fault heal 3f9a01',
    ]),
  ).action(cluster((ids, _options, context) => heal(ids, context)));
  clusterOptions(add(fault, 'list', 'List the active faults of each member.', ['synodctl fault list'])).action(
    cluster((_args, _options, context) => list(context)),
  );
}

function localCommands(program: Command, add: Add, io: Io, done: (code: number) => void): void {
  const journal = program.command('journal').description("Inspect an acceptor's journal files.").exitOverride();
  for (const [name, about, example, run] of [
    [
      'verify',
      'Read every record of every journal in the folder, and report whether the acceptor would start.',
      'synodctl journal verify data/acceptor-1',
      verify,
    ],
    ['dump', 'Print every record, oldest first.', 'synodctl journal dump data/acceptor-1 --json', dump],
  ] as const)
    add(journal, `${name} <dir>`, about, [example])
      .option('--json', 'print JSON')
      .action(async (folder: string, options: { json?: boolean }) => {
        done(await run(folder, options, io));
      });
  const made = program.command('cluster').description('Offline work on a stopped cluster.').exitOverride();
  add(made, 'restore <dir>', "Create a new cluster from a stopped learner's folder, if the acceptors are lost.", [
    'synodctl cluster restore data/learner-1 --dry-run',
    'synodctl cluster restore data/learner-1 --into data-new --cluster new',
    'synodctl cluster restore data/learner-1,data/learner-4 --dry-run   # one of each group',
  ])
    .option('--into <dir>', 'the folder for the new data: acceptor-N, learner-N and init.json')
    .option('--cluster <id>', 'the id of the new cluster, which was never used before; new generates one')
    .option('--acceptors <n>', 'number of acceptors of the new cluster, or their ids: 3, or 1,2,5 (default 3)')
    .option('--quorum <system>', 'its quorum system (default majority; see synodctl quorum)')
    .option('--learner <n>', 'the number of the restored learner (default: its old one)')
    .option(
      '--without <log...>',
      "leave these logs out, because they are damaged; '#0' skips the scan for logs, and may miss some",
    )
    .option('--relist-stores', 'replace a damaged list of stores; they keep their keys')
    .option('--dry-run', 'only show what the learner holds, and which logs are damaged')
    .option('--yes', 'do not ask for confirmation')
    .option('--json', 'print JSON')
    .action(async (folder: string, options: RestoreOptions) => {
      // It uses LMDB, which takes a while to load.
      const { restoreCluster } = await import('./restore/run.ts');
      done(await restoreCluster(folder, options, io));
    });
}

function quorumCommand(program: Command, add: Add, io: Io, done: (code: number) => void): Command {
  return add(program, 'quorum [system]', 'Show which quorum systems are safe, and how many losses each tolerates.', [
    'synodctl quorum --acceptors 5',
    'synodctl quorum --acceptors 4 --q1 3 --q2 2',
    'synodctl quorum --grid 2x3',
    'synodctl quorum --weights 1=2,2=1,3=1 --q1 3 --q2 2',
    'synodctl quorum --sets 1+2,3+4/1+3,2+4',
    'synodctl quorum weighted:1=2,2=1,3=1:3,2 --json',
  ])
    .option('--acceptors <n>', 'number of acceptors, 3 to 7 (default: those that the system names, or 3)')
    .option(
      '--q1 <n>',
      'how many acceptors (or how much weight) must promise: to elect a leader, and for linearizable reads',
    )
    .option('--q2 <n>', 'how many must vote to choose a value')
    .option('--qf <n>', 'how many must vote to choose a value at a fast ballot (default: as few as is safe)')
    .option('--grid <RxC>', 'rows x columns: one acceptor of each column must promise, and a whole column must vote')
    .option('--weights <list>', 'ID=WEIGHT,…: --q1, --q2 and --qf are then sums of weights')
    .option('--sets <sets>', 'ID+ID,…/ID+ID,…[/ID+ID,…]: the sets that promise / choose / choose fast')
    .option('--json', 'print JSON, one object a system')
    .action((system: string | undefined, options: QuorumOptions) => {
      done(quorum(system, options, io));
    });
}

function completionCommand(program: Command, add: Add, io: Io): void {
  add(program, 'completion', 'Print a script with which bash, zsh or fish completes commands and flags.', [
    'eval "$(synodctl completion bash)"    # in ~/.bashrc',
    'eval "$(synodctl completion zsh)"     # in ~/.zshrc, after compinit',
    'synodctl completion fish > ~/.config/fish/completions/synodctl.fish',
  ])
    .addArgument(new Argument('<shell>', 'the shell').choices(Object.keys(SHELLS)))
    .action((shell: keyof typeof SHELLS) => {
      io.out(SHELLS[shell](program));
    });
}

function certCommands(program: Command, add: Add, io: Io, done: (code: number) => void): void {
  const cert = program
    .command('cert')
    .description('Make, renew, revoke and check the certificates of a cluster that uses TLS.')
    .exitOverride();
  add(cert, 'init', 'Create a certificate authority, and certificates for all members, an operator and a client.', [
    "synodctl cert init --cluster shop --dir certs --acceptors '1-3=acceptor-*.example.com:7101' \\",
    "  --proposers '1-2=proposer-*.example.com:7201' --learners '1-2=learner-*.example.com:7301'",
  ])
    .option('--cluster <id>', 'the id of the cluster')
    .option('--dir <dir>', 'the folder for the certificates and keys; existing files are never overwritten')
    .option('--acceptors <list>', 'the acceptors, as the roles have them: ID=HOST:PORT,… or 1-3=HOST-*:PORT')
    .option('--proposers <list>', 'the proposers')
    .option('--learners <list>', 'the learners')
    .option(
      '--days <n>',
      'how long the certificates are valid (default 365); the authority is always valid for 3650 days',
    )
    .option('--json', 'print JSON, one object per certificate')
    .action(async (options: CertOptions) => {
      done(await initCertificates(options, io));
    });
  add(cert, 'issue <name...>', 'Create or renew certificates, signed by the authority in --dir.', [
    'synodctl cert issue acceptor/3 --dir certs',
    'synodctl cert issue acceptor/4 --dir certs --hosts acceptor-4.example.com,10.0.0.14',
    'synodctl cert issue operator/ann client/shop reader/prometheus --dir certs --days 90',
    'synodctl cert issue tenant/shop.ann --dir certs',
  ])
    .option('--dir <dir>', 'the folder of the authority, or of synodctl init; each name gets a folder with its files')
    .option(
      '--hosts <list>',
      'names and IP addresses of the member (default: those of the certificate that is renewed)',
    )
    .option('--days <n>', 'how long they are valid (default 365)')
    .option('--json', 'print JSON, one object per certificate')
    .action(async (names: string[], options: CertOptions) => {
      done(await issueNamed(names, options, io));
    });
  add(
    cert,
    'revoke [name...]',
    'Revoke all certificates of these names, or the one in --file, in the ca.crt of --dir.',
    [
      'synodctl cert revoke acceptor/3 --dir certs',
      'synodctl cert revoke --file certs/client-shop/tls.crt --dir certs',
    ],
  )
    .option('--dir <dir>', 'the folder of the authority')
    .option('--file <file>', 'one certificate; its owner can get a new one')
    .action(async (names: string[], options: CertOptions) => {
      done(await revokeNamed(names, options, io));
    });
  add(
    cert,
    'show <file...>',
    'Show certificates. Exit code 1 if one has expired, expires within 14 days, or does not match its key; or if a ca.crt in its folder has not signed it, or revokes it.',
    ['synodctl cert show certs/*/tls.crt'],
  )
    .option('--json', 'print JSON, one object per certificate')
    .action((files: string[], options: CertOptions) => {
      done(showCertificates(files, options, io));
    });
}

/** `--help` shows a command's own flags first, then these, which most commands have. */
const COMMON = new Set('endpoint endpoints user port-base timeout tls-ca tls-cert tls-key json help'.split(' '));

/** Commander's `groupItems`, which it calls for flags and for commands. Empty groups are not shown. */
function groupItems<T extends Command | Option>(
  _all: T[],
  visible: T[],
  headingOf: (item: T) => string,
): Map<string, T[]> {
  const common = visible.filter((item) => item instanceof Option && COMMON.has(item.name()));
  const others = visible.filter((each) => !common.includes(each));
  return Map.groupBy(others, headingOf).set('Common options:', common);
}
