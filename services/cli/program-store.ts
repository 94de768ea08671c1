/** The commands of a store, as `synodctl --help` shows them. They speak the API of etcd. All but those that install a state work with an etcd as well. */
import { Option } from 'commander';
import type { Command } from 'commander';
import { alarms, compactStore, deleteKeys, getKeys, putKey, transact, watchKeys } from './commands/kv.ts';
import type { AlarmOptions, CompactOptions, KeysOptions, PutOptions, TxnOptions } from './commands/kv.ts';
import { diffKey, showKeyHistory } from './commands/kv-history.ts';
import { elect, grantLease, lock, renewLease, revokeLease, showLeases } from './commands/kv-lock.ts';
import type { HoldOptions } from './commands/kv-lock.ts';
import { listChanges, showUsage } from './commands/kv-changes.ts';
import { undoKeys } from './commands/kv-undo.ts';
import { importStore, restoreStore, saveStore } from './commands/snapshot.ts';
import type { ImportOptions, ReplaceOptions, SaveOptions } from './commands/snapshot.ts';
import { snapshotStatus } from './commands/snapshot-status.ts';
import type { Io } from './io.ts';
import { storeContextOf } from './store/place.ts';
import type { StoreContext, StoreOptions } from './store/place.ts';

const SKIP_HASH_CHECK = [
  '--skip-hash-check',
  "take a file of etcd without a checksum, such as a member's snap/db",
] as const;

/** Adds a command with an example. */
export type Add = (parent: Command, usage: string, about: string, example: readonly string[]) => Command;

type Options = StoreOptions &
  KeysOptions &
  PutOptions &
  TxnOptions &
  CompactOptions &
  AlarmOptions &
  HoldOptions &
  SaveOptions &
  ReplaceOptions &
  ImportOptions;
type Action = (args: string[], options: Options, context: StoreContext) => Promise<number>;

/** The options of a command and of all commands above it; the nearest counts. An option that was dropped could name the cluster. */
export function givenTo(command: Command): object {
  return { ...(command.parent === null ? {} : givenTo(command.parent)), ...command.opts() };
}

export function storeCommands(program: Command, add: Add, io: Io, done: (code: number) => void): void {
  const optionsOf = (command: Command): Options => givenTo(command);
  const store =
    (run: Action) =>
    async (...given: unknown[]): Promise<void> => {
      const command = given[given.length - 1] as Command;
      const options = optionsOf(command);
      done(await run(command.args, options, await storeContextOf(options, io)));
    };
  const kv = program
    .command('kv')
    .description('Keys, leases, locks and elections in a store with the API of etcd.')
    .exitOverride();
  keyCommands(kv, add, store);
  historyCommands(kv, add, store);
  holdCommands(kv, add, store);
  leaseCommands(kv, add, store);
  const snapshot = program.command('snapshot').description('Save a store to a file, and restore it.').exitOverride();
  storeOptions(
    add(snapshot, 'save <file>', 'Save the keys, leases, users and roles of a store, all of one revision.', [
      'synodctl snapshot save store.snapshot',
      'synodctl snapshot save etcd.snapshot --format etcd',
    ]),
  )
    .addOption(new Option('--format <name>', 'etcd: for etcdutl snapshot restore').choices(['synod', 'etcd']))
    .option(
      '--root-password-file <file>',
      "with --format etcd, root's password in the file; - is standard input (default: keep it, or else ask)",
    )
    .action(store(([file = ''], options, context) => saveStore(file, options, context)));
  replaceOption(
    storeOptions(
      add(
        snapshot,
        'restore <file>',
        'Write a snapshot of Synod or etcd into an empty store; with --replace, into any.',
        ['synodctl snapshot restore store.snapshot'],
      ),
    ),
  )
    .option(...SKIP_HASH_CHECK)
    .action(store(([file = ''], options, context) => restoreStore(file, options, context)));
  add(snapshot, 'status <file>', 'Check a snapshot of Synod or etcd, and print its revision and number of keys.', [
    'synodctl snapshot status store.snapshot',
  ])
    .option(...SKIP_HASH_CHECK)
    .option('--json', 'print JSON')
    .action(async (file: string, _options: unknown, command: Command) => {
      done(await snapshotStatus(file, givenTo(command), io));
    });
  add(
    snapshot,
    'salvage <dir> <file>',
    "Save what is sound of a damaged store, from a stopped learner's folder. Exit code 1 also if the file is written, but lacks something.",
    ['synodctl snapshot salvage data/learner-1 salvaged.snapshot'],
  )
    .option('--store-number <n>', 'N in the name of its log, synod.machine.store.N (default 1, the default store)')
    .option('--json', 'print JSON')
    .action(async (folder: string, file: string, _options: unknown, command: Command) => {
      // It uses LMDB, which takes a while to load.
      const { salvageStore } = await import('./restore/run-salvage.ts');
      done(await salvageStore(folder, file, givenTo(command), io));
    });
  const copying = add(program, 'import', 'Copy the keys, leases, users and roles of a running etcd into a store.', [
    'synodctl import --from etcd-1:2379',
    'synodctl import --from etcd-1:2379 --user root:secret --replace',
    'synodctl import --from etcd-1:2379 --follow',
  ]);
  replaceOption(copying)
    .option('--from <address>', 'HOST:PORT of the etcd, or several')
    .option('--user <name:password>', 'a user of the etcd; the password may also be in SYNOD_PASSWORD')
    .option('--from-tls-ca <file>', 'connect to the etcd over TLS: its authorities')
    .option('--from-tls-cert <file>', 'your certificate for the etcd')
    .option('--from-tls-key <file>', 'its private key')
    .option('--to <address>', 'HOST:PORT where the store is served (SYNOD_ENDPOINT; default: the local cluster)')
    .option('--to-user <name:password>', 'a user of the store')
    .option('--follow', 'keep the copy up to date, out of sight, and install it at the switch, with the passwords')
    .option('--switch-file <file>', 'with --follow: create this file to switch (default synod.switch)')
    .option(
      '--quiet-time <duration>',
      'with --follow: switch only if nobody writes to the etcd or renews a lease for this long (default 2s)',
    );
  placeOptions(copying).action(async (_options: unknown, command: Command) => {
    done(await importStore(optionsOf(command), io));
  });
}

