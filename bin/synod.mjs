#!/usr/bin/env node
/**
 * The single entry point for all roles, also in the container image: `synod acceptor --id 1 …`. The role runs in this
 * process, not in a child, so that it receives the signals that a container sends to PID 1.
 */
import { load } from './load.mjs';

const PROGRAMS = {
  acceptor: 'services/acceptor/main.js',
  proposer: 'services/proposer/main.js',
  learner: 'services/learner/main.js',
  ctl: 'services/cli/main.js',
  node: 'services/node/main.js',
  backup: 'services/backup/main.js',
  console: 'services/console/main.js',
  scaler: 'services/scaler/main.js',
  'may-stop': 'services/scaler/may-stop.js',
};

/** The exit code for a wrong configuration, as the roles use it. Restarting will not help. */
const REFUSED = 78;
/** The exit code after SIGTERM. */
const TERMINATED = 143;

const HELP = `synod: one program for every role of a Synod cluster.

  synod start [flags]         runs a whole cluster on this machine, until Ctrl-C (not in the container image)
  synod acceptor [settings]   promises and votes, and keeps both in a journal
  synod proposer [settings]   takes proposals and leads logs
  synod learner [settings]    learns what is chosen, applies it, answers reads
  synod node --members DIRS   runs an acceptor, a proposer and a learner, or some of them, in one process
  synod ctl COMMAND           inspects and operates a cluster: the same as synodctl
  synod backup --to WHERE     follows a cluster, and keeps a backup of it in a directory or in S3
  synod console [settings]    serves a web page that shows what a cluster decides, and why
  synod scaler [settings]     on Kubernetes: keeps the cluster's members in step with its pods
  synod may-stop              on Kubernetes: waits until the scaler lets this pod's acceptor stop
  synod --protocol            prints the protocol number: only builds with the same number run in one cluster

Settings are flags, variables SYNOD_… or a file; each role lists its own with --help.

Examples:
  synod acceptor --id 1 --cluster prod --listen 0.0.0.0:7101 --data /data/synod --acceptors 1=a1:7101,2=a2:7101,3=a3:7101
  synod node --members acceptor-1,proposer-1,learner-1 --data /var/lib/synod
  synod ctl status --json

Exit codes: those of the role (0 stopped as asked, 1 failed, 78 configuration or data is wrong) or of synodctl; ${REFUSED} where
there is no such role.
`;

const [word] = process.argv.slice(2);
if (word === '--help' || word === '-h') {
  process.stdout.write(HELP);
} else if (word === '--version') {
  const { VERSION } = await load('shared/process/version.js');
  process.stdout.write(`${VERSION}\n`);
} else if (word === '--protocol') {
  const { PROTOCOL } = await load('shared/wire/protocol.js');
  process.stdout.write(`${PROTOCOL}\n`);
} else if (word === 'start') {
  const { main } = await load('services/local/main.js');
  await main(process.argv.slice(3));
} else if (word === undefined || !Object.hasOwn(PROGRAMS, word)) {
  const fault = word === undefined ? 'no role is named' : `there is no role ${JSON.stringify(word)}`;
  process.stderr.write(
    `synod: ${fault}; name one of ${Object.keys(PROGRAMS).join(', ')}, as in: synod acceptor --help. For a whole cluster there is synod start, and synodctl operates it\n`,
  );
  process.exitCode = REFUSED;
} else {
  await become(word);
}

async function become(role) {
  // PID 1 ignores signals that have no handler, and a program installs its handler only once it has loaded. This
  // handler covers the gap. It cannot be removed after the import, because importing synodctl returns only when its
  // command has finished. Instead it does nothing once another handler exists.
  process.on('SIGTERM', () => {
    if (process.listenerCount('SIGTERM') === 1) process.exit(TERMINATED);
  });
  process.argv.splice(2, 1);
  await load(PROGRAMS[role]);
}
