/**
 * Goal: the exit code and the JSON output of every synodctl command stay as scripts know them.
 * Method: one session runs all commands against an embedded cluster, and is compared with transcript.txt.
 * After an intended change, renew that file with UPDATE=1 and review its diff.
 */
import { mkdtempDisposableSync, readFileSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { beforeAll, expect, test } from '@jest/globals';
import { Follower } from '../../services/backup/follower.ts';
import { GrpcLearner } from '../../services/backup/grpc.ts';
import { processIo } from '../../services/cli/io.ts';
import { programOf } from '../../services/cli/program.ts';
import { startTestCluster } from '../../services/local/embedded/testing.ts';
import { openTarget } from '#shared/backup/target.ts';
import { realClock } from '#shared/process/clock.ts';
import { silentLog } from '../support/silent-log.ts';
import { eventually } from '../support/until.ts';
import { Recorder } from './recorder.ts';

const TRANSCRIPT = join(import.meta.dirname, 'transcript.txt');

let ctl: Recorder;

beforeAll(async () => {
  using directory = mkdtempDisposableSync(join(tmpdir(), 'synod-transcripts-'));
  {
    await using cluster = await startTestCluster({ data: join(directory.path, 'data') });
    const addresses = (role: string): string[] =>
      cluster.endpoints.split(',').flatMap((each) => (each.startsWith(`${role}=`) ? each.slice(role.length + 1) : []));
    const members = (role: string): string =>
      addresses(role)
        .map((address, at) => `${at + 1}=${address}`)
        .join();
    ctl = new Recorder({ SYNOD_ENDPOINTS: cluster.endpoints });
    ctl.define({
      $DIR: directory.path,
      $ACCEPTORS: members('acceptor'),
      $PROPOSERS: members('proposer'),
      $LEARNERS: members('learner'),
    });
    await logs();
    await machines();
    await keys();
    await stores();
    await backups(join(directory.path, 'backup'), addresses('learner'));
    await inspection();
    await faults();
    await membership();
    await wrongUsage();
  }
  await offline();
});

test('all commands end and print as recorded', () => {
  if (process.env['UPDATE'] === '1') writeFileSync(TRANSCRIPT, ctl.transcript);
  expect(ctl.transcript).toBe(readFileSync(TRANSCRIPT, 'utf8'));
});

test('every command has a transcript', () => {
  const program = programOf(processIo(new AbortController().signal), () => undefined);
  const leaves = ({ commands }: Pick<typeof program, 'commands'>, before: string): string[] =>
    commands.flatMap((each) =>
      each.commands.length === 0 ? `${before}${each.name()} ` : leaves(each, `${before}${each.name()} `),
    );
  const missing = leaves(program, '').filter((words) => !ctl.commandLines.some((line) => `${line} `.startsWith(words)));
  expect(missing).toEqual([]);
});

async function logs(): Promise<void> {
  await ctl.values(
    'propose --log orders one',
    'propose -l orders two three',
    'propose --log orders --base64 /wA=',
    'propose --log orders --quiet four',
    'propose --protocol basic --log primary node-1',
    'propose --protocol basic --log primary node-2',
    'propose --protocol fast --decree --log region eu',
    'log --log primary',
  );
  // A proposal that is retried on a stalled machine gets another session, which the values would show.
  await ctl.fields(
    'propose --protocol fast --log events click',
    'log --log orders --from 0 --limit 2',
    'log --log orders --tail 1 --base64',
    'subscribe --log orders --from 0 --limit 1',
    'leader move orders proposer-2',
  );
  await ctl.values(
    'log --log missing',
    'log keep orders --slots 1000 --bytes 1GiB',
    'log keep orders --slots none',
    'log trim orders --below 1',
    'log end primary',
    'log kept',
  );
}

async function machines(): Promise<void> {
  await ctl.values(
    'counter add visits',
    'counter add visits -2 --at-least 0',
    'counter set mode 2',
    'counter set mode 3 --if 1',
    'counter get visits --json',
    'counter list',
    `execute counters '{"add":"visits","by":5}'`,
    `ask counters '{"get":"visits"}'`,
    'counter clear vis',
    'counter clear --all',
  );
  await ctl.fields('machine list');
}

async function keys(): Promise<void> {
  await ctl.values(
    'kv put config/a one',
    'kv put config/a two',
    'kv put config/b 00ff --hex',
    'kv get config/a',
    'kv get config/a --rev 2',
    'kv get config/ --prefix --keys-only --limit 1',
    'kv get config/b --base64',
    'kv get missing',
    "kv txn --if 'absent config/a' --then 'put config/a three' --else 'get config/a'",
    'kv watch config/ --prefix --rev 2 --limit 2',
    'kv history config/a',
    'kv diff config/a',
    'kv diff config/a 1 2',
    'kv del config/b',
    'kv changes --since 1h --min-keys 1',
    'kv top --limit 5',
    'kv undo --prefix config/ --to 4 --dry-run',
    'kv undo --revision 5 --yes',
    'kv lease grant 1h 2a',
    'kv put leased yes --lease 2a',
    'kv lease renew 2a',
    'kv lease show 2a',
    'kv lease revoke 2a',
    'kv lease renew 2a',
    'kv lock nightly --ttl 1h -- true',
    'kv lock nightly --ttl 1h -- false',
    'kv elect primary',
    'kv alarm',
    'kv compact --keep 2',
    'kv compact 1',
    'snapshot save $DIR/store.snapshot',
    'snapshot status $DIR/store.snapshot',
    'snapshot restore $DIR/store.snapshot',
  );
  await ctl.fields('snapshot restore $DIR/store.snapshot --replace', 'snapshot save $DIR/etcd.snapshot --format etcd');
}

async function stores(): Promise<void> {
  await ctl.fields('store create shop --quota 64MiB --keep-time 1h');
  const [source, target] = (await ctl.run('store list')).out.map(
    (line) => (JSON.parse(line) as { urls: string[] }).urls[0],
  );
  ctl.define({ $SOURCE: source!, $TARGET: target! });
  await ctl.fields('import --from $SOURCE --to $TARGET', 'store move shop default');
  await ctl.values(
    'kv get config/a --endpoint $TARGET --keys-only',
    'store set shop --quota none --keep-revisions 1000 --rate 50',
    'store move shop missing',
    'store delete shop',
    'store delete shop',
  );
}

async function backups(where: string, learners: readonly string[]): Promise<void> {
  const target = await openTarget(where, {});
  const findLearners = async () => learners.map((address) => () => new GrpcLearner(address, undefined));
  const follower = new Follower(
    { target, findLearners, log: silentLog, clock: realClock, unixMs: Date.now },
    { intervalMs: 100, snapshotMs: 3_600_000, keepMs: 3_600_000 },
  );
  const stop = new AbortController();
  const running = follower.run(stop.signal);
  await eventually(
    'a backup that can be restored',
    async () => (await ctl.run('backup restore $DIR/backup --dry-run')).code === 0,
  );
  stop.abort();
  await running;
  target.close();
  await ctl.fields(
    'backup list $DIR/backup',
    'backup verify $DIR/backup',
    'backup restore $DIR/backup --dry-run',
    'backup restore $DIR/backup --into $DIR/from-backup --acceptors 1,2,5 --learner 2',
    'backup restore $DIR/backup --into-store before',
    'store list',
  );
  await ctl.values('backup expect', 'backup forget', 'backup list $DIR/missing');
}

async function inspection(): Promise<void> {
  await ctl.fields(
    'status',
    'status --log orders --all --limit 1',
    'logs',
    'history --log orders --limit 5',
    'top --once --interval 100ms',
  );
  await ctl.exitCodes('trace --log traced --propose hello', 'history --id 0000000000000000', 'demo basic --fast');
  // The other demonstrations take seconds each, and run in test/e2e/nightly. Here they stop at the check of their flags.
  await ctl.exitCodes(
    ...['multi', 'partition', 'learner', 'fast'].map((name) => `demo ${name} --svg $DIR/missing/demo.svg`),
  );
}

async function faults(): Promise<void> {
  await ctl.values(
    'fault delay 1ms --jitter 1ms proposer-1 to acceptor-1 --for 1h',
    'fault drop 1% learner-2 to learner-1 --both-ways',
    'fault partition learner-2 from proposer-2 --one-way',
  );
  await ctl.fields('fault list', 'fault heal');
  await ctl.values('fault list');
}

async function membership(): Promise<void> {
  await ctl.exitCodes(
    'init --dir $DIR/site --no-wait --acceptors $ACCEPTORS --proposers $PROPOSERS --learners $LEARNERS',
  );
  await ctl.fields(
    'host list',
    'host add --dir $DIR/site 127.0.0.2 --dry-run',
    'configuration history',
    'quorum set sizes:3,1 --dry-run',
  );
  await ctl.values(
    'acceptor add 3 --dry-run',
    'acceptor replace 3 --dry-run',
    'acceptor remove 3 --dry-run',
    'learner forget 9',
    'host replace --dir $DIR/site 127.0.0.1 --dry-run',
    'host remove --dir $DIR/site 127.0.0.2 --dry-run',
    'zone prefer --none',
    'zone prefer east',
    'zone lost east',
  );
}

async function offline(): Promise<void> {
  await ctl.values('quorum --acceptors 3 --q1 3 --q2 1', 'quorum --acceptors 4 --q1 2 --q2 2');
  await ctl.fields(
    'quorum --grid 2x2',
    'journal verify $DIR/data/acceptor-1',
    'cluster restore $DIR/data/learner-1 --dry-run',
    'cluster restore $DIR/data/learner-1 --into $DIR/restored --cluster new --learner 3 --yes',
    'snapshot salvage $DIR/data/learner-1 $DIR/salvaged.snapshot --store-number 1',
  );
  await ctl.values(
    'cert init --cluster shop --dir $DIR/certs --days 30',
    'cert issue acceptor/4 --dir $DIR/certs --hosts acceptor-4.example.com',
    'cert revoke acceptor/4 --dir $DIR/certs',
  );
  await ctl.fields('cert show $DIR/certs/acceptor-4/tls.crt');
  await ctl.exitCodes('journal dump $DIR/data/acceptor-1', 'completion bash', 'completion zsh', 'completion fish');
}

async function wrongUsage(): Promise<void> {
  await ctl.exitCodes(
    'nonsense',
    'status --nonsense',
    'status --limit 0',
    'status --timeout 0',
    'status --port-base x',
    'status --endpoints x',
    'logs --limit x',
    'propose --protocol raft a',
    'propose --decree a',
    'propose --quiet --progress a',
    'log --from -1',
    'log --tail 1 --from 1',
    'log --limit 0',
    'subscribe --limit 0',
    'log trim orders',
    'log trim orders --below 0',
    'log keep orders',
    'log keep orders --bytes x',
    'leader move orders',
    'leader move orders x',
    'learner forget x',
    'counter add a 9223372036854775807',
    'counter set a 1 --if x',
    'counter clear',
    "counter clear ''",
    'counter clear a --all',
    "kv get ''",
    'kv get a --rev 0',
    'kv get a --hex --base64',
    'kv put a b --lease x',
    'kv del',
    'kv txn',
    'kv watch a --limit 0',
    'kv diff a 1 2 3',
    'kv diff a x',
    'kv changes --since x',
    'kv top --limit 0',
    'kv undo --all',
    'kv undo --all --to x',
    'kv undo --revision 1',
    'kv compact',
    'kv compact --keep 0',
    'kv lock a --ttl 0',
    'kv lease grant 0',
    'kv lease show x',
    'store create a --quota 1KiB',
    'store create a --port-offset 0',
    'store set a',
    'store set a --keep-time 1ms',
    'snapshot save $DIR/a --format x',
    'snapshot salvage $DIR/data/learner-1 $DIR/a --store-number 0',
    'import',
    'import --from $SOURCE --quiet-time 1s',
    'import --from $SOURCE --follow --quiet-time x',
    'backup restore $DIR/backup',
    'backup restore $DIR/backup --dry-run --at x',
    'backup restore $DIR/backup --dry-run --at 1h --revision 1',
    'backup restore $DIR/backup --into $DIR/a --acceptors 2',
    'cluster restore $DIR/a --into $DIR/b --cluster new --learner 0 --yes',
    'history --slot 1',
    'history --id x',
    'top --interval 1ms',
    'trace --for x',
    'trace --id x',
    'fault drop 0 proposers to acceptors',
    'fault delay x proposers to acceptors',
    'fault partition acceptor-1 from all --for x',
    'acceptor add x',
    'acceptor remove 1 --quorum x',
    'quorum --acceptors 2',
    'quorum --q1 x --q2 1',
    'zone prefer',
    'host add 127.0.0.1',
    'init --dir $DIR/a --name X',
    'cert init --dir $DIR/a',
    'cert issue client/a --dir $DIR/certs --days 0',
    'journal verify',
    'journal verify $DIR/missing',
    'completion csh',
  );
}