function storeOptions(command: Command): Command {
  return placeOptions(
    command
      .option('--endpoint <address>', 'HOST:PORT where a store is served, or several; also an etcd (SYNOD_ENDPOINT)')
      .option('--endpoints <list>', 'as for the other commands; its items store=HOST:PORT count (SYNOD_ENDPOINTS)')
      .option('--user <name:password>', 'a user of the store; the password may also be in SYNOD_PASSWORD'),
  );
}

function placeOptions(command: Command): Command {
  return command
    .option('--port-base <n>', 'the local cluster on this port base (SYNOD_PORT_BASE; default 7000)')
    .option(
      '--timeout <seconds>',
      'time limit of each request (default 5), except the download of a snapshot; for lock and elect, of the wait (default none)',
    )
    .option('--tls-ca <file>', 'connect over TLS: the authorities of the cluster (SYNOD_TLS_CA)')
    .option('--tls-cert <file>', 'your certificate (SYNOD_TLS_CERT)')
    .option('--tls-key <file>', 'its private key (SYNOD_TLS_KEY)')
    .option('--json', 'print JSON, one object a line');
}

function replaceOption(command: Command): Command {
  return command
    .option('--replace', 'the store may have keys: what is copied takes the place of all that it holds')
    .option(
      '--root-password-file <file>',
      "root's new password, for a source with login whose passwords cannot be copied; - is standard input (default: ask)",
    );
}

function formOptions(command: Command): Command {
  return command
    .option('--hex', 'values are given and shown as hex digits')
    .option('--base64', 'values are given and shown as base64');
}

type Store = (run: Action) => (...given: unknown[]) => Promise<void>;

