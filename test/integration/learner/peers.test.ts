/**
 * Goal: learners agree on their state, notice when they do not, and copy from one another what acceptors no longer have.
 * Method: real gRPC in one process; differences are planted in a store's digests; every wait is for a condition.
 */
import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, describe, expect, test } from '@jest/globals';
import type { Io } from '../../../services/cli/io.ts';
import { run } from '../../../services/cli/program.ts';
import { CONNECT_MS } from '#shared/client/routes.ts';
import { writeHeader } from '#shared/wire/codec/header.ts';
import { LearnerServiceService as service } from '#shared/wire/gen/synod/v1/learner_service.ts';
import type { RunningLearner } from '../../../services/learner/grpc/start.ts';
import type { Replica } from '#shared/replica/replica.ts';
import { MemoryDisk, openMemoryReplica } from '../../../services/local/embedded/memory-replica.ts';
import { LearnerCluster, command, open } from '../../support/learner.ts';
import { refusalSaying } from '../../support/refusal.ts';
import { until } from '../../support/until.ts';
import { getPage } from '../../support/page.ts';

let cluster: LearnerCluster;
afterEach(async () => {
  await cluster.end();
  expect(cluster.fatals).toEqual([]);
});

/** Votes for so many slots of a log from slot 0 on: a session and its commands. */
function voteMany(slots: number, voters = cluster.acceptors, log = 'x', from = 0): void {
  const batch = 250;
  for (let first = from; first < slots; first += batch) {
    const count = Math.min(batch, slots - first);
    const entries = Array.from({ length: count }, (_, i) =>
      first + i === 0 ? open() : command(0, first + i, `v${first + i}`, first + i - 1),
    );
    cluster.vote(log, first, entries, voters);
  }
}

const applied = (learner: RunningLearner): number => learner.replica.progress('x')?.next ?? 0;
const agreed = (): number[] =>
  [...(cluster.acceptors[0]?.held.values() ?? [])].map((logs) => logs.get('x')?.agreed ?? 0);

/** A store whose digests are wrong from the first fixed slot on. */
async function planted(learner: number): Promise<Replica> {
  const identity = { cluster: 'test', learner: String(learner), disk: 'ab'.repeat(16) };
  const replica = await openMemoryReplica(new MemoryDisk(), { identity });
  const real = replica.digestAt.bind(replica);
  replica.digestAt = (log, slot) => real(log, slot)?.map((byte) => (log === 'x' ? byte ^ 1 : byte));
  return replica;
}

const request = { header: undefined, log: 'x', from: 0, limit: 1, linearizable: true, all: false };
const call = { timeoutMs: 300_000 };

/** What a linearizable read says, once it is refused. */
async function doubtOf(learner: RunningLearner): Promise<string> {
  const client = cluster.client(learner);
  for (;;)
    try {
      await client.unary(service.read, request, call);
    } catch (error) {
      return String(error);
    }
}

