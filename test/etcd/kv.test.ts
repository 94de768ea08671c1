/**
 * Goal: people and scripts use a store by synodctl alone, and take it elsewhere. Method: command lines run in this process, against the services
 * of a learner on a log in memory.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, existsSync, mkdtempSync, openSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { afterEach, beforeEach, describe, expect, jest, test } from '@jest/globals';
import type { Io } from '../../services/cli/io.ts';
import { runCommand } from '../../services/cli/store/command.ts';
import { SynodError } from '#shared/base/errors.ts';
import { StoreClient } from '#shared/client/store/client.ts';
import { takeLock } from '#shared/client/store/coordination.ts';
import { Permission_Type } from '#shared/wire/gen-store/etcd/auth.ts';
import { AuthService } from '#shared/wire/gen-store/etcd/rpc.ts';
import { utf8 } from '../support/store.ts';
import { until } from '../support/until.ts';
import { LocalStore } from '../support/local-store.ts';
import { Peer } from '../support/etcd-peer.ts';
import { synodctl as synodctlAt } from '../support/synodctl.ts';
import type { Result } from '../support/synodctl.ts';
import { SECRET } from '../support/secret.ts';

let folder: string;
let store: LocalStore;
const others: LocalStore[] = [];
beforeEach(async () => {
  folder = mkdtempSync(join(tmpdir(), 'synod-kv-'));
  store = await LocalStore.start();
});
afterEach(async () => {
  for (const each of [store, ...others.splice(0)]) await each.stop();
  rmSync(folder, { recursive: true });
});

const synodctl = (args: readonly string[], given: Partial<Io> = {}, at = store): Promise<Result> =>
  synodctlAt(at.address, args, given);
const kv = (...args: string[]): Promise<Result> => synodctl(['kv', ...args]);
const json = async (...args: string[]): Promise<unknown[]> =>
  (await synodctl([...args, '--json'])).out.map((line) => JSON.parse(line) as unknown);

async function another(): Promise<LocalStore> {
  const other = await LocalStore.withSecret(SECRET);
  others.push(other);
  return other;
}

describe('keys', () => {
  test('are put, printed and deleted', async () => {
    expect(await kv('put', 'greeting', 'hello')).toEqual({ code: 0, out: ['greeting is set at revision 2'], err: [] });
    expect(await kv('get', 'greeting')).toEqual({ code: 0, out: ['hello'], err: [] });
    expect(await json('kv', 'get', 'greeting')).toEqual([
      { key: 'greeting', value: 'hello', revision: 2, created: 2, version: 1, lease: null },
    ]);
    expect(await kv('del', 'greeting')).toMatchObject({ code: 0, out: ['1 key deleted'] });
    expect(await kv('get', 'greeting')).toEqual({ code: 1, out: [], err: ['there is no key greeting'] });
    expect(await kv('get', 'greeting', '--rev', '2')).toMatchObject({ code: 0, out: ['hello'] });
  });

  test('by their prefix stand one a line, whatever is in them', async () => {
    await kv('put', 'a/1', 'one\ntwo');
    await kv('put', 'a/2', '/w==', '--base64');
    await kv('put', 'b', 'x');
    expect((await kv('get', 'a/', '--prefix')).out).toEqual(['a/1\t"one\\ntwo"', 'a/2\tbase64:/w==']);
    expect((await kv('get', '', '--prefix', '--keys-only')).out).toEqual(['a/1', 'a/2', 'b']);
    expect((await kv('get', '', '--prefix', '--limit', '1', '--hex')).out).toEqual(['a/1\t6f6e650a74776f']);
    expect(await kv('del', '')).toMatchObject({ code: 2, err: [expect.stringContaining('kv del --all')] });
    expect((await kv('del', 'a/', '--prefix')).out).toEqual(['2 keys deleted']);
  });

  test('are not changed by input that Ctrl-C has cut off, nor by any command after Ctrl-C', async () => {
    await kv('put', 'a', 'whole');
    const abort = new AbortController();
    const cutOff = async function* (): AsyncGenerator<string> {
      yield 'half';
      abort.abort();
    };
    const refused = { code: 130, err: [expect.stringContaining('nothing was done')] };
    expect(await synodctl(['kv', 'put', 'a'], { piped: true, input: cutOff(), signal: abort.signal })).toMatchObject(
      refused,
    );
    expect(await synodctl(['kv', 'del', 'a'], { signal: abort.signal })).toMatchObject(refused);
    expect((await kv('get', 'a')).out).toEqual(['whole']);
  });

  test('are not deleted if Ctrl-C comes while the client connects', async () => {
    await kv('put', 'a', 'whole');
    const abort = new AbortController();
    const changing = (): void => {
      queueMicrotask(() => abort.abort());
    };
    expect(await synodctl(['kv', 'del', 'a'], { signal: abort.signal, changing })).toMatchObject({ code: 130 });
    expect((await kv('get', 'a')).out).toEqual(['whole']);
  });

  test('may have changed if Ctrl-C comes after the request was sent', async () => {
    const abort = new AbortController();
    const { change } = store.served;
    store.served.change = (call, request, answer) => {
      abort.abort();
      return change(call, request, answer);
    };
    const said = { code: 3, err: [expect.stringContaining('may have taken effect')] };
    expect(await synodctl(['kv', 'put', 'a', 'b'], { signal: abort.signal })).toMatchObject(said);
  });

  test('take every byte of standard input and of a file, and give it back', async () => {
    const bytes = Buffer.from([0, 255, 13, 10, 10]);
    const parts = async function* (): AsyncGenerator<Uint8Array> {
      yield bytes.subarray(0, 2);
      yield bytes.subarray(2);
    };
    await synodctl(['kv', 'put', 'a'], { piped: true, input: parts() });
    writeFileSync(join(folder, 'text'), 'no end');
    await kv('put', 'b', '--file', join(folder, 'text'));
    const piped = async (key: string): Promise<string> => {
      const got: Uint8Array[] = [];
      await synodctl(['kv', 'get', key], { pipe: (each) => got.push(each) });
      return Buffer.concat(got).toString('latin1');
    };
    expect(await piped('a')).toBe(bytes.toString('latin1'));
    expect(await piped('b')).toBe('no end\n');
  });

  test('change together, if conditions hold', async () => {
    const txn = ['txn', '--if', 'absent a', '--then', 'put a 1', 'put b 2', '--else', 'get a'];
    expect(await kv(...txn)).toEqual({ code: 0, out: [], err: [] });
    expect(await kv(...txn)).toEqual({ code: 1, out: ['a\t1'], err: ['the conditions (--if) do not hold'] });
    expect(await json('kv', 'txn', '--then', 'del --prefix a')).toEqual([
      { succeeded: true, revision: 3, results: [{ deleted: 1 }] },
    ]);
  });

  test('are not compared by a sign that only JavaScript knows', async () => {
    expect(await kv('txn', '--if', 'value a constructor 1', '--then', 'put a 1')).toMatchObject({ code: 2 });
  });

  test('are not all deleted by a prefix that is empty', async () => {
    await kv('put', 'a', '1');
    expect(await kv('txn', '--then', 'del --prefix ""')).toMatchObject({ code: 2 });
    expect(await kv('get', 'a')).toMatchObject({ code: 0 });
  });

  test.each([
    ['del', 'base64:', '--prefix'],
    ['txn', '--then', 'del --prefix base64:'],
    ['get', 'base64:'],
  ])('are not named by base64 that is empty: %s %s', async (...args) => {
    await kv('put', 'a', '1');
    expect(await kv(...args)).toMatchObject({ code: 2 });
    expect(await kv('get', 'a')).toMatchObject({ code: 0 });
  });

  test('are compacted to their latest revisions again and again, also where nothing has changed', async () => {
    for (const value of ['1', '2', '3']) await kv('put', 'a', value);
    expect(await json('kv', 'compact', '--keep', '1')).toEqual([{ compacted: 4 }]);
    for (const keep of ['1', '2'])
      expect(await kv('compact', '--keep', keep)).toMatchObject({ code: 0, out: [expect.stringContaining('no more')] });
    expect(await kv('compact', '3')).toMatchObject({ code: 1 });
  });

  test('have a deletion at the revision of the compaction in their history', async () => {
    await kv('put', 'a', '1');
    await kv('del', 'a');
    await kv('compact', '--keep', '1');
    expect(await kv('history', 'a')).toEqual({ code: 0, out: [expect.stringMatching(/^3\tdel\t\(.+\)$/)], err: [] });
  });

  test('have a history that is larger than a message of gRPC', async () => {
    for (const letter of 'abcd') await kv('put', 'a', letter.repeat(1_400_000));
    const { code, out, err } = await kv('history', 'a');
    expect([code, err, out.map((line) => line.slice(0, 7))]).toEqual([
      0,
      [],
      ['2\tput\ta', '3\tput\tb', '4\tput\tc', '5\tput\td'],
    ]);
  });

  test('are watched from an earlier revision on', async () => {
    await kv('put', 'a', '1');
    await kv('del', 'a');
    await kv('put', 'a', '2');
    const watched = await kv('watch', 'a', '--rev', '1', '--limit', '3');
    expect(watched).toEqual({ code: 0, out: ['put\ta\t1', 'del\ta', 'put\ta\t2'], err: [] });
  });

  test('differ if one is a text that spells the bytes of the other', async () => {
    await kv('put', 'a', 'base64:/w==');
    await kv('put', 'a', '--hex', 'ff');
    expect((await kv('diff', 'a')).out.slice(2)).toEqual(['- "base64:/w=="', '+ base64:/w==']);
  });

  test('are told apart by a space at the end of their names', async () => {
    for (const key of ['a', 'a ']) await kv('put', key, 'x');
    expect((await kv('get', 'a', '--prefix')).out).toEqual(['a\tx', '"a "\tx']);
  });

  test('differ by a line break at the end, too', async () => {
    for (const value of ['secret', 'secret\n']) await kv('put', 'a', value);
    expect((await kv('diff', 'a')).out.slice(2)).toEqual(['\\ a line break at the end was added']);
    expect((await kv('diff', 'a', '3', '2')).out.slice(2)).toEqual(['\\ a line break at the end was removed']);
  });

  test('have a history, and differences, as far as they are not compacted', async () => {
    expect(await kv('history', 'a')).toMatchObject({ code: 1, err: ['no revision of a key a is stored'] });
    for (const value of ['x\ny', 'x\nz']) await kv('put', 'a', value);
    await kv('put', 'other', 'x');
    // changes.test.ts checks the last column, which has the time.
    const history = async (key: string) => (await kv('history', key)).out.map((line) => line.replace(/\t\(.*/, ''));
    expect(await history('a')).toEqual(['2\tput\t"x\\ny"', '3\tput\t"x\\nz"']);
    const difference = ['--- a  revision 2', '+++ a  revision 3', '@@ line 2 @@', '- y', '+ z'];
    expect((await kv('diff', 'a')).out).toEqual(difference);
    expect((await kv('diff', 'a', '2')).out).toEqual(difference);
    await kv('del', 'a');
    expect((await kv('diff', 'a', '2', '3')).out).toEqual(difference);
    expect((await kv('diff', 'a')).out.slice(0, 2)).toEqual(['--- a  revision 3', '+++ a  absent']);
    expect((await kv('compact', '--keep', '2')).out).toEqual([
      'what was replaced before revision 4 cannot be read any more',
    ]);
    expect(await history('a')).toEqual(['3\tput\t"x\\nz"', '5\tdel']);
    expect(await kv('diff', 'a', '2')).toMatchObject({ code: 1, err: [expect.stringContaining('compacted')] });
    await store.node.submit({ request: { $case: 'compaction', value: { revision: 5n, physical: false } } });
    expect(await history('other')).toEqual(['4\tput\tx']);
  });
});