function keyCommands(kv: Command, add: Add, store: Store): void {
  formOptions(
    storeOptions(
      add(
        kv,
        'get <key>',
        'Print the value of a key; text gets a line end if it has none. Exit code 1 if it is not there.',
        ['synodctl kv get greeting', 'synodctl kv get config/ --prefix', 'synodctl kv get certificate > server.crt'],
      ),
    ),
  )
    .option('--prefix', 'all keys that begin so, one a line: key, tab, value')
    .option('--rev <revision>', 'as it was at this revision')
    .option('--limit <n>', 'maximum number of keys')
    .option('--keys-only', 'without the values')
    .option('--local', 'read what one learner has; only a login, and the first read after its start, need a quorum')
    .action(store(([key = ''], options, context) => getKeys(key, options, context)));
  formOptions(
    storeOptions(
      add(kv, 'put <key> [value]', 'Set a key. Without a value, it is read from standard input, with every byte.', [
        'synodctl kv put greeting hello',
        'synodctl kv put certificate --file server.crt',
      ]),
    ),
  )
    .option('-f, --file <path>', 'the value is what is in this file; - is standard input')
    .option('--lease <id>', 'the key ends with this lease')
    .action(store(([key = '', value], options, context) => putKey(key, value, options, context)));
  storeOptions(
    add(kv, 'del [key]', 'Delete a key, or all keys that begin so.', [
      'synodctl kv del greeting',
      'synodctl kv del config/ --prefix',
    ]),
  )
    .option('--prefix', 'all keys that begin so')
    .option('--all', 'all keys of the store')
    .action(store(([key = ''], options, context) => deleteKeys(key, options, context)));
  formOptions(
    storeOptions(
      add(kv, 'txn', 'Do several things at once, if conditions hold. Exit code 1 if they do not.', [
        "synodctl kv txn --if 'absent greeting' --then 'put greeting hello' --else 'get greeting'",
        "synodctl kv txn --if 'value a = 1' --then 'put a 2' 'del b'",
      ]),
    ),
  )
    .option(
      '--if <condition...>',
      "'exists KEY', 'absent KEY', or 'value|revision|created|version|lease KEY =|!=|<|> WHAT'",
    )
    .option('--then <operation...>', "if all of them hold: 'put KEY VALUE', 'get KEY', 'del KEY'; 'get --prefix KEY'")
    .option('--else <operation...>', 'otherwise')
    .action(store((_args, options, context) => transact(options, context)));
  formOptions(
    storeOptions(
      add(kv, 'watch <key>', 'Print the changes of a key as they come, until Ctrl-C.', [
        'synodctl kv watch config/ --prefix',
      ]),
    ),
  )
    .option('--prefix', 'all keys that begin so')
    .option('--rev <revision>', 'also what happened from this revision on')
    .option('--limit <n>', 'end after so many changes')
    .action(store(([key = ''], options, context) => watchKeys(key, options, context)));
}

function historyCommands(kv: Command, add: Add, store: Store): void {
  formOptions(
    storeOptions(
      add(
        kv,
        'history <key>',
        'Print what a key was at all revisions that are still stored, with their times and users.',
        ['synodctl kv history greeting'],
      ),
    ),
  ).action(store(([key = ''], options, context) => showKeyHistory(key, options, context)));
  formOptions(
    storeOptions(
      add(kv, 'diff <key> [revisions...]', 'Print what changed in a key: last, since a revision, or between two.', [
        'synodctl kv diff config/app',
        'synodctl kv diff config/app 17 25',
      ]),
    ),
  ).action(store(([key = '', ...revisions], options, context) => diffKey(key, revisions, options, context)));
  const since = [
    '--since <time>',
    'a time, such as "2027-01-05 09:30" (local), or how long ago (default: 1h)',
  ] as const;
  storeOptions(
    add(kv, 'changes', 'List recent revisions, the newest first, with their time, user and number of keys.', [
      'synodctl kv changes --since 1h',
      'synodctl kv changes --since 24h --min-keys 100',
    ]),
  )
    .option(...since)
    .option('--min-keys <n>', 'only revisions that changed at least so many keys')
    .action(store((_args, options: object, context) => listChanges(options, context)));
  storeOptions(
    add(kv, 'top', 'Show keys, bytes and recent writes by prefix, and writes by user. It reads all keys.', [
      'synodctl kv top',
      'synodctl kv top --prefix /registry/ --since 10m',
    ]),
  )
    .option('--prefix <text>', 'only keys that begin so, grouped up to their next slash')
    .option(...since)
    .option('--limit <n>', 'rows in each table (default: 20)')
    .action(store((_args, options: object, context) => showUsage(options, context)));
  storeOptions(
    add(
      kv,
      'undo',
      'Bring keys back to what they were, by ordinary writes, and delete those that were made since. It first shows what would change, and asks. A key that changes after that is left as it is, with exit code 1. It writes 100 keys at a time; if it is cut off, run it again.',
      [
        'synodctl kv undo --revision 4712',
        'synodctl kv undo --prefix config/ --to 10m',
        'synodctl kv undo --prefix config/ --to 2027-01-05T09:30:00Z --from backups',
      ],
    ),
  )
    .option('--prefix <text>', 'all keys that begin so')
    .option('--all', 'all keys of the store')
    .option('--to <point>', 'a revision, a time such as "2027-01-05 09:30" (local), or 10m for so long ago')
    .option('--revision <revision>', 'in place of --to: revert only this revision, and keep later writes')
    .option('--without-lease', 'keys whose lease has ended come back without one (default: they are skipped)')
    .option('--dry-run', 'only show what would change')
    .option('--yes', 'do not ask for confirmation')
    .option('--from <where>', "a backup: DIR or s3://bucket/prefix (default: the store's history)")
    .option('--key-file <file>', 'the key with which the backup is encrypted')
    .option('--store <name>', 'the store in the backup, by name or number (default: default)')
    .option('--other-store', 'that may be another store than the one that is written, or one of another cluster')
    .option('--scratch <dir>', 'where a temporary copy of the backup is made (default: TMPDIR)')
    // Only here has --prefix a value, so `Options` does not describe these.
    .action(store((_args, options: object, context) => undoKeys(options, context)));
  storeOptions(
    add(kv, 'compact [revision]', 'Drop what was replaced before a revision, to free space.', [
      'synodctl kv compact 100000',
      'synodctl kv compact --keep 1000',
    ]),
  )
    .option('--keep <n>', 'the latest revisions that stay readable')
    .action(store(([revision], options, context) => compactStore(revision, options, context)));
  storeOptions(
    add(kv, 'alarm', 'Print whether a store is full and takes no more, or let it go on.', [
      'synodctl kv alarm',
      'synodctl kv alarm --off',
    ]),
  )
    .option('--off', 'end the alarm, once there is room again')
    .action(store((_, options, context) => alarms(options, context)));
}