describe('digests', () => {
  test('that are equal at two learners make what they hold agreed, and all of it once the log rests', async () => {
    cluster = await LearnerCluster.start(2);
    await cluster.startLearner(1);
    await cluster.startLearner(2);
    voteMany(100);
    await until(() => agreed().filter((slot) => slot === 100).length === 2);
    voteMany(600, cluster.acceptors, 'x', 250);
    voteMany(250, cluster.acceptors, 'x', 100);
    await until(() => agreed().filter((slot) => slot === 600).length === 2);
  });

  test('that differ at the end of a log that rests are noticed there, without a fixed slot', async () => {
    cluster = await LearnerCluster.start(2);
    const sound = await cluster.startLearner(1);
    await cluster.startLearner(2, {}, await planted(2));
    voteMany(100);
    expect(await doubtOf(sound)).toMatch(/R11: log "x": at slot 100 .*No majority of the 2 learners/);
    expect(agreed().filter((slot) => slot > 0)).toEqual([]);
  });

  test('that differ at two learners stop the log at both and nothing of it is agreed; other logs go on', async () => {
    cluster = await LearnerCluster.start(2);
    const sound = await cluster.startLearner(1);
    await cluster.startLearner(2, {}, await planted(2));
    voteMany(600);
    const client = cluster.client(sound);
    await until(() => applied(sound) === 600);
    expect(await doubtOf(sound)).toMatch(/R11: .*learner 2.*No majority of the 2 learners/);
    expect(agreed()).not.toContain(512);
    // What needs no quorum is still answered, and says no more than it did.
    await expect(client.unary(service.read, { ...request, linearizable: false }, call)).resolves.toBeDefined();
    // The other log is read as before, and the learner is ready.
    voteMany(100, cluster.acceptors, 'y');
    await expect(client.unary(service.read, { ...request, log: 'y' }, call)).resolves.toMatchObject({ applied: 100 });
    await until(() => sound.host.notReady().length === 0);
    const status = await client.unary(service.status, { header: undefined }, call);
    expect(status).toMatchObject({ trusted: false, stoppedLogs: 1, stopped: [{ log: 'x', slot: 0 }] });
    expect(cluster.refusals).toEqual([]);
  });

  test('that differed at a learner that began again on an empty disk count no more: the log goes on at both', async () => {
    cluster = await LearnerCluster.start(2);
    const sound = await cluster.startLearner(1);
    await cluster.startLearner(2, {}, await planted(2));
    voteMany(600);
    expect(await doubtOf(sound)).toMatch(/No majority of the 2 learners/);
    for (const acceptor of cluster.acceptors) acceptor.floorFor('x', 600);
    await cluster.stopLearner(2);
    const second = await cluster.startLearner(2);
    await until(() => applied(second) === 600);
    await until(() => agreed().filter((slot) => slot === 600).length === 2);
  });

  test('that differed are named by a restore, also after a restart, until another learner agrees', async () => {
    const restoreSays = async (...flags: string[]): Promise<string> => {
      await cluster.stopLearner(1);
      const said: string[] = [];
      const note = (line: string): unknown => said.push(line);
      const io = { out: note, err: note, env: {}, signal: new AbortController().signal } as unknown as Io;
      expect(await run(['cluster', 'restore', join(cluster.folder, 'learner-1'), ...flags], io)).toBe(0);
      return said.join('\n');
    };
    cluster = await LearnerCluster.start(2);
    const sound = await cluster.startLearner(1);
    await cluster.startLearner(2, {}, await planted(2));
    voteMany(100);
    await doubtOf(sound);
    const into = ['--into', join(cluster.folder, 'new'), '--cluster', 'new', '--yes'];
    expect(await restoreSays(...into)).toContain('DISPUTED: x, at slot 100');
    expect(await restoreSays('--dry-run', '--without', 'x')).not.toContain('DISPUTED');
    await cluster.stopLearner(2);
    await cluster.startLearner(1);
    expect(JSON.parse(await restoreSays('--dry-run', '--json'))).toMatchObject({ disputed: { x: 100 } });
    // The control: the other learner begins again on an empty disk.
    for (const acceptor of cluster.acceptors) acceptor.floorFor('x', 100);
    await cluster.startLearner(1);
    await cluster.startLearner(2);
    await until(() => agreed().filter((slot) => slot === 100).length === 2);
    expect(await restoreSays('--dry-run')).not.toContain('DISPUTED');
  });

  test('that differed keep the log stopped through a restart, until the other learner is taken out', async () => {
    const stoppedAt = async (learner: RunningLearner): Promise<number> =>
      (await cluster.client(learner).unary(service.status, { header: undefined }, call)).stoppedLogs;
    cluster = await LearnerCluster.start(2);
    const first = await cluster.startLearner(1);
    await cluster.startLearner(2, {}, await planted(2));
    voteMany(100);
    await doubtOf(first);
    for (const id of [1, 2]) await cluster.stopLearner(id);
    expect(await stoppedAt(await cluster.startLearner(1))).toBe(1);
    await cluster.stopLearner(1);
    const alone = await cluster.startLearner(1, { learners: new Map([[1, first.address]]) });
    expect(await stoppedAt(alone)).toBe(0);
  });

  test('of one among three that differs stop the log at that one, and it goes on at the others', async () => {
    cluster = await LearnerCluster.start(3);
    const sound = await cluster.startLearner(1);
    await cluster.startLearner(2);
    const third = await cluster.startLearner(3, {}, await planted(3));
    voteMany(300);
    let doubt = '';
    while (!doubt.includes('a majority')) doubt = await doubtOf(third);
    expect(doubt).toMatch(/R11: .*a majority has another: .*(learner 1 and 2|learner 2 and 1)/);
    expect([cluster.refusals, cluster.fatals]).toEqual([[], []]);
    const client = cluster.client(sound);
    await until(() => agreed().filter((slot) => slot >= 256).length >= 2);
    // It may hear the end of the divergence a moment after it told what is agreed.
    let read: unknown;
    while (read === undefined) read = await client.unary(service.read, request, call).catch(() => undefined);
  });
});