test('a store that is full says so, and goes on when it is told to', async () => {
  expect(await kv('alarm')).toEqual({ code: 0, out: ['there is no alarm'], err: [] });
  await store.node.submit({ request: { $case: 'noSpace', value: 10n } });
  expect(await kv('put', 'a', '1')).toMatchObject({
    code: 1,
    err: [expect.stringContaining('synodctl kv alarm --off')],
  });
  expect(await kv('alarm')).toEqual({ code: 1, out: ['NOSPACE, raised by member a'], err: [] });
  expect(await kv('alarm', '--off')).toEqual({ code: 0, out: ['no alarm is on any more'], err: [] });
  expect(await kv('put', 'a', '1')).toMatchObject({ code: 0 });
});

test('a look at the alarms that fails has changed nothing', async () => {
  store.node.submit = () => Promise.reject(new SynodError('DEADLINE_EXCEEDED', 'too late', 'unknown'));
  expect((await kv('alarm')).err.join()).toContain('outcome none');
});

describe('what is held', () => {
  /** For a holder in a process of its own: no stall of the machine ends it. */
  const PATIENT = ['--ttl', '600', '--timeout', '600'];

  /** Gives up at the first line that is printed. */
  const untilSaid = async (...args: string[]): Promise<Result> => {
    const abort = new AbortController();
    const out: string[] = [];
    const say = (line: string): void => {
      out.push(line);
      abort.abort();
    };
    return { ...(await synodctl(args, { out: say, signal: abort.signal })), out };
  };

  test('a lease ends with its keys', async () => {
    const [id = ''] = (await kv('lease', 'grant', '100')).out;
    await kv('put', 'a', 'x', '--lease', id);
    expect((await kv('lease', 'show', id)).out).toEqual([expect.stringMatching(`^${id}\t\\d+ of 100 seconds`), '\ta']);
    expect(await json('kv', 'lease', 'renew', id)).toEqual([{ lease: id, ttl: 100 }]);
    expect((await kv('lease', 'revoke', id)).code).toBe(0);
    expect((await kv('get', 'a')).code).toBe(1);
    expect((await kv('lease', 'renew', id)).code).toBe(1);
  });

  test('a lock is held while a command runs, which knows of it, and whose exit code counts', async () => {
    const program = 'process.exit(/^l\\/[0-9a-f]+$/.test(process.env.ETCD_LOCK_KEY) ? 7 : 1)';
    expect(await kv('lock', 'l', '--ttl', '600', '--', process.execPath, '-e', program)).toEqual({
      code: 7,
      out: [],
      err: [],
    });
    expect((await kv('get', 'l', '--prefix')).out).toEqual([]);
    expect(await kv('lock', 'l', '--', join(folder, 'nothing'))).toMatchObject({ code: 2 });
  });

  test('a lock that was waited for has a greater revision than etcdctl gave to the holder before it', async () => {
    const [lease = ''] = (await kv('lease', 'grant', '600')).out;
    await kv('put', `l/${lease}`, '', '--lease', lease);
    const waiting = untilSaid('kv', 'lock', 'l', '--ttl', '600', '--json');
    await kv('watch', 'l/', '--prefix', '--rev', '2', '--limit', '2');
    // A holder of etcdctl has the revision at which its turn came, which may be after this one has taken its place.
    await kv('put', 'other', '');
    const theirs = store.node.head.revision;
    await kv('lease', 'revoke', lease);
    expect((JSON.parse((await waiting).out[0] ?? '') as { revision: number }).revision).toBeGreaterThan(theirs);
  });

  test('the token of a command lies between those of the clients that hold the lock before and after it', async () => {
    const client = new StoreClient({ addresses: [store.address], tls: undefined, user: undefined, timeoutMs: 120_000 });
    const queued = (count: number): Promise<Result> =>
      kv('watch', 'l/', '--prefix', '--rev', '2', '--limit', String(count));
    const file = join(folder, 'token');
    try {
      const first = await takeLock(client, 'l', { ttlMs: 600_000 });
      const command = kv('lock', 'l', '--ttl', '600', '--', 'sh', '-c', 'echo "$SYNOD_LOCK_TOKEN" > "$0"', file);
      await queued(2);
      // This one joins the queue before the command's turn comes, so its token is below the command's ETCD_LOCK_REV.
      const last = takeLock(client, 'l', { ttlMs: 600_000 });
      await queued(3);
      await first.release();
      expect(await command).toMatchObject({ code: 0 });
      expect([first.token, Number(readFileSync(file, 'utf8')), (await last).token]).toEqual([2, 3, 4]);
    } finally {
      await client.end();
    }
  });

  test('a lock that is lost under its command is named, and so is the end of the command', async () => {
    const started = join(folder, 'holding');
    const script = ['sh', '-c', 'touch "$0"; while [ -e "$0" ]; do sleep 0.05; done', started];
    const locked = kv('lock', 'l', '--ttl', '600', '--', ...script);
    await until(() => existsSync(started));
    // As after a pause of an hour.
    const real = performance.now.bind(performance);
    const now = jest.spyOn(performance, 'now').mockImplementation(() => real() + 3_600_000);
    rmSync(started);
    expect(await locked.finally(() => now.mockRestore())).toMatchObject({
      code: 3,
      err: [
        expect.stringMatching(/the lock l was lost \(the lease .*\)\. Its command ended with code \d+, .* \[ABORTED]$/),
      ],
    });
  });

  test('a lock that is given up stays until the processes that its command started have ended', async () => {
    const [started, ended, worker] = [join(folder, 'started'), join(folder, 'ended'), join(folder, 'worker.cjs')];
    // Asked to end, it waits until its script is gone, and notes what the store has then.
    writeFileSync(
      worker,
      `const { writeFileSync } = require('node:fs');
      const script = process.ppid;
      process.on('SIGTERM', async () => {
        while (process.ppid === script) await new Promise(setImmediate);
        const body = JSON.stringify({ key: btoa(process.env.ETCD_LOCK_KEY) });
        const answer = await fetch('http://${store.address}/v3/kv/range', { method: 'POST', body });
        writeFileSync(${JSON.stringify(ended)}, (await answer.json()).count ?? '0');
        process.exit();
      });
      setTimeout(() => undefined, 600_000);
      writeFileSync(${JSON.stringify(started)}, '');`,
    );
    const abort = new AbortController();
    const script = ['sh', '-c', '"$0" "$1" >/dev/null 2>&1; exit', process.execPath, worker];
    const locked = synodctl(['kv', 'lock', 'l', '--ttl', '600', '--', ...script], {
      piped: true,
      signal: abort.signal,
    });
    await until(() => existsSync(started));
    // The time after which the worker would be killed stands still.
    const now = jest.spyOn(performance, 'now').mockReturnValue(performance.now());
    abort.abort();
    // It goes on once the worker is done: where process 1 reaps no orphans, only that time ends the wait.
    const isDone = (): boolean => existsSync(ended) && readFileSync(ended, 'utf8') !== '';
    let isOver = false;
    const over = locked.finally(() => (isOver = true));
    await until(() => isOver || isDone());
    now.mockRestore();
    expect(await over).toMatchObject({ code: 143 });
    expect(readFileSync(ended, 'utf8')).toBe('1');
  });

  test('the processes of a command do not outlive a holder of the lock that is killed', async () => {
    const program = fileURLToPath(new URL('../../bin/synodctl.mjs', import.meta.url));
    const script = ['sh', '-c', 'trap "echo asked" TERM; (trap "" TERM; echo started; exec sleep 600) & wait; wait'];
    const args = [program, 'kv', 'lock', 'l', '--endpoint', store.address, ...PATIENT, '--', ...script];
    const holder = spawn(process.execPath, args, { stdio: ['ignore', 'pipe', 'inherit'] });
    await once(holder.stdout, 'data');
    holder.kill('SIGTERM');
    await once(holder.stdout, 'data');
    holder.kill('SIGKILL');
    // It comes once no process has the output open any more.
    expect(await once(holder, 'close')).toEqual([null, 'SIGKILL']);
  });

  test('without a terminal, SIGHUP does not end the command of a lock, and SIGUSR1 opens no debugger', async () => {
    const program = fileURLToPath(new URL('../../bin/synodctl.mjs', import.meta.url));
    // The start of Node gives a holder that takes the signal the time to end the script.
    const script = ['sh', '-c', 'echo started; read line; "$0" -e ""', process.execPath];
    const args = [program, 'kv', 'lock', 'l', '--endpoint', store.address, ...PATIENT, '--', ...script];
    const holder = spawn(process.execPath, args);
    let errors = '';
    holder.stderr.on('data', (bytes) => (errors += String(bytes)));
    await once(holder.stdout, 'data');
    holder.kill('SIGHUP');
    holder.kill('SIGUSR1');
    holder.stdin.end('go on\n');
    expect([await once(holder, 'close'), errors]).toEqual([[0, null], '']);
  });

  test('a command is killed at the end of the lease, also if its holder is stopped and does nothing', async () => {
    const lease = { lost: new AbortController().signal, endsAt: performance.now(), onEndsAt: () => undefined };
    const io = { env: process.env, piped: true, signal: new AbortController().signal };
    expect(await runCommand('sleep', ['600'], io, lease)).toBe(137);
  });

  test.each(
    [
      ['lock', 'l'],
      ['elect', 'e', 'ann', '--timeout', '600'],
    ].map((args) => ({ args })),
  )('$args waits on when its learner was away', async ({ args }) => {
    const change = store.served.change.bind(store.served);
    let failures = 1;
    store.served.change = async (call, request, answer) => {
      if (request.$case === 'txn' && failures-- > 0) throw new SynodError('UNAVAILABLE', 'stopping', 'unknown');
      return change(call, request, answer);
    };
    expect(await untilSaid('kv', ...args, '--ttl', '600')).toMatchObject({ code: 0, err: [] });
  });

  test('an empty command is a mistake of usage', async () => {
    expect(await kv('lock', 'l', '--', '')).toMatchObject({ code: 2, err: [expect.stringContaining('is empty')] });
  });

  test('Ctrl-C before the store has answered blames no other holder', async () => {
    const abort = new AbortController();
    store.served.change = () => {
      abort.abort();
      return Promise.reject(new SynodError('UNAVAILABLE', 'no leader'));
    };
    const { err } = await synodctl(['kv', 'lock', 'l'], { signal: abort.signal });
    expect(err).toEqual([expect.stringContaining('interrupted while it waited for the lock l')]);
  });

  test('a key without a lease that is first in the line of a lock is named, also to those further back', async () => {
    await kv('put', 'l/last-run', 'today');
    const [lease = ''] = /[0-9a-f]{8,}/.exec((await kv('lease', 'grant', '600')).out.join()) ?? [];
    expect((await kv('put', 'l/waiter', '', '--lease', lease)).code).toBe(0);
    // On a busy machine, the time may be over before it has its lease and waits.
    const said = async (seconds: number): Promise<string> => {
      const text = (await kv('lock', 'l', '--timeout', String(seconds), '--', 'true')).err.join();
      return text.includes('no lease') || seconds >= 16 ? text : said(2 * seconds);
    };
    expect(await said(1)).toContain('the key l/last-run is ahead for the lock l, and has no lease');
  });

  test('a lock that somebody else has is waited for no longer than asked', async () => {
    const abort = new AbortController();
    // On a busy machine, the time may be over before it has its lease and waits.
    const second = async (seconds: number): Promise<Result> => {
      const result = await kv('lock', 'l', '--timeout', String(seconds), '--', process.execPath, '-e', '');
      const isEarly = /in time|no connection within|no answer within|deadline/i.test(result.err.join());
      return isEarly ? second(2 * seconds) : result;
    };
    let late: Promise<Result> | undefined;
    const first = synodctl(['kv', 'lock', 'l', '--ttl', '600'], {
      signal: abort.signal,
      out: () => {
        late = second(1);
        void late.finally(() => {
          abort.abort();
        });
      },
    });
    expect(await first).toMatchObject({ code: 0 });
    expect(await late).toMatchObject({ code: 1, err: [expect.stringContaining('somebody else holds the lock l')] });
  });

  test.each(
    [
      ['lock', 'l'],
      ['elect', 'e', 'ann'],
    ].map((args) => ({ args })),
  )('$args is not taken with a lease that was given up while it waited, but with a new one', async ({ args }) => {
    const change = store.served.change.bind(store.served);
    const granted: string[] = [];
    store.served.change = async (call, request, answer) => {
      if (request.$case === 'leaseGrant') {
        granted.push(request.value.ID.toString(16));
        return change(call, { ...request, value: { ...request.value, TTL: 1_000n } }, answer);
      }
      // As in an outage: no renewal succeeds for longer than the first lease lives, and the store does not count this time.
      if (request.$case === 'renew' && granted.length === 1) throw new SynodError('UNAVAILABLE', 'no quorum');
      if (request.$case === 'txn') await until(() => granted.length > 1);
      return change(call, request, answer);
    };
    const { code, out } = await untilSaid('kv', ...args, '--ttl', '2', '--json');
    const { key } = JSON.parse(out[0] ?? '') as { key: string };
    expect([code, granted.indexOf(key.slice(2)) > 0]).toEqual([0, true]);
  });

  test('an election is led until the end of the command', async () => {
    expect(await untilSaid('kv', 'elect', 'e', 'ann')).toMatchObject({
      code: 0,
      out: ['e is led by ann, until Ctrl-C'],
    });
    expect(await kv('elect', 'e')).toMatchObject({ code: 1, err: ['nobody leads e'] });
  });
});