function holdCommands(kv: Command, add: Add, store: Store): void {
  storeOptions(
    add(
      kv,
      'lock <name> [command...]',
      'Run a command while this process alone holds a lock; without one, hold it until Ctrl-C. The exit code is that of the command, which finds its fencing token in SYNOD_LOCK_TOKEN. If the lock cannot be kept, the processes of the command get SIGTERM, and SIGKILL when it ends; where standard input is a terminal, only the command itself does. Every key that begins with NAME/ counts as a holder, so keep other keys out of there.',
      ['synodctl kv lock nightly -- ./backup.sh --full', 'synodctl kv lock nightly --timeout 10 -- ./backup.sh'],
    ),
  )
    .option('--ttl <seconds>', 'how soon others may go on when this process is gone (default 10)')
    .action(store(([name = '', ...command], options, context) => lock(name, command, options, context)));
  formOptions(
    storeOptions(
      add(
        kv,
        'elect <name> [value]',
        'Campaign in an election, and lead until Ctrl-C; without a value, print who leads. Every key that begins with NAME/ counts as a candidate, so keep other keys out of there.',
        ['synodctl kv elect primary node-1', 'synodctl kv elect primary'],
      ),
    ),
  )
    .option('--ttl <seconds>', 'how soon others may go on when this process is gone (default 10)')
    .action(store(([name = '', value], options, context) => elect(name, value, options, context)));
}

function leaseCommands(kv: Command, add: Add, store: Store): void {
  const lease = kv.command('lease').description('Leases: keys end with them.').exitOverride();
  storeOptions(
    add(lease, 'grant <seconds> [id]', 'Make a lease that lives so long, and print its id.', [
      'synodctl kv put here yes --lease "$(synodctl kv lease grant 60)"',
    ]),
  ).action(store(([seconds = '', id], _options, context) => grantLease(seconds, id, context)));
  storeOptions(
    add(lease, 'renew <id>', 'Have a lease live its whole time again.', ['synodctl kv lease renew 694d8a1c2f3e4b05']),
  ).action(store(([id = ''], _options, context) => renewLease(id, context)));
  storeOptions(
    add(lease, 'revoke <id>', 'End a lease, and delete its keys.', ['synodctl kv lease revoke 694d8a1c2f3e4b05']),
  ).action(store(([id = ''], _options, context) => revokeLease(id, context)));
  storeOptions(add(lease, 'show [id]', 'Show all leases, or one with its keys.', ['synodctl kv lease show'])).action(
    store(([id], _options, context) => showLeases(id, context)),
  );
}
