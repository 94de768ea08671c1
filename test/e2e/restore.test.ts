/**
 * Goal: after the loss of all acceptors a new cluster goes on from one learner's directory: old values stay, retries of old proposals
 * get their first answers, new values take the next slots, and no disk but the restored ones comes in (R5, R10, R12). Method: a real
 * cluster that is killed and whose acceptors' folders are removed; synodctl; a cluster on what that made. Controls: an empty disk in
 * the place of a restored one, and acceptors without the ends of the learner, which decide slots anew.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { cpSync, existsSync, mkdirSync, readdirSync, renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import type { Metadata } from '@grpc/grpc-js';
import { afterAll, beforeAll, describe, expect, jest, test } from '@jest/globals';
import { clientHeader } from '#shared/client/client.ts';
import { connect } from '#shared/client/index.ts';
import type { Entry, SynodClient } from '#shared/client/index.ts';
import { EXIT } from '#shared/process/lifecycle.ts';
import { LearnerServiceService } from '#shared/wire/gen/synod/v1/learner_service.ts';
import { ProposerServiceService } from '#shared/wire/gen/synod/v1/proposer_service.ts';
import type { ProposeRequest } from '#shared/wire/gen/synod/v1/proposer_service.ts';
import { Harness, built, eventually, main, runToEnd, scratch } from '../support/cluster.ts';
import { SECRET } from '../support/secret.ts';

jest.setTimeout(180_000);

const LOG = 'orders';
const CLIENT = Buffer.from('5a'.repeat(16), 'hex');
const COUNT = 700;

const folder = scratch();
const restored = join(folder.path, 'new');
const untouched = join(folder.path, 'copy');
const whole = join(folder.path, 'whole');
let session: number;
let lastSlot: number;
let oldId: string;
let harness: Harness | undefined;
let client: SynodClient;

function clientOf(of: Harness): SynodClient {
  const [proposers, learners] = [of.cluster.addresses('proposer'), of.cluster.addresses('learner')];
  return connect({ proposers, learners, timeoutMs: 60_000 });
}

/** A proposal under an id of its own, as a client in another language sends it. */
function propose(of: Harness, sequence: number, retry: boolean): Promise<{ readonly slot: number }> {
  const request: ProposeRequest = {
    header: clientHeader(),
    log: LOG,
    protocol: 0,
    payload: Buffer.from(`own ${sequence}`),
    client: CLIENT,
    session,
    sequence,
    acknowledged: 0,
    retry,
    decree: false,
  };
  const [address = ''] = of.cluster.addresses('proposer');
  return of.at(address).unary(ProposerServiceService.propose, request, { timeoutMs: 60_000 });
}

const restore = (args: readonly string[]) => runToEnd([main('cli'), 'cluster', 'restore', ...args]);

async function valuesOf(of: SynodClient, from: number): Promise<readonly Entry[]> {
  const { entries } = await of.read(LOG, { from, limit: 10_000 });
  return entries;
}

let before: string[];
let decree: string;

/** An old cluster with a log of many slots, a decree, and a proposal whose id is known; then it is gone, but for its learners. */
beforeAll(async () => {
  await built();
  const old = await Harness.start({ proposers: 1 });
  const writer = clientOf(old);
  try {
    oldId = old.cluster.id;
    const [address = ''] = old.cluster.addresses('proposer');
    const opened = await old
      .at(address)
      .unary(
        ProposerServiceService.openSession,
        { header: clientHeader(), log: LOG, client: CLIENT, protocol: 0 },
        { timeoutMs: 60_000 },
      );
    session = opened.session;
    const stream = writer.proposeStream(LOG);
    for (let i = 0; i < COUNT; i++) await stream.write([Buffer.from(`value ${i}`)]);
    await stream.finish();
    lastSlot = (await propose(old, 1, false)).slot;
    decree = Buffer.from((await writer.decide('primary', Buffer.from('node-1'))).value).toString();
    before = (await valuesOf(writer, 0)).map(({ slot, value }) => `${slot} ${Buffer.from(value).toString()}`);
    const running = await restore([learnerOf(old.folder, 1), '--into', restored, '--cluster', 'new', '--yes']);
    expect([running.code, running.err]).toEqual([
      1,
      expect.stringContaining('another process uses the data directory'),
    ]);
    expect(existsSync(restored)).toBe(false);
    // Both learners hold all of it, the first one on its disk.
    await eventually('the learner holds what was chosen', async () => {
      const { logs } = await old
        .at(old.cluster.addresses('learner')[0] ?? '')
        .unary(
          LearnerServiceService.logs,
          { header: clientHeader(), log: LOG, after: '', limit: 1, all: true },
          { timeoutMs: 60_000 },
        );
      return logs.some((each) => each.held === lastSlot + 1);
    });
    for (const { role, id } of old.cluster.members) if (old.cluster.kill(role, id)) await old.cluster.ended(role, id);
    for (const id of [1, 2, 3]) rmSync(old.member('acceptor', id).data ?? '', { recursive: true });
    const { code, out, err } = await restore([
      learnerOf(old.folder, 1),
      '--into',
      restored,
      '--cluster',
      'new',
      '--yes',
    ]);
    expect([code, err]).toEqual([0, '']);
    expect(out).toContain(`learner 1 of cluster ${oldId}`);
    expect(out).toMatch(new RegExp(`^orders +${lastSlot + 1}$`, 'm'));
    expect(out).toContain('They are gone, and other values will take their slots.');
    cpSync(restored, untouched, { recursive: true });
  } finally {
    writer.close();
    await old.stop();
  }
  harness = await Harness.start({ data: restored });
  client = clientOf(harness);
});

