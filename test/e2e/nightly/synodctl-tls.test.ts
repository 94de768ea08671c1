/**
 * Goal: every command of `synodctl` works on a cluster with TLS, with the least rights that are enough for it.
 * Method: one cluster with the certificates of `npm start -- --tls`, and the commands in an order in which each has something to do.
 * Control: each command that needs a certificate is first given with the next lower rights, and is refused.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { dirname, join } from 'node:path';
import { Readable } from 'node:stream';
import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import { filesFor, tlsVariables } from '../../../services/local/certificates.ts';
import { EXIT } from '../../../services/cli/exit.ts';
import { run } from '../../../services/cli/program.ts';
import { pointsOf, readCatalog } from '#shared/backup/catalog.ts';
import { openTarget } from '#shared/backup/target.ts';
import { storeUrlAt } from '#shared/client/addresses.ts';
import { listens } from '#shared/rpc/listens.ts';
import { Harness, built, eventually } from '../../support/cluster.ts';
import type { Ended } from '../../support/cluster.ts';
import { ROOT } from '../../support/source.ts';

const PEOPLE = { reader: 'reader/prometheus', client: 'client/app', operator: 'operator/admin' } as const;
/** `nobody` trusts the authority, and has no certificate. */
type Who = keyof typeof PEOPLE | 'nobody';
const BELOW = { reader: 'nobody', client: 'reader', operator: 'client' } as const;

/** A step has the caller, the command line and the expected output. `$NAME` stands for what `wordsOf` puts there. */
type Step = readonly [Who, string, RegExp];

const LOGS: readonly Step[] = [
  ['client', 'propose --log orders one', /slot \d+.* one/],
  ['client', 'propose --log orders --protocol fast two', /slot \d+.* two/],
  ['client', 'propose --log primary --protocol basic node-1', /node-1/],
  ['reader', 'log --log orders', /one\n.*two/],
  ['reader', 'subscribe --log orders --from 0 --limit 1', /one/],
  ['reader', 'logs', /orders/],
  ['reader', 'status', /^OK/m],
  ['reader', 'history --log orders', /chosen/],
  ['reader', 'top --once', /^3 +ready/m],
  ['reader', 'trace --all', /heartbeat/],
  ['client', 'trace --propose three', /three/],
  ['operator', 'leader move orders 2', /proposer.2/],
  ['operator', 'log keep orders --slots 1000', /1,?000/],
  ['reader', 'log kept', /orders/],
  ['operator', 'log trim orders --below 1 --yes', /orders/],
  ['operator', 'log end primary --yes', /primary/],
];

const MACHINES: readonly Step[] = [
  ['client', 'counter add visits 2', /visits 2/],
  ['client', 'counter set visits 7', /visits 7/],
  ['client', 'execute counters {"add":"visits"}', /8/],
  ['reader', 'ask counters {"get":"visits"}', /8/],
  ['reader', 'machine list', /counters +1 .* built in/],
  ['reader', 'counter get visits', /visits 8/],
  ['reader', 'counter list', /visits/],
  ['client', 'counter clear visits', /1 counter removed/],
];

const STORES: readonly Step[] = [
  ['client', 'kv put greeting hello', /revision 2/],
  ['client', 'kv txn --then $PUT', /^$/],
  ['reader', 'kv get greeting', /servus/],
  ['reader', 'kv watch greeting --rev 2 --limit 1', /hello/],
  ['reader', 'kv history greeting', /hello/],
  ['reader', 'kv changes', /1 put\tgreeting/],
  ['reader', 'kv top', /writes/],
  ['reader', 'kv diff greeting', /\+ servus/],
  ['client', 'kv undo --prefix greeting --to 2 --yes', /1 key/],
  ['client', 'kv alarm', /no alarm/],
  ['client', 'kv lock nightly -- true', /^$/],
  ['client', 'kv lease grant 600 a1', /a1/],
  ['client', 'kv lease renew a1', /600/],
  ['reader', 'kv lease show', /a1/],
  ['client', 'kv lease revoke a1', /a1/],
  ['client', 'kv elect primary node-1', /node-1/],
  ['client', 'kv compact 2', /before revision 2/],
  ['operator', 'store create copy', /copy/],
  ['operator', 'store set copy --quota 64MiB', /64/],
  ['operator', 'store move copy default', /copy is in group default/],
  ['reader', 'store list', /copy/],
  ['client', 'snapshot save $DIR/saved', /holds a snapshot/],
  ['nobody', 'snapshot status $DIR/saved', /holds .* keys?, /],
  ['operator', 'snapshot restore $DIR/saved --endpoint $COPY', /1 key/],
  ['client', 'kv del greeting --endpoint $COPY', /1 key/],
  ['operator', 'import --replace --to $COPY --from $STORE $FROM_TLS', /1 key/],
  ['operator', 'store delete copy --yes', /copy/],
];