interface Page {
  readonly configuration: string;
  readonly learners: readonly { readonly id: number; readonly connected: boolean; readonly disk?: string }[];
}

/** The status page of a learner once it is as wanted; asked for again and again, one question at a time. */
async function pageWhere(learner: RunningLearner, isWanted: (page: Page) => boolean): Promise<Page> {
  for (const end = performance.now() + 300_000; performance.now() < end;) {
    const page = (await (await getPage(`http://${learner.http}/status.json`)).json()) as Page;
    if (isWanted(page)) return page;
    await new Promise((resolve) => setImmediate(resolve));
  }
  throw new Error(`the page never was as wanted: ${isWanted.toString()}`);
}

const diskOf = (page: Page, id: number): string | undefined => page.learners.find((each) => each.id === id)?.disk;

test('a second process with the id of a learner that runs is refused, with both disks (R11)', async () => {
  cluster = await LearnerCluster.start(3);
  const [first, second] = [await cluster.startLearner(1), await cluster.startLearner(2)];
  voteMany(300);
  const { configuration } = await pageWhere(first, (page) => diskOf(page, 2) === second.replica.identity.disk);
  const errors: string[] = [];
  const stream = cluster.client(first).bidi(service.compare);
  const hello = writeHeader({ cluster: 'test', configuration, role: 'learner', id: 2, incarnation: undefined });
  stream.on('data', () => undefined);
  stream.on('error', (error) => errors.push(cluster.client(first).errorOf(error as never).message));
  stream.write({ hello, disk: Buffer.from('cd'.repeat(16), 'hex'), digests: [], learned: [], machines: [] });
  await until(() => errors.length === 1);
  expect(errors[0]).toBe(
    `learner 2 runs already, with disk ${second.replica.identity.disk}, and this is disk ${'cd'.repeat(16)}: two processes have the same --id`,
  );
  // The control: once it is gone, another disk under its number is taken, as after a wiped folder.
  await cluster.stopLearner(2);
  rmSync(join(cluster.folder, 'learner-2'), { recursive: true });
  const again = await cluster.startLearner(2);
  await pageWhere(first, (page) => diskOf(page, 2) === again.replica.identity.disk);
});