afterAll(async () => {
  (client as SynodClient | undefined)?.close();
  await harness?.stop();
  folder.remove();
});

const learnerOf = (data: string, id: number): string => join(data, `learner-${id}`);
const running = (): Harness => {
  if (harness === undefined) throw new Error('the restored cluster does not run');
  return harness;
};

describe('a cluster that was restored from a learner', () => {
  test('has an id of its own, and every value that the learner held, in its slot', async () => {
    expect(running().cluster.id).not.toBe(oldId);
    const now = (await valuesOf(client, 0)).map(({ slot, value }) => `${slot} ${Buffer.from(value).toString()}`);
    expect(now).toEqual(before);
    expect(before).toHaveLength(COUNT + 1);
  });

  test('names itself to a subscriber of the old cluster, and refuses it', async () => {
    const [address = ''] = running().cluster.addresses('learner');
    const request = { header: { ...clientHeader(), cluster: oldId }, log: LOG, from: 0, all: false };
    const stream = running().at(address).serverStream(LearnerServiceService.subscribe, request);
    const refused = once(stream, 'error');
    const headers = await new Promise<Metadata>((resolve) => stream.once('metadata', resolve).resume());
    expect(headers.get('synod-cluster')).toEqual([running().cluster.id]);
    expect(await refused).toMatchObject([{ code: 9 }]);
  });

  test.each([1, 2])('learner %i refuses a subscriber that resumes beyond the restored end', async (learner) => {
    const resumed = connect({ learners: [running().member('learner', learner).grpc] });
    running().onStop(() => resumed.close());
    const entries = resumed.subscribe(LOG, { from: lastSlot + 2 })[Symbol.asyncIterator]();
    await expect(entries.next()).rejects.toMatchObject({
      code: 'OUT_OF_RANGE',
      message: expect.stringContaining(`ends before slot ${lastSlot + 1}`),
    });
  });

  test('answers the retry of an old proposal with its first slot, and a decree with its value', async () => {
    expect((await propose(running(), 1, true)).slot).toBe(lastSlot);
    const again = await client.decide('primary', Buffer.from('node-2'));
    expect([Buffer.from(again.value).toString(), again.own]).toEqual([decree, false]);
    expect(decree).toBe('node-1');
  });

  test('puts new values into the next slots, large ones too', async () => {
    const { slot } = await propose(running(), 2, false);
    expect(slot).toBe(lastSlot + 1);
    const large = await client.propose(LOG, Buffer.alloc(1_400_000, 'x'));
    expect(large.slot).toBeGreaterThan(slot);
    const [own, ...rest] = await valuesOf(client, slot);
    expect(Buffer.from(own?.value ?? []).toString()).toBe('own 2');
    expect(rest.at(-1)?.value).toHaveLength(1_400_000);
  });

  test('gives the other learner everything, and both have the same digests', async () => {
    const [, second = ''] = running().cluster.addresses('learner');
    const request = { header: clientHeader(), log: LOG, after: '', limit: 1, all: true };
    await eventually('learner 2 has all slots, and both agree on them', async () => {
      const { logs } = await running().at(second).unary(LearnerServiceService.logs, request, { timeoutMs: 60_000 });
      const end = (await client.end(LOG)).end;
      return logs.some((each) => each.held === end && each.agreed === end);
    });
  });

  test('refuses an empty disk in the place of a restored one', async () => {
    const { data = '' } = running().member('acceptor', 3);
    await running().end('acceptor', 3);
    renameSync(data, `${data}.right`);
    mkdirSync(data, { mode: 0o700 });
    try {
      expect(await running().spareSays(3)).toMatch(/^acceptor 3 does not take part with disk \w{32}: /);
    } finally {
      rmSync(data, { recursive: true });
      renameSync(`${data}.right`, data);
    }
    // The control: the right one is let in again.
    await running().back('acceptor', 3);
  });

  test('goes on after a restart of everything', async () => {
    client.close();
    await running().cluster.stop();
    harness = await Harness.start({ data: restored });
    client = clientOf(harness);
    expect((await propose(harness, 1, true)).slot).toBe(lastSlot);
    await client.propose(LOG, Buffer.from('after a restart'));
  });
});

