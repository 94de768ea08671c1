/** Goal: the console of `npm start` can hurt members and bring them back, and cannot take the cluster down. Method: real processes. */
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createServer as createHttp2Server } from 'node:http2';
import { createServer } from 'node:net';
import { join } from 'node:path';
import { expect, jest, test } from '@jest/globals';
import { LocalConsole } from '../../services/local/console.ts';
import { claimPortBase } from '../../services/local/layout.ts';
import { clientHeader } from '#shared/client/client.ts';
import { ConfigurationServiceService } from '#shared/wire/gen/synod/v1/configuration_service.ts';
import { Harness, ROOT, built, eventually, isAlive, scratch, synodctl } from '../support/cluster.ts';
import { send } from '../support/console-http.ts';
import { turnLoginOn } from './users.ts';

jest.setTimeout(300_000);

test('with TLS and its port in use, it takes another and needs the token; and the cluster outlives it', async () => {
  await built();
  const [{ path: data, remove }, { base, release }] = [scratch(), await claimPortBase()];
  const busy = createServer().unref();
  await once(busy.listen(base + 701, '127.0.0.1'), 'listening');
  const flags = [
    '--data',
    data,
    '--port-base',
    String(base),
    '--tls',
    '--faults',
    '--proposers',
    '1',
    '--learners',
    '1',
  ];
  const child = spawn(process.execPath, ['bin/synod.mjs', 'start', ...flags], {
    cwd: ROOT,
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  const ended = once(child, 'close');
  let out = '';
  child.stdout.setEncoding('utf8').on('data', (text: string) => (out += text));
  try {
    const [address, url = '', token = ''] = await eventually(
      'the address is printed',
      () => /(http:\S+)#token=(\S+)\n/.exec(out) ?? false,
      200_000,
    );
    expect(out).toContain(`Port ${base + 701} is in use, so the console takes another one.`);
    expect((await send(url, 'api/session')).status).toBe(401);
    expect((await send(address.trim(), 'api/session')).body).toContain('"rights":["write","operate","faults"]');
    expect(readFileSync(join(data, 'logs', 'console.log'), 'utf8')).not.toContain(token);

    const children = execFileSync('ps', ['-A', '-o', 'pid=,ppid=,args='], { encoding: 'utf8' });
    const pid = Number(new RegExp(`^ *(\\d+) +${child.pid} .*console/main\\.js`, 'm').exec(children)?.[1]);
    process.kill(pid, 'SIGKILL');
    await eventually('it is said', () => /The console was ended by SIGKILL.* The cluster goes on without it/.test(out));
    const tls = Object.entries({ ca: 'ca.crt', cert: 'operator/tls.crt', key: 'operator/tls.key' });
    const files = tls.flatMap(([flag, file]) => [`--tls-${flag}`, join(data, 'tls', file)]);
    expect(await synodctl(base, ['propose', 'hello', ...files])).toMatchObject({ code: 0 });
    expect(isAlive(pid)).toBe(false);
  } finally {
    child.kill('SIGTERM');
    await ended;
    busy.close();
    await release();
    remove();
  }
  expect(child.exitCode).toBe(0);
});

test('a killed member stays down until it is revived or the console ends, and a paused one goes on at the stop', async () => {
  await built();
  const said: string[] = [];
  const say = (line: string): void => void said.push(line);
  const harness = await Harness.start({ restart: true, proposers: 1, learners: 1, say });
  const { cluster } = harness;
  const consoles: LocalConsole[] = [];
  const start = async (faults: boolean): Promise<(order: string) => Promise<unknown>> => {
    const served = new LocalConsole({
      data: harness.folder,
      faults,
      say,
      main: join(ROOT, 'test/console/stand-in.mjs'),
    });
    consoles.push(served);
    served.start(cluster);
    const url = await eventually('it listens', () => served.address());
    return async (order) => JSON.parse((await send(url, order)).body) as unknown;
  };
  const stateOf = (id: number): string =>
    execFileSync('ps', ['-o', 'stat=', '-p', String(cluster.pid('acceptor', id))], { encoding: 'utf8' }).trim();
  const restarts = (): string[] => said.filter((line) => line.includes('starting it again'));
  try {
    expect(await (await start(false))('kill/acceptor/1')).toBe('PERMISSION_DENIED');
    const order = await start(true);
    expect(await order('kill/acceptor/9')).toBe('NOT_FOUND');
    expect(await order('kill/acceptor/1')).toEqual([{ role: 'acceptor', id: 1, what: 'kill' }]);
    expect([cluster.pid('acceptor', 1), restarts()]).toEqual([undefined, []]);
    expect(await order('pause/acceptor/1')).toBe('FAILED_PRECONDITION');
    expect(await order('revive/acceptor/1')).toEqual([]);
    await cluster.ready();
    // The control: any other death is followed by a start, also of a member that was kept down before.
    cluster.kill('acceptor', 1);
    await eventually('it is started again', () => restarts().length === 1);

    await order('kill/acceptor/2');
    await expect(order('crash')).rejects.toThrow();
    await eventually('it is back', () => cluster.pid('acceptor', 2));

    expect(await (await start(true))('pause/acceptor/3')).toEqual([{ role: 'acceptor', id: 3, what: 'pause' }]);
    await eventually('it stands still', () => stateOf(3).startsWith('T'));
    await consoles.at(-1)?.stop();
    await eventually('it goes on', () => !stateOf(3).startsWith('T'));
  } finally {
    for (const served of consoles) await served.stop();
    await harness.stop();
  }
});

test('the login to the store in the shell’s variables reaches the console', async () => {
  await built();
  const harness = await Harness.start({ proposers: 1, learners: 1 });
  const main = join(ROOT, 'dist/services/console/main.js');
  const served = new LocalConsole({ data: harness.folder, faults: false, say: () => undefined, main });
  const shell = jest.replaceProperty(process, 'env', { ...process.env, SYNOD_USER: 'ann', SYNOD_PASSWORD: 'pw' });
  try {
    const addresses = [harness.member('learner', 1).etcd ?? ''];
    await turnLoginOn(addresses, []);
    served.start(harness.cluster);
    const url = await eventually('it listens', () => served.address());
    expect(await send(url, 'api/store.login', { body: '{"store":"default"}' })).toMatchObject({ status: 200 });
  } finally {
    shell.restore();
    await served.stop();
    await harness.stop();
  }
});

test('the secret does not go to a stranger that poses as an acceptor on a free local port', async () => {
  await built();
  const harness = await Harness.start({ proposers: 1, learners: 1 });
  const { cluster, folder } = harness;
  const served = new LocalConsole({
    data: folder,
    faults: false,
    say: () => undefined,
    main: join(ROOT, 'dist/services/console/main.js'),
  });
  const stranger = createHttp2Server().unref();
  try {
    const { get } = ConfigurationServiceService;
    const at = harness.at(harness.member('acceptor', 1).grpc);
    const said = get.responseSerialize(await at.unary(get, { header: clientHeader() }, { timeoutMs: 60_000 }));
    const prefix = Buffer.alloc(5);
    prefix.writeUInt32BE(said.length, 1);
    const secrets = new Set<unknown>();
    stranger.on('request', ({ url, headers }, response) => {
      if (headers['synod-secret'] !== undefined) secrets.add(headers['synod-secret']);
      response.setHeader('content-type', 'application/grpc');
      response.addTrailers({ 'grpc-status': url === get.path ? '0' : '9' });
      response.end(url === get.path ? Buffer.concat([prefix, said]) : '');
    });
    await once(stranger.listen(cluster.portBase + 104, '127.0.0.1'), 'listening');
    for (const id of [1, 2, 3]) await harness.end('acceptor', id);
    served.start(cluster);
    const url = await eventually('it listens', () => served.address());
    const preview = () => send(url, 'api/members.preview', { body: '{"verb":"quorum","quorum":"sizes:3,2"}' });
    expect((await preview()).body).toContain('the secret is sent to no others');
    expect([...secrets]).toEqual([]);
    // The control: the cluster's own acceptors are sent it.
    for (const id of [1, 2, 3]) await cluster.restart('acceptor', id);
    await cluster.ready();
    await eventually('the change is planned', async () => (await preview()).status === 200);
    expect([...secrets]).toEqual([]);
  } finally {
    await served.stop();
    stranger.close();
    await harness.stop();
  }
});