describe('a whole store', () => {
  const all = async (at: LocalStore): Promise<string[]> => (await synodctl(['kv', 'get', '', '--prefix'], {}, at)).out;
  const fill = async (): Promise<string> => {
    for (let i = 0; i < 5; i++) await kv('put', `k${i}`, 'x'.repeat(300 * i));
    const [id = ''] = (await kv('lease', 'grant', '1000')).out;
    await kv('put', 'leased', 'x', '--lease', id);
    return id;
  };

  (process.platform === 'linux' ? test : test.skip)(
    'is saved without a warning under the name of a descriptor',
    async () => {
      const fd = openSync(join(folder, 'redirected'), 'w');
      const saved = await synodctl(['snapshot', 'save', `/dev/fd/${fd}`]).finally(() => closeSync(fd));
      expect(saved).toMatchObject({ code: 0, err: [] });
    },
  );

  test('is saved, and restored into an empty one, with its leases', async () => {
    const lease = await fill();
    const file = join(folder, 'snapshot');
    expect(await synodctl(['snapshot', 'save', file])).toMatchObject({ code: 0, err: [] });
    expect(readFileSync(file).length % 512).toBe(32);
    const other = await another();
    expect(await synodctl(['snapshot', 'restore', file, '--json'], {}, other)).toMatchObject({ code: 0, err: [] });
    expect(await all(other)).toEqual(await all(store));
    expect((await synodctl(['kv', 'lease', 'show', lease], {}, other)).out[1]).toBe('\tleased');
    // Once more: it is not empty now, unless that is meant.
    expect(await synodctl(['snapshot', 'restore', file], {}, other)).toMatchObject({
      code: 1,
      err: [expect.stringMatching(/the store at \S+:\d+ has keys already/)],
    });
    await synodctl(['kv', 'put', 'k1', 'changed'], {}, other);
    await synodctl(['kv', 'put', 'more', 'x'], {}, other);
    const again = await synodctl(['snapshot', 'restore', file, '--replace', '--json'], {}, other);
    expect(JSON.parse(again.out.at(-1)!)).toMatchObject({ keys: 6, leases: 1 });
    expect(await all(other)).toEqual(await all(store));
  });

  test('has each key once, also where it is saved in several parts', async () => {
    const [value, file] = [join(folder, 'value'), join(folder, 'snapshot')];
    writeFileSync(value, 'x'.repeat(600_000));
    for (const key of 'abcde') await kv('put', key, '--file', value);
    await kv('put', 'empty', '');
    await synodctl(['snapshot', 'save', file]);
    const other = await another();
    expect(await synodctl(['snapshot', 'restore', file], {}, other)).toMatchObject({ code: 0, err: [] });
    expect(await all(other)).toEqual(await all(store));
  });

  test('gives a lease its whole time, whatever was left of it, and whatever lease has its id in the other store', async () => {
    const lease = await fill();
    const other = await another();
    await synodctl(['kv', 'lease', 'grant', '100', lease], {}, other);
    const halfOver = jest.spyOn(store.node, 'now', 'get').mockReturnValue(500_000);
    expect(await synodctl(['import', '--from', store.address], {}, other)).toMatchObject({ code: 0 });
    halfOver.mockRestore();
    const { out } = await synodctl(['kv', 'lease', 'show', lease, '--json'], {}, other);
    expect((JSON.parse(out[0]!) as { left: number }).left).toBeGreaterThan(800);
  });

  test('is restored with the largest value that it ever took', async () => {
    const [value, file] = [join(folder, 'value'), join(folder, 'snapshot')];
    const largest = 1_572_853;
    writeFileSync(value, 'x'.repeat(largest + 1));
    expect((await kv('put', 'k', '--file', value)).err).toEqual([expect.stringContaining('request is too large')]);
    writeFileSync(value, 'x'.repeat(largest));
    expect(await kv('put', 'k', '--file', value)).toMatchObject({ code: 0 });
    await synodctl(['snapshot', 'save', file]);
    const other = await another();
    expect(await synodctl(['snapshot', 'restore', file], {}, other)).toMatchObject({ code: 0, err: [] });
    expect((await synodctl(['kv', 'get', 'k'], {}, other)).out[0]).toHaveLength(largest);
  });

  test('is not restored from a file that was changed or cut off', async () => {
    await fill();
    const file = join(folder, 'snapshot');
    await synodctl(['snapshot', 'save', file]);
    const bytes = readFileSync(file);
    const other = await another();
    const changed = Buffer.from(bytes);
    changed[bytes.lastIndexOf('x')] = 'y'.charCodeAt(0);
    for (const wrong of [changed, bytes.subarray(0, -512), bytes.subarray(0, 100), Buffer.alloc(0)]) {
      writeFileSync(file, wrong);
      expect(await synodctl(['snapshot', 'restore', file], {}, other)).toMatchObject({ code: 1 });
      expect(other.node.head.revision).toBe(1);
    }
    for (const noFile of [folder, '/dev/null'])
      expect(await synodctl(['snapshot', 'restore', noFile], {}, other)).toMatchObject({
        code: 2,
        err: [expect.stringContaining('must be a file')],
      });
    // The control: it was the file.
    writeFileSync(file, bytes);
    expect(await synodctl(['snapshot', 'restore', file], {}, other)).toMatchObject({ code: 0 });
  });

  test('with login is saved by root alone; without login, a client gets it without the passwords', async () => {
    const [client, file] = [new Peer(store.address), join(folder, 'snapshot')];
    for (const name of ['root', 'ann']) {
      const user = { name, password: 'secret', options: undefined, hashedPassword: '' };
      await client.call(AuthService.userAdd, user);
    }
    await client.call(AuthService.roleAdd, { name: 'reader' });
    const perm = { permType: Permission_Type.READ, key: utf8('k'), rangeEnd: utf8('l') };
    await client.call(AuthService.roleGrantPermission, { name: 'reader', perm });
    await client.call(AuthService.userGrantRole, { user: 'root', role: 'root' });
    await client.call(AuthService.userGrantRole, { user: 'ann', role: 'reader' });
    expect(await synodctl(['snapshot', 'save', file])).toMatchObject({ code: 0 });
    expect(readFileSync(file, 'latin1')).toMatch(/^(?![^]*\$2a\$)[^]*ann/);
    rmSync(file);
    await client.call(AuthService.authEnable, {});
    client.close();
    expect(await synodctl(['snapshot', 'save', file])).toMatchObject({
      code: 1,
      err: [expect.stringContaining('give --user NAME:PASSWORD')],
    });
    const as = (user: string): Promise<Result> => synodctl(['snapshot', 'save', file, '--user', user]);
    expect(await as('ann:secret')).toMatchObject({ code: 1, err: [expect.stringContaining('permission denied')] });
    expect(await as('root:wrong')).toMatchObject({ code: 1, err: [expect.stringContaining('invalid user ID')] });
    expect(existsSync(file)).toBe(false);
    expect(await as('root:secret')).toMatchObject({ code: 0, err: [] });
    expect(readFileSync(file, 'latin1')).toContain('$2a$10$');
  });

  test('is not copied into itself, and says so when it was not saved because of Ctrl-C', async () => {
    await fill();
    const file = join(folder, 'snapshot');
    expect(await synodctl(['import', '--from', store.address, '--replace'])).toMatchObject({
      code: 2,
      err: [expect.stringContaining('--from and --to are the same store')],
    });
    expect(await synodctl(['snapshot', 'save', '-'])).toMatchObject({ code: 2, out: [] });
    const interrupted = await synodctl(['snapshot', 'save', file], { signal: AbortSignal.abort() });
    expect(interrupted).toMatchObject({ code: 130, err: [expect.stringContaining('nothing was done')] });
    expect(existsSync(file)).toBe(false);
  });

  test('is imported, and again after it has changed', async () => {
    await fill();
    const other = await another();
    const copy = async (...more: string[]): Promise<unknown> => {
      const { out } = await synodctl(['import', '--from', store.address, '--json', ...more], {}, other);
      return JSON.parse(out.at(-1) ?? 'null') as unknown;
    };
    expect(await copy()).toMatchObject({ keys: 6, leases: 1, refused: [] });
    expect(await all(other)).toEqual(await all(store));
    await kv('put', 'k0', 'new');
    await kv('del', 'k1');
    expect(await copy('--replace')).toMatchObject({ keys: 5 });
    expect(await all(other)).toEqual(await all(store));
  });
});
