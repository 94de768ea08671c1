/**
 * Goal: a caller without a credential is a client and sees nothing of a store's login, while the cluster's owner needs no flag. Method: real
 * processes, and synodctl as the owner in another directory, and as somebody who cannot read the owner's notes.
 */
import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import { built, Harness, main, runToEnd, scratch } from '../support/cluster.ts';
import type { Ended } from '../support/cluster.ts';

const STORE_LOG = 'synod.machine.store.1';
const elsewhere = scratch();
let harness: Harness;

beforeAll(built);
afterAll(elsewhere.remove);

function run(line: string, env: NodeJS.ProcessEnv = {}): Ended {
  const { status, stdout, stderr } = spawnSync(
    process.execPath,
    [main('cli'), ...line.split(' '), '--timeout', '120'],
    {
      cwd: elsewhere.path,
      env: { ...process.env, SYNOD_PORT_BASE: String(harness.cluster.portBase), ...env },
      encoding: 'utf8',
    },
  );
  return { code: status, out: stdout, err: stderr };
}

const asStranger = (line: string, env = {}): Ended => run(line, { TMPDIR: elsewhere.path, ...env });
const DONE = { code: 0 };

describe.each([false, true])('the owner of a local cluster (TLS: %s)', (tls) => {
  beforeAll(async () => {
    harness = await Harness.start({ proposers: 1, learners: 1, faults: true, tls });
  });
  afterAll(() => harness.stop());

  test('operates it with no flag, also at the port of a further store', () => {
    for (const line of ['kv put key value', `log --log ${STORE_LOG}`, 'fault heal'])
      expect({ line, ...run(line) }).toMatchObject(DONE);
    expect(run('quorum set sizes:3,1 --dry-run')).toMatchObject(DONE);
    const { out } = run('store create orders');
    const [, address = out] = /:\/\/(\S+)/.exec(out) ?? [];
    const file = join(elsewhere.path, `orders-${tls}`);
    expect(run(`snapshot save ${file} --endpoint ${address}`)).toMatchObject(DONE);
    expect(run(`snapshot restore ${file} --endpoint ${address}`)).toMatchObject(DONE);
  });
});

describe('without a credential, while login is on', () => {
  beforeAll(async () => {
    harness = await Harness.start({ proposers: 1, learners: 1, faults: true });
    const post = async (path: string, body: object): Promise<void> => {
      const url = `http://${harness.member('learner', 1).etcd ?? ''}/v3/${path}`;
      const answer = await fetch(url, { method: 'POST', body: JSON.stringify(body), headers: { connection: 'close' } });
      expect(answer.status).toBe(200);
    };
    expect(asStranger('kv put key value')).toMatchObject(DONE);
    await post('auth/user/add', { name: 'root', password: 'password' });
    await post('auth/user/grant', { user: 'root', role: 'root' });
    await post('auth/enable', {});
  });
  afterAll(() => harness.stop());

  test('a caller proposes, reads and looks', () => {
    for (const line of ['propose hello', 'log', 'status']) expect({ line, ...asStranger(line) }).toMatchObject(DONE);
  });

  test.each([`log --log ${STORE_LOG}`, 'store create orders', 'fault heal', 'quorum set sizes:3,1 --yes'])(
    '%s is refused, with the way to a credential',
    (line) => {
      const { code, out, err } = asStranger(line);
      expect(code).not.toBe(0);
      expect(out + err).toMatch(/for operators.* SYNOD_SECRET/);
      expect(out).not.toContain('slot');
    },
  );

  test('no snapshot is given, and nothing enters the log of the store', () => {
    expect(asStranger(`snapshot save ${join(elsewhere.path, 'refused')}`).code).not.toBe(0);
    expect(asStranger(`propose x --log ${STORE_LOG}`).code).not.toBe(0);
  });

  test('a program of the owner sends commands to retention, and that of a stranger is refused', async () => {
    const program = `const synod = (await import('./dist/shared/client/index.js')).connect({ timeoutMs: 120_000 });
      const sent = synod.execute('retention', JSON.stringify({ keep: 'orders', slots: 10 }));
      console.log(await sent.then(() => 'done', ({ code }) => code));
      synod.close();`;
    const outOf = async (env: object): Promise<string> => {
      const own = { SYNOD_PORT_BASE: String(harness.cluster.portBase), ...env };
      return (await runToEnd(['--input-type=module', '-e', program], { env: own })).out;
    };
    expect([await outOf({}), await outOf({ TMPDIR: elsewhere.path })]).toEqual(['done\n', 'PERMISSION_DENIED\n']);
  });

  test('the secret makes an operator, who reads the log', () => {
    const { out } = asStranger(`log --log ${STORE_LOG}`, { SYNOD_SECRET: harness.cluster.secret });
    expect(out).toMatch(/^slot 1 /);
  });
});