const BACKUP: readonly Step[] = [
  ['nobody', 'backup list $DIR/backup', /store 1 at revision \d+/],
  ['nobody', 'backup verify $DIR/backup', /digest/],
  ['operator', 'backup restore $DIR/backup --into-store before', /1 key/],
  ['operator', 'backup forget', /backup/],
  ['operator', 'backup expect', /backup/],
  ['operator', 'backup forget', /backup/],
];

const FAULTS: readonly Step[] = [
  ['operator', 'fault partition acceptor-1 from proposer-1', /cut/],
  ['operator', 'fault drop 1% proposer-2 to acceptor-1', /drop/],
  ['operator', 'fault delay 1ms proposer-2 to acceptor-1', /delay/],
  ['reader', 'fault list', /cut/],
  ['operator', 'fault heal', /healed/],
  ...['basic', 'multi', 'partition', 'learner'].map((name): Step => [
    'operator',
    `demo ${name} --fast`,
    /statements match/,
  ]),
];

const ACCEPTORS: readonly Step[] = [
  ['operator', 'quorum set sizes:3,2 --yes --force', /configuration 2/],
  ['operator', 'acceptor add 4 5 --quorum majority --yes', /configuration 3/],
  ['operator', 'demo fast --fast', /statements match/],
  ['operator', 'acceptor remove 4 5 --yes', /configuration 4/],
];

const HOSTS: readonly Step[] = [
  ['reader', 'host list', /^127\.0\.0\.1 .* ready$/m],
  ['operator', 'zone prefer --none', /No zone is preferred/],
];
/** These need several machines, so test/sites runs them, also with TLS. */
const ON_SEVERAL_HOSTS = ['host add', 'host replace', 'host remove', 'zone lost'];

const LOST_LEARNER: readonly Step[] = [['operator', 'learner forget 2 --force', /learner 2 .* is forgotten/]];

const LOST_ACCEPTOR: readonly Step[] = [
  ['operator', 'acceptor replace 3 --yes', /configuration 5/],
  ['reader', 'configuration history', /replace 3/],
];

const OFFLINE: readonly Step[] = [
  ['nobody', 'journal verify $DATA/acceptor-1', /segment/],
  ['nobody', 'journal dump $DATA/acceptor-1', /orders/],
  ['nobody', 'snapshot salvage $DATA/learner-1 $DIR/salvaged', /1 key/],
  ['nobody', 'cluster restore $DATA/learner-1 --dry-run', /orders/],
  ['nobody', 'quorum --acceptors 5', /majority/],
  [
    'nobody',
    'init --dir $DIR/new --no-wait --acceptors 1-3=127.0.0.*:7101 --proposers 1=127.0.0.1:7201 --learners 1-3=127.0.0.*:7301',
    /Members can start/,
  ],
  ['nobody', 'cert init --cluster shop --dir $DIR/certs', /ca\.crt/],
  ['nobody', 'cert issue client/ann --dir $DATA/tls', /ann/],
  ['nobody', 'cert show $DATA/tls/client-ann/tls.crt', /client\/ann/],
  ['nobody', 'cert revoke client/ann --dir $DATA/tls', /Revoked: .*client\/ann/],
  ['nobody', 'completion bash', /complete/],
];

let harness: Harness;
beforeAll(async () => {
  await built();
  harness = await Harness.start({ tls: true, faults: true });
});
afterAll(async () => {
  await (harness as Harness | undefined)?.stop();
});

function variables(who: Who): NodeJS.ProcessEnv {
  if (who === 'nobody') return { SYNOD_TLS_CA: filesFor(harness.folder, PEOPLE.reader).ca };
  return tlsVariables(filesFor(harness.folder, PEOPLE[who]));
}

