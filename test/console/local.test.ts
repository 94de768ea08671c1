/** Goal: the console of `npm start` can hurt members and bring them back, and cannot take the cluster down. Method: real processes. */
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createServer } from 'node:net';
import { join } from 'node:path';
import { expect, jest, test } from '@jest/globals';
import { claimPortBase } from '../../deploy/local/layout.ts';
import { ROOT, built, eventually, isAlive, scratch, synodctl } from '../e2e/cluster.ts';
import { send } from './http.ts';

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
    const tls = Object.entries({ ca: 'ca.crt', cert: 'operator-admin.crt', key: 'operator-admin.key' });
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