describe('a log that is damaged at every learner', () => {
  /** Two learners have stopped the log; then the first starts on an empty directory. `reason`: of the stop at the second. */
  async function emptied(floor: number): Promise<{ learners: RunningLearner[]; reason: string | undefined }> {
    cluster = await LearnerCluster.start(2);
    const start = async (): Promise<RunningLearner[]> => [await cluster.startLearner(1), await cluster.startLearner(2)];
    const sound = await start();
    voteMany(700);
    await until(() => sound.every((each) => applied(each) === 700));
    for (const id of [1, 2]) await cluster.stopLearner(id);
    for (const id of [1, 2]) {
      const path = join(cluster.folder, `learner-${id}`, 'data.mdb');
      writeFileSync(path, readFileSync(path, 'latin1').replaceAll('v100', 'w100'), 'latin1');
    }
    for (const acceptor of cluster.acceptors) acceptor.floorFor('x', floor);
    const damaged = await start();
    await until(() => damaged.every(({ replica }) => [...replica.stopped()].length === 1));
    const reason = [...damaged[1]!.replica.stopped()][0]?.reason;
    await cluster.stopLearner(1);
    rmSync(join(cluster.folder, 'learner-1'), { recursive: true });
    return { learners: [await cluster.startLearner(1), damaged[1]!], reason };
  }

  test('goes on at all once one starts on an empty directory, if its floor is 0', async () => {
    const { learners, reason } = await emptied(0);
    expect(reason).toContain('synodlogstopped');
    await until(() => learners.every(({ replica }) => [...replica.stopped()].length === 0));
    voteMany(710, cluster.acceptors, 'x', 700);
    await until(() => learners.every((each) => applied(each) === 710));
    for (const { replica } of learners)
      expect(Buffer.from(replica.readBatches('x', 100, 101, 1_000)[0]!.batch.bytes).includes('v100')).toBe(true);
  });

  test('stays stopped if acceptors have dropped the damaged slot', async () => {
    const [first, second] = (await emptied(700)).learners;
    await counted(first!, /outcome="failed"[^}]*\} ([2-9]|\d\d)/);
    expect(applied(first!)).toBe(0);
    expect([...second!.replica.stopped()]).toMatchObject([{ log: 'x', isDamaged: true }]);
  });
});

test('synodctl log --local does not show the stop of a log as its end', async () => {
  cluster = await LearnerCluster.start(2);
  const learner = await cluster.startLearner(1);
  voteMany(30);
  await until(() => applied(learner) === 30);
  let endpoints = `learner=${learner.address}`;
  let stalls = 0;
  const show = async (...flags: string[]): Promise<unknown[]> => {
    const [out, err]: [string[], string[]] = [[], []];
    const [print, warn] = [(line: string) => out.push(line), (line: string) => err.push(line)];
    const io = { out: print, err: warn, env: {}, signal: new AbortController().signal } as unknown as Io;
    const at = ['--endpoints', endpoints, '--timeout', '60'];
    const began = performance.now();
    const code = await run(['log', '--log', 'x', '--local', ...at, ...flags], io);
    // If the machine has stalled for so long, a learner may have counted as down.
    if (code !== 0 && performance.now() - began >= CONNECT_MS && stalls++ < 50) return show(...flags);
    return [out.length, code, err.join().includes('is stopped at slot 30')];
  };
  expect(await show()).toEqual([29, 0, false]);
  expect(await show('--from', '40')).toEqual([0, 0, false]);
  learner.node.followed.transition('x', { kind: 'fault', stopped: { log: 'x', slot: 30, reason: 'a command failed' } });
  expect(await show()).toEqual([29, 1, true]);
  expect(await show('--tail', '3')).toEqual([3, 1, true]);
  expect(await show('--limit', '3')).toEqual([3, 0, false]);
  const other = await cluster.startLearner(2);
  voteMany(50, cluster.acceptors, 'x', 30);
  await until(() => applied(other) === 50);
  endpoints += `,learner=${other.address}`;
  // The client begins at either learner.
  for (let n = 0; n < 6; n++) expect(await show()).toEqual([49, 0, false]);
  other.node.followed.transition('x', { kind: 'fault', stopped: { log: 'x', slot: 50, reason: 'a command failed' } });
  for (let n = 0; n < 6; n++) expect((await show()).slice(0, 2)).toEqual([49, 1]);
});