/** Whole folders of a restored cluster, but for its acceptors. */
function wipeAcceptors(): void {
  for (const id of [1, 2, 3]) rmSync(join(untouched, `acceptor-${id}`), { recursive: true });
}

test('the restored learner lets no acceptors speak that were all wiped, so that they decide nothing anew', async () => {
  cpSync(untouched, whole, { recursive: true });
  wipeAcceptors();
  await expect(Harness.start({ data: untouched, learners: 1, proposers: 1 })).rejects.toThrow(
    /does not take part with disk \w{32}: learner 1 remembers start 1000000 of it|all first acceptors have empty disks/,
  );
});

test('nor do they form a cluster under the old id if the learner is empty too', async () => {
  wipeAcceptors();
  rmSync(join(untouched, 'learner-1'), { recursive: true });
  await expect(Harness.start({ data: untouched, learners: 1, proposers: 1 })).rejects.toThrow(
    /all first acceptors have empty disks.*synodctl cluster restore/,
  );
});

test('a restored disk and empty ones make no cluster', async () => {
  const mixed = join(folder.path, 'mixed');
  const { code } = await restore([join(whole, 'learner-1'), '--into', mixed, '--cluster', 'mixed-1', '--yes']);
  expect(code).toBe(0);
  for (const id of [2, 3]) rmSync(join(mixed, `acceptor-${id}`), { recursive: true });
  const one = scratch();
  try {
    const ports = running().cluster.members.filter(({ role }) => role === 'acceptor');
    await running().cluster.stop();
    const list = ports.map(({ id, grpc }) => `${id}=${grpc}`).join(',');
    const commandOf = (id: number): string[] => [
      ...[main('acceptor'), '--id', String(id), '--cluster', 'mixed-1', '--acceptors', list, '--secret', SECRET],
      ...['--listen', ports[id - 1]?.grpc ?? '', '--http', ports[id - 1]?.http ?? ''],
      ...['--data', id === 1 ? join(mixed, 'acceptor-1') : join(one.path, String(id))],
    ];
    const first = spawn(process.execPath, commandOf(1), { stdio: ['ignore', 'pipe', 'pipe'] });
    const ended = new Promise((resolve) => first.once('close', resolve));
    let said = '';
    for (const stream of [first.stdout, first.stderr]) stream.on('data', (text: Buffer) => (said += text.toString()));
    const others = await Promise.all([2, 3].map((id) => runToEnd(commandOf(id), { msMax: 120_000 })));
    // It waits for its own, and still runs: until the test ends it.
    expect(first.kill('SIGKILL')).toBe(true);
    await ended;
    expect(said).toContain('the acceptor serves');
    expect(said).not.toContain('this acceptor speaks from now on');
    for (const { code: ending, out, err } of others) {
      expect(ending).toBe(EXIT.refused);
      expect(out + err).toMatch(/does not take part with disk \w{32}: acceptor \d knows acceptor \d by/);
    }
  } finally {
    one.remove();
  }
});