function wordsOf(line: string): string[] {
  const { ca, cert, key } = filesFor(harness.folder, PEOPLE.client);
  const store = harness.member('learner', 1).etcd!;
  const whole: Record<string, string[]> = {
    $PUT: ['put greeting servus'],
    $STORE: [store],
    // The second store has a port 10 higher.
    $COPY: [store.replace(/\d+$/, (port) => String(Number(port) + 10))],
    $FROM_TLS: ['--from-tls-ca', ca, '--from-tls-cert', cert, '--from-tls-key', key],
  };
  const folders: Record<string, string> = { $DATA: harness.folder, $DIR: dirname(harness.folder) };
  return line.split(' ').flatMap((word) => whole[word] ?? word.replace(/^\$\w+/, (name) => folders[name]!));
}

/** Runs a command line in this process. One that waits for Ctrl-C gets it. */
async function synodctl(who: Who, line: string): Promise<Ended> {
  const [out, err]: [string[], string[]] = [[], []];
  const interrupt = new AbortController();
  const noting = (lines: string[]) => (text: string) => {
    lines.push(text);
    if (/is led by node-1, until Ctrl-C|heartbeat$/.test(text)) interrupt.abort();
  };
  const code = await run(['--timeout', '120', ...wordsOf(line)], {
    out: noting(out),
    err: noting(err),
    env: { ...variables(who), SYNOD_PORT_BASE: String(harness.cluster.portBase) },
    input: Readable.from([]),
    piped: false,
    listens,
    storeUrlAt,
    signal: interrupt.signal,
  });
  return { code, out: out.join('\n'), err: err.join('\n') };
}

function tryAll(steps: readonly Step[]): void {
  test.each(steps)('%s: %s', async (who, line, printed) => {
    if (who !== 'nobody') {
      const { code, out, err } = await synodctl(BELOW[who], line);
      const why =
        BELOW[who] === 'nobody'
          ? /the caller is unknown: it showed no certificate/
          : /, and the caller is |only root or an operator may install/;
      expect({ code, err }).toEqual({ code: EXIT.refused, err: expect.stringMatching(why) });
      expect(`${out}${err}`).not.toMatch(/no answer|no member answers/);
    }
    const { code, out, err } = await synodctl(who, line);
    expect({ code, err: code === 0 ? '' : err, out }).toEqual({
      code: 0,
      err: '',
      out: expect.stringMatching(printed),
    });
  });
}

test('every command is among the steps', async () => {
  const { out } = await synodctl('nobody', 'completion bash');
  // These two have commands below them, and do something themselves.
  const commands = ['log', 'quorum', ...[...out.matchAll(/'synodctl (.+)'\) commands=''/g)].map(([, words]) => words!)];
  const steps = [LOGS, MACHINES, STORES, BACKUP, FAULTS, ACCEPTORS, HOSTS, LOST_LEARNER, LOST_ACCEPTOR, OFFLINE];
  const tried = steps.flat().map(([, line]) => commands.findLast((words) => `${line} `.startsWith(`${words} `)));
  expect(new Set([...tried, ...ON_SEVERAL_HOSTS])).toEqual(new Set(commands));
});

describe('logs', () => tryAll(LOGS));
describe('state machines', () => tryAll(MACHINES));
describe('stores', () => tryAll(STORES));
describe('a backup', () => {
  beforeAll(async () => {
    const to = join(dirname(harness.folder), 'backup');
    const follower = spawn(process.execPath, [join(ROOT, 'bin/synod.mjs'), 'backup', '--to', to], {
      env: { ...variables('operator'), SYNOD_PORT_BASE: String(harness.cluster.portBase) },
      stdio: ['ignore', 'ignore', 'inherit'],
    });
    const ended = once(follower, 'exit');
    await eventually('the backup has a point', async () => {
      if (follower.exitCode !== null) throw new Error('the follower has ended');
      const catalog = await readCatalog(await openTarget(to)).catch(() => undefined);
      return (catalog?.chains.flatMap(pointsOf).length ?? 0) > 0;
    }).finally(() => follower.kill());
    await ended;
  });
  tryAll(BACKUP);
});
describe('faults', () => tryAll(FAULTS));
describe('changes of the acceptors', () => {
  beforeAll(() => Promise.all([4, 5].map((id) => harness.cluster.addAcceptor(id))));
  tryAll(ACCEPTORS);
});
describe('hosts', () => tryAll(HOSTS));
describe('a lost learner', () => {
  beforeAll(() => harness.end('learner', 2));
  tryAll(LOST_LEARNER);
});
describe('a lost acceptor', () => {
  beforeAll(() => harness.cluster.wipe('acceptor', 3));
  tryAll(LOST_ACCEPTOR);
});
describe('stopped', () => {
  beforeAll(async () => {
    await harness.cluster.stop();
  });
  tryAll(OFFLINE);
});