test('a local read does not take the slot from which a log is missing for its end', async () => {
  cluster = await LearnerCluster.start(1);
  const learner = await cluster.startLearner(1);
  voteMany(30);
  await until(() => applied(learner) === 30);
  const read = () => cluster.client(learner).unary(service.read, { ...request, from: 30, linearizable: false }, call);
  expect((await read()).entries).toEqual([]);
  for (const acceptor of cluster.acceptors) acceptor.floorFor('x', 40);
  cluster.vote('x', 40, [command(0, 40, 'v', 39)]);
  const status = () => cluster.client(learner).unary(service.status, { header: undefined }, call);
  while ((await status()).lacking.length === 0);
  await expect(read()).rejects.toThrow('dropped values of log "x" that no learner has');
});

test('an address that leads to another learner gives nobody a second word (R11)', async () => {
  cluster = await LearnerCluster.start(2);
  const [first, second] = [await cluster.startLearner(1), await cluster.startLearner(2)];
  await cluster.stopLearner(1);
  // The third entry leads to learner 2 again.
  const learners = new Map([first.address, second.address, second.address].map((address, i) => [i + 1, address]));
  const watching = await cluster.startLearner(1, { learners });
  const isThirdOut = ({ learners: [two, three] }: Page): boolean =>
    two?.disk !== undefined && three?.connected === false;
  await pageWhere(watching, isThirdOut);
  voteMany(300);
  await until(() => agreed().includes(300));
  expect(diskOf(await pageWhere(watching, isThirdOut), 3)).toBeUndefined();
});

test.each([
  [
    'another roster counts no vote of them',
    '2',
    300,
    /0 of 3 acceptors respond(.*has learned from acceptors with other disks){3}/s,
  ],
  ['the same roster goes on', '1', 400, /\[\+\] acceptors/],
])('a learner that meets acceptors of %s', async (_, digit, end, said) => {
  cluster = await LearnerCluster.start(1);
  const before = await cluster.startLearner(1);
  voteMany(300);
  await until(() => applied(before) === 300);
  await cluster.stopLearner(1);
  for (const acceptor of cluster.acceptors) acceptor.roster = new Map([[1, digit.repeat(32)]]);
  voteMany(400, cluster.acceptors, 'x', 300);
  const learner = await cluster.startLearner(1);
  while (!said.test(await (await getPage(`http://${learner.http}/readyz?verbose`)).text()));
  await until(() => applied(learner) === end);
});

/** A copy counts once it is over, which is a moment after its last slot is applied. */
async function counted(learner: RunningLearner, line: RegExp): Promise<void> {
  while (!line.test(await (await getPage(`http://${learner.http}/metrics`)).text()));
}

