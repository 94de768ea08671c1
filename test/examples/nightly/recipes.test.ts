/**
 * Goal: the recipes do what docs/recipes/README.md says. Method: they run as processes on one real cluster, and are killed or paused at the
 * worst moment. Each control is the same scene with the one line removed that protects the recipe. Scenes run at once, each on its own keys.
 */
import { readFileSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import { connect } from '#shared/client/index.ts';
import type { SynodClient } from '#shared/client/index.ts';
import { Harness, ROOT, built } from '../../support/cluster.ts';
import { Recipe } from '../recipe.ts';
import type { Changes, Edit } from '../recipe.ts';

let harness: Harness;
let synod: SynodClient;

beforeAll(async () => {
  await built();
  harness = await Harness.start();
  const { cluster } = harness;
  synod = connect({
    proposers: cluster.addresses('proposer'),
    learners: cluster.addresses('learner'),
    stores: cluster.members.flatMap(({ etcd }) => etcd ?? []),
    timeoutMs: 300_000,
  });
  harness.onStop(() => synod.close());
});
afterAll(() => harness.stop());

let scenes = 0;

/** Starts processes of a recipe in which the first word of its keys, locks and logs is replaced by one that no other scene has. */
function scene(name: string, word: string, edits: readonly Edit[] = []) {
  const own = `${word}${++scenes}`;
  const started: Recipe[] = [];
  const source = readFileSync(join(ROOT, `docs/recipes/${name}.mjs`), 'utf8');
  const renamed = [`'${word}/`, `\`${word}/`, `'${word}-`]
    .filter((text) => source.includes(text))
    .map((text): Edit => [text, text.replace(word, own)]);
  return {
    own,
    start(args: readonly string[] = [], signals: Changes['signals'] = []): Recipe {
      const recipe = new Recipe(harness, name, args, { edits: [...edits, ...renamed], signals });
      started.push(recipe);
      return recipe;
    },
    end() {
      for (const recipe of started) recipe.kill();
    },
  };
}

const textAt = async (key: string): Promise<string> => (await synod.store.get(key))?.text ?? '';
const lastNumber = (line: string): number => Number(/\d+$/.exec(line)?.[0]);

/** Every value that a key has had. */
async function valuesOf(key: string): Promise<string[]> {
  const { createRevision, modRevision } = (await synod.store.get(key))!;
  const values: string[] = [];
  for await (const { text, revision } of synod.watch(key, { from: createRevision })) {
    values.push(text);
    if (revision >= modRevision) break;
  }
  return values;
}

/** Leader a stalls before its first write, until b has taken over. Then b is killed, and c takes over. Gives the writers in their order. */
async function election(edits: readonly Edit[] = []): Promise<Set<string | undefined>> {
  const workers = scene('election', 'reports', edits);
  const key = `${workers.own}/latest`;
  const reports = (worker: Recipe, name: string) =>
    worker.until(`${name} reports`, async () => (await textAt(key)).endsWith(` ${name}`));
  const a = workers.start(
    ['a'],
    [
      [/writes/, 'SIGSTOP'],
      [/no longer leads/, 'SIGKILL'],
    ],
  );
  await a.prints(/writes/);
  const b = workers.start(['b']);
  await reports(b, 'b');
  await a.resume();
  await a.prints(/no longer leads/);
  b.kill();
  await reports(workers.start(['c']), 'c');
  workers.end();
  return new Set((await valuesOf(key)).map((text) => text.at(-1)));
}

/** A worker stalls between its read and its write, until another one has paid in. Gives what it read, and what it says then. */
async function lock(edits: readonly Edit[] = []): Promise<{ readonly read: number; readonly says: string }> {
  const workers = scene('lock', 'account', edits);
  const first = workers.start();
  const url = (await first.prints(/^add a worker/)).split(' ').at(-1)!;
  const stalled = workers.start([url], [[/: read/, 'SIGSTOP']]);
  const read = lastNumber(await stalled.prints(/: read/));
  await first.prints(new RegExp(`: wrote ${read + 10}$`));
  const says = await stalled.resume();
  workers.end();
  return { read, says };
}

/** Both consumers die in their first order. Then they start again, `revenue` twice. Gives the total, and the orders of the mails. */
async function eventLog(edits: readonly Edit[] = [], revenues = 2) {
  const parts = scene('event-log', 'shop', edits);
  const log = `${parts.own}-orders`;
  const slots: number[] = [];
  for (const price of [1, 10, 100]) slots.push((await synod.propose(log, JSON.stringify({ price }))).slot);
  const dying = ['mail', 'revenue'].map((part) => parts.start([part], [[/order/, 'SIGKILL']]));
  const [firstMail] = await Promise.all(dying.map((each) => each.prints(/order/)));
  const both = parts.start(['mail', 'revenue']);
  for (let more = revenues - 1; more > 0; more--) parts.start(['revenue']);
  await both.prints(new RegExp(`confirming order ${slots[2]!}$`));
  const revenue = synod.consumer(`${parts.own}-revenue`, { log });
  await both.until('all orders are counted', async () => (await revenue.position()) > slots[2]!);
  parts.end();
  const mails = [firstMail!, ...both.lines.filter((line) => line.startsWith('mail'))];
  return {
    total: Number(await textAt(`${parts.own}/revenue`)),
    mails: mails.map((line) => slots.indexOf(lastNumber(line)) + 1),
  };
}

/** One worker dies in a job, and one stalls in a job until a third has done all. Gives how often each result was written. */
async function jobQueue(edits: readonly Edit[] = []) {
  const workers = scene('job-queue', 'jobs', edits);
  const faulty = [workers.start([], [[/runs/, 'SIGKILL']]), workers.start([], [[/runs/, 'SIGSTOP']])] as const;
  await Promise.all(faulty.map((each) => each.prints(/waits for jobs/)));
  expect(await workers.start(['a', 'b', 'c']).output()).toEqual(['added a', 'added b', 'added c']);
  await Promise.all(faulty.map((each) => each.prints(/runs/)));
  const isEmpty = async () => (await synod.store.list(`${workers.own}/todo/`)).length === 0;
  await workers.start().until('the queue is empty', isEmpty);
  const says = await faulty[1].resume();
  const again = await workers.start(['a']).output();
  workers.end();
  return { says, again, writes: (await synod.store.list(`${workers.own}/done/`)).map(({ version }) => version) };
}

/** Two processes send 8 requests each. Gives how many were allowed, and how many the limit permits in the time that they took. */
async function rateLimit(edits: readonly Edit[] = []) {
  const senders = scene('rate-limit', 'resets', edits);
  const send = async () => (await senders.start().output()).filter((line) => line.endsWith('allowed')).length;
  const began = Date.now();
  const [one, other] = await Promise.all([send(), send()]);
  const permitted = () => 5 + Math.floor((Date.now() - began) / 60_000);
  return { allowed: one + other, permitted, send, key: `${senders.own}/guest` };
}

/** Waits until a worker serves exactly these shards. */
async function serves(worker: Recipe, shards: readonly number[]): Promise<void> {
  const isServed = (shard: number) =>
    worker.lines.findLast((line) => line.endsWith(`shard ${shard}`))?.includes('takes');
  await worker.until(`it serves ${shards.join()}`, () => [0, 1, 2, 3, 4, 5].filter(isServed).join() === shards.join());
}

/** Worker a stalls before its first write, until b has all shards. Then a comes back, and then it is killed. Gives the counts of that shard. */
async function shards(edits: readonly Edit[] = []): Promise<number[]> {
  const write = 'const { succeeded } =';
  const told: Edit = [write, `if (seconds === 0) console.log('first write of ' + shard); ${write}`];
  const workers = scene('shards', 'shards', [told, ...edits]);
  const a = workers.start(['a'], [[/first write/, 'SIGSTOP']]);
  const shard = lastNumber(await a.prints(/first write/));
  const key = `${workers.own}/state/${shard}`;
  const b = workers.start(['b']);
  await serves(b, [0, 1, 2, 3, 4, 5]);
  await b.until('b counts', async () => (await textAt(key)) !== '');
  await a.resume();
  await a.prints(new RegExp(`leaves shard ${shard}`));
  await Promise.all([serves(a, [0, 3]), serves(b, [1, 2, 4, 5])]);
  a.kill();
  await serves(b, [0, 1, 2, 3, 4, 5]);
  workers.end();
  return (await valuesOf(key)).map(Number);
}

const UNFENCED: Edit = ['if: [held]', 'if: []'];
const upTo = (count: number): number[] => Array.from({ length: count }, (_, at) => at + 1);

describe('when workers die or stall', () => {
  test.concurrent('shards: they move to the workers that live, and an old owner cannot write', async () => {
    const counts = await shards();
    expect(counts).toEqual(upTo(counts.length));
  });

  test.concurrent('shards: a worker whose key is gone joins again', async () => {
    const workers = scene('shards', 'shards', []);
    const a = workers.start(['a']);
    await serves(a, [0, 1, 2, 3, 4, 5]);
    await synod.store.delete(`${workers.own}/workers/a`);
    await a.until('it joins again', () => a.lines.filter((line) => line === 'a joins').length > 1);
    await serves(a, [0, 1, 2, 3, 4, 5]);
    workers.end();
  });

  test.concurrent('shards, control: without `held`, the old owner sets the count back', async () => {
    expect((await shards([UNFENCED])).lastIndexOf(1)).toBeGreaterThan(0);
  });

  test.concurrent('election: the next candidate takes over, and a deposed leader cannot write', async () => {
    expect([...(await election())]).toEqual(['b', 'c']);
  });

  test.concurrent('election, control: without `held`, the deposed leader writes after its successor', async () => {
    expect([...(await election([UNFENCED]))]).toEqual(['b', 'a', 'c']);
  });

  test.concurrent('lock: the account refuses the write of a worker whose lock has expired', async () => {
    expect((await lock()).says).toMatch(/refused, the account has seen token \d+$/);
  });

  test.concurrent('lock, control: without the fence, two deposits give one balance, so one is lost', async () => {
    const { read, says } = await lock([['!(token >= highest)', 'false']]);
    expect(says).toMatch(new RegExp(`: wrote ${read + 10}$`));
  });

  test.concurrent('job queue: every job has one result, and cannot be added again', async () => {
    const { says, again, writes } = await jobQueue();
    expect(says).toMatch(/drops its result/);
    expect(again).toEqual(['a was added before']);
    expect(writes).toEqual([1, 1, 1]);
  });

  test.concurrent('job queue, control: with the claim alone, a job has two results', async () => {
    expect(Math.max(...(await jobQueue([['if: [stillToDo],', '']])).writes)).toBeGreaterThan(1);
  });

  test.concurrent('event log: revenue counts each order once, and mail repeats the one in which it died', async () => {
    expect(await eventLog()).toEqual({ total: 111, mails: [1, 1, 2, 3] });
  });

  test.concurrent('event log, control: with the total written before the commit, an order counts twice', async () => {
    const apart = `await synod.store.put('shop/revenue', String(total)); console.log('counted an order');
      const counted = await consumer.commit(entry); //`;
    expect((await eventLog([['const counted =', apart]], 1)).total).toBe(112);
  });

  test.concurrent('rate limit: processes share the burst, and a token comes back after a minute', async () => {
    const { allowed, permitted, send, key } = await rateLimit();
    expect(allowed).toBeGreaterThanOrEqual(5);
    expect(allowed).toBeLessThanOrEqual(permitted());
    // A minute passes.
    await synod.store.put(key, String(Number(await textAt(key)) - 60_000));
    const later = await send();
    expect(later).toBeGreaterThanOrEqual(1);
    expect(allowed + later).toBeLessThanOrEqual(permitted() + 1);
  });

  test.concurrent('rate limit, control: without the condition, concurrent requests take the same token', async () => {
    const { allowed, permitted } = await rateLimit([['if: [{ key, modRevision', 'if: [], //']]);
    expect(allowed).toBeGreaterThan(permitted());
  });

  test.concurrent('config: a process gets the present value and what changed while it stalled', async () => {
    const readers = scene('config', 'shop');
    const key = `${readers.own}/config`;
    await synod.store.put(key, '{"discount":10}');
    const reader = readers.start([], [[/using/, 'SIGSTOP']]);
    await reader.prints(/using/);
    for (const text of ['{"discount":90}', '{"discont":5}', '5', '{"open":false}']) await synod.store.put(key, text);
    await synod.store.delete(key);
    await reader.resume();
    await reader.prints(/"open":true,"discount":0/);
    readers.end();
    expect(reader.lines).toEqual([
      'using {"open":true,"discount":10}',
      'keeping {"open":true,"discount":10}: discount must be 0 to 50',
      'keeping {"open":true,"discount":10}: there is no setting "discont"',
      'keeping {"open":true,"discount":10}: the value must be a JSON object',
      'using {"open":false,"discount":0}',
      'using {"open":true,"discount":0}',
    ]);
  });

  test.concurrent('config, control: with `watch` in place of `latest`, it misses the present value', async () => {
    const readers = scene('config', 'shop', [['synod.latest', 'synod.watch']]);
    const key = `${readers.own}/config`;
    await synod.store.put(key, '{"discount":10}');
    const reader = readers.start([], [[/using/, 'SIGKILL']]);
    // It says nothing when its watch begins, so the changes go on until it has seen one.
    const first = await reader.until('it prints', async () => {
      await synod.store.put(key, '{"discount":20}');
      return reader.lines[0];
    });
    expect(first).toBe('using {"open":true,"discount":20}');
  });
});

describe('as they are written', () => {
  /** The line that shows that a recipe works. */
  const WORKS = {
    config: /^using/,
    election: /writes a report/,
    'event-log': /^revenue: \d+/,
    'job-queue': /finished a$/,
    lock: /wrote 10$/,
    'rate-limit': /^guest: /,
    shards: /takes shard/,
  };

  test('every recipe is tested, and is on the page', () => {
    const files = Object.keys(WORKS).map((name) => `${name}.mjs`);
    expect(readdirSync(join(ROOT, 'docs/recipes')).sort()).toEqual(['README.md', ...files]);
    const page = readFileSync(join(ROOT, 'docs/recipes/README.md'), 'utf8');
    expect(files.filter((file) => !page.includes(`$ node docs/recipes/${file}`))).toEqual([]);
  });

  test.each(Object.entries(WORKS))('node docs/recipes/%s.mjs works without arguments', async (name, line) => {
    if (name === 'job-queue') await synod.store.put('jobs/todo/a', 'an input');
    for (let tries = 1; ; tries++) {
      const recipe = new Recipe(harness, name, []);
      try {
        expect(await recipe.prints(line)).toMatch(line);
        return;
      } catch (error) {
        // Its calls have 5 s, which a busy machine may exceed.
        if (tries === 10 || !/DEADLINE_EXCEEDED|UNAVAILABLE/.test(String(error))) throw error;
      } finally {
        recipe.kill();
      }
    }
  });
});