test('a restore to a disk that is full says why, leaves nothing, and can be tried again', async () => {
  const target = join(folder.path, 'full');
  await harness?.cluster.stop();
  const args = ['cluster', 'restore', join(restored, 'learner-1'), '--into', target, '--cluster', 'full-1', '--yes'];
  // No file may grow above 200 or 400 KiB, as the shell counts: acceptors fit, a store with a value of 1.4 MB does not.
  const script = 'ulimit -f 400; exec "$0" "$@"';
  const child = spawn('sh', ['-c', script, process.execPath, main('cli'), ...args], {
    stdio: ['ignore', 'ignore', 'pipe'],
  });
  let said = '';
  child.stderr.on('data', (text: Buffer) => (said += text.toString()));
  const code = await new Promise((resolve) => child.once('close', resolve));
  expect([code, said]).toEqual([1, expect.stringMatching(/the new cluster could not be written: .*outcome none/)]);
  expect(readdirSync(target)).toEqual([]);
  // The control: there is space, and the same command goes through.
  expect(await restore(args.slice(2))).toMatchObject({ code: 0 });
});

describe('a restore that does not reach its end', () => {
  const argsFor = (into: string): string[] => [learnerOf(whole, 1), '--into', into, '--cluster', 'new', '--yes'];

  /** `act` runs in the process that writes, just before or after the restore is complete. That process then does nothing more. */
  async function endedBy(act: string, into: string, isComplete = false): Promise<[number | null, string]> {
    const hook = `
      import fs from 'node:fs';
      import { syncBuiltinESMExports } from 'node:module';
      const stop = () => { ${act}; Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0); };
      const [{ renameSync }, { log }] = [fs, console];
      if (${isComplete}) console.log = (line) => (line.startsWith('Next:') ? stop() : log(line));
      else fs.renameSync = (from, to) => (renameSync(from, to), to.endsWith('init.json') && stop());
      syncBuiltinESMExports();`;
    const flags = ['--import', `data:text/javascript,${encodeURIComponent(hook)}`];
    // A group of its own, as a terminal gives it.
    const child = spawn(process.execPath, [...flags, main('cli'), 'cluster', 'restore', ...argsFor(into)], {
      stdio: ['ignore', 'ignore', 'pipe'],
      detached: true,
      timeout: 60_000,
      killSignal: 'SIGKILL',
    });
    let said = '';
    child.stderr.on('data', (text: Buffer) => (said += text.toString()));
    return [await new Promise<number | null>((resolve) => child.once('close', resolve)), said];
  }

  test.each([
    ['Ctrl-C', "process.kill(0, 'SIGINT')", 130, /interrupted, and nothing was done/],
    ['SIGTERM', "process.kill(process.send ? process.ppid : 0, 'SIGTERM')", 143, /nothing was done/],
    ['a lack of memory', "process.kill(process.pid, 'SIGKILL')", 1, /killed \(SIGKILL\).*memory.*nothing was changed/],
  ])('because of %s removes what it made, and says so', async (name, act, code, text) => {
    const into = join(folder.path, name);
    expect(await endedBy(act, into)).toEqual([code, expect.stringMatching(text)]);
    expect(readdirSync(into)).toEqual([]);
    expect(readdirSync(learnerOf(whole, 1)).filter((each) => each.endsWith('.sock'))).toEqual([]);
  });

  test('keeps a cluster that is complete, which may run already', async () => {
    const into = join(folder.path, 'complete');
    expect(await endedBy("process.kill(0, 'SIGINT')", into, true)).toEqual([3, expect.stringContaining('is complete')]);
    expect(readdirSync(into)).toHaveLength(5);
  });

  test('because of kill -9 leaves folders that nobody uses, and each says what to do', async () => {
    const into = join(folder.path, 'killed');
    await endedBy("process.kill(0, 'SIGKILL')", into);
    const advice = /cluster restore has not finished .*delete/;
    expect((await restore(argsFor(into))).err).toMatch(advice);
    expect((await restore([learnerOf(into, 1), '--dry-run'])).err).toMatch(advice);
    await expect(Harness.start({ data: into })).rejects.toThrow(advice);
    for (const role of ['acceptor', 'learner'] as const) {
      const flags = ['--id', '1', '--cluster', 'c', '--acceptors', '1=127.0.0.1:1,2=127.0.0.1:2,3=127.0.0.1:3'];
      const own = ['--listen', '127.0.0.1:4', '--http', '127.0.0.1:5', '--data', join(into, `${role}-1`)];
      const peers = role === 'learner' ? ['--proposers', '1=127.0.0.1:6', '--learners', '1=127.0.0.1:4'] : [];
      const { code, out, err } = await runToEnd([main(role), ...flags, ...own, ...peers, '--secret', SECRET]);
      expect([code, out + err]).toEqual([EXIT.refused, expect.stringMatching(advice)]);
    }
  });
});