describe('a learner that is behind', () => {
  test('takes a snapshot of what lies below the floor, and what follows from the acceptors', async () => {
    cluster = await LearnerCluster.start(2);
    const first = await cluster.startLearner(1);
    voteMany(12_000);
    await until(() => applied(first) === 12_000);
    // New acceptors' journals hold nothing below: only the first learner has it.
    const live = cluster.acceptors;
    for (const acceptor of live) acceptor.floorFor('x', 11_000);
    const second = await cluster.startLearner(2);
    await until(() => applied(second) === 12_000);
    expect(second.replica.digestAt('x', 256)).toEqual(first.replica.digestAt('x', 256));
    await counted(second, /synod_learner_catch_ups_total\{[^}]*outcome="snapshot"[^}]*\} 1/);
    voteMany(12_010, live, 'x', 12_000);
    await until(() => applied(second) === 12_010);
  }, 30_000);

  test('gives a subscriber that came before a log without its first entries the first one that is kept', async () => {
    cluster = await LearnerCluster.start(2);
    const first = await cluster.startLearner(1);
    voteMany(1_000);
    await until(() => applied(first) === 1_000);
    first.replica.retain('x', { below: 512 });
    for (const acceptor of cluster.acceptors) acceptor.floorFor('x', 1_000);
    const second = await cluster.startLearner(2);
    const said: unknown[] = [];
    cluster
      .client(second)
      .serverStream(service.subscribe, { header: undefined, log: 'x', from: 0, all: false })
      .on('data', ({ entries }: { entries: { slot: number }[] }) => said.push(entries[0]?.slot))
      .on('error', (error: Error) => said.push(error.message));
    await until(() => said.length > 0);
    expect(said[0]).toBe(512);
  }, 30_000);

  test('takes a short log as chosen batches', async () => {
    cluster = await LearnerCluster.start(2);
    const first = await cluster.startLearner(1);
    voteMany(700);
    await until(() => applied(first) === 700);
    for (const acceptor of cluster.acceptors) acceptor.floorFor('x', 700);
    const second = await cluster.startLearner(2);
    await until(() => applied(second) === 700);
    await counted(second, /synod_learner_catch_ups_total\{[^}]*outcome="chosen"[^}]*\} [1-9]/);
  });

  test('stays behind, and says why, when no learner has what the acceptors dropped', async () => {
    cluster = await LearnerCluster.start(2);
    voteMany(300);
    for (const acceptor of cluster.acceptors) acceptor.floorFor('x', 300);
    const only = await cluster.startLearner(2);
    const client = cluster.client(only);
    await until(() => cluster.acceptors.every((a) => a.followers === 1));
    const error = await refusalSaying(/below the floor 300/, (timeoutMs) =>
      client.unary(service.read, request, { timeoutMs }),
    );
    expect(error.code).toBe('DEADLINE_EXCEEDED');
    expect(applied(only)).toBe(0);
  });

  test('is not ready until what it copied is on disk: the other one may be replaced then', async () => {
    cluster = await LearnerCluster.start(2);
    const first = await cluster.startLearner(1);
    voteMany(700);
    await until(() => applied(first) === 700);
    for (const acceptor of cluster.acceptors) acceptor.floorFor('x', 700);
    const disk = new MemoryDisk();
    let flushed = (): void => undefined;
    const replica = await openMemoryReplica(disk, {
      identity: { cluster: 'test', learner: '2', disk: 'ab'.repeat(16) },
    });
    disk.flushes = new Promise((resolve) => (flushed = resolve));
    const second = await cluster.startLearner(2, {}, replica);
    await until(() => applied(second) === 700);
    const pageOf = async (): Promise<string> => (await getPage(`http://${second.http}/readyz`)).text();
    expect(await pageOf()).toContain('copying logs from other learners: 1 to go');
    flushed();
    while ((await pageOf()) !== 'ok\n');
  });

  test('is not ready while another learner may have what it lacks, and is once nobody has it', async () => {
    cluster = await LearnerCluster.start(2);
    voteMany(300);
    for (const acceptor of cluster.acceptors) acceptor.floorFor('x', 300);
    const first = await cluster.startLearner(1);
    const says = async (text: string): Promise<void> => {
      while (!(await (await getPage(`http://${first.http}/readyz`)).text()).includes(text));
    };
    await says('copying logs from other learners: 1 to go');
    // The other one begins with an empty disk as well.
    await cluster.startLearner(2);
    await says('ok\n');
  });

  test('is not ready when somebody else answers at the address of the other learner, and has nothing', async () => {
    cluster = await LearnerCluster.start(3);
    voteMany(300);
    for (const acceptor of cluster.acceptors) acceptor.floorFor('x', 300);
    const third = await cluster.startLearner(3);
    const learners = new Map([
      [1, '127.0.0.1:1'],
      [2, third.address],
    ]);
    const first = await cluster.startLearner(1, { learners });
    await counted(first, /outcome="failed"[^}]*\} ([2-9]|\d\d)/);
    expect(await (await getPage(`http://${first.http}/readyz`)).text()).toContain('"; no other learner is connected');
  });
});
