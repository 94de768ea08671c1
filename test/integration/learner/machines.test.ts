/**
 * Goal: a learner proposes a command only where it can answer for it, and says why it does not; entries that may go are removed while
 * others come. Method: real gRPC in one process. No proposer runs, so whatever is refused with another reason was not proposed.
 */
import { createHash } from 'node:crypto';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { afterEach, beforeEach, expect, jest, test } from '@jest/globals';
import { LearnerServiceService as service } from '#shared/wire/gen/synod/v1/learner_service.ts';
import type { RunningLearner } from '../../../services/learner/grpc/start.ts';
import { Machines } from '../../../services/learner/serve/machines.ts';
import { loadMachines } from '#shared/host/own-machines.ts';
import { machineLog, MACHINES, machinesByLog, RETENTION_LOG } from '#shared/machine/machines.ts';
import { endedKey } from '#shared/machine/retention.ts';
import type { LearnerNode } from '../../../services/learner/node.ts';
import { LmdbDisk } from '#shared/replica/lmdb/disk.ts';
import { Replica } from '#shared/replica/replica.ts';
import { logsThat, resourcesOn } from '../../support/learner-ports.ts';
import { silentLog } from '../../support/silent-log.ts';
import { LearnerCluster, command, noOp, open } from '../../support/learner.ts';
import { refusal, refusalSaying } from '../../support/refusal.ts';
import { until } from '../../support/until.ts';
import { getPage } from '../../support/page.ts';
import { SECRET_HOLDER } from '#shared/wire/codec/header.ts';
import type { Call } from '#shared/wire/calls.ts';

let cluster: LearnerCluster;
let learner: RunningLearner;
beforeEach(async () => {
  cluster = await LearnerCluster.start();
  learner = await cluster.startLearner();
});
afterEach(async () => {
  await cluster.end();
  expect(cluster.fatals).toEqual([]);
});

function send(machine: string, command: object, timeoutMs: number, of = cluster, at = learner): Promise<unknown> {
  const request = { header: undefined, machine, command: Buffer.from(JSON.stringify(command)) };
  return of.client(at).unary(service.execute, request, { timeoutMs });
}
const execute = (machine: string, command: object, of = cluster, at = learner): Promise<unknown> =>
  refusal(() => send(machine, command, 300_000, of, at));
/** Whoever waits for a command that is proposed hears that no proposer can be reached. */
const expectProposed = (command: object, of = cluster, at = learner): Promise<unknown> =>
  refusalSaying(/nobody answers at .*connection is refused/, (ms) => send('retention', command, ms, of, at));

test('a learner whose log of the state machine is stopped takes no command for it, and nothing was changed', async () => {
  // Kind 99, which no learner knows.
  cluster.vote('synod.machine.counters', 0, [open(), Buffer.from([8, 99])]);
  await until(() => [...learner.replica.stopped()].length === 1);
  expect(await execute('counters', { add: 'x' })).toMatchObject({
    code: 'UNAVAILABLE',
    outcome: 'none',
    message: expect.stringContaining('is stopped at slot 1') as unknown,
  });
});

test('a log is trimmed only where it has slots', async () => {
  cluster.vote('x', 0, [open(), noOp()]);
  await until(() => learner.replica.progress('x')?.next === 2);
  expect(await execute('retention', { trim: 'x', below: 3 })).toMatchObject({ code: 'INVALID_ARGUMENT' });
  expect(await execute('retention', { trim: 'y', below: 1 })).toMatchObject({ code: 'NOT_FOUND' });
  // Stored, it would be another name.
  for (const name of ['\ud800', 'caf\ufffd'])
    for (const command of [{ trim: name, below: 1 }, { keep: name, slots: 5 }, { end: name }])
      expect(await execute('retention', command)).toMatchObject({ code: 'INVALID_ARGUMENT' });
  // The control.
  await expectProposed({ trim: 'x', below: 2 });
});

test('a log without values is ended only by a command that says so', async () => {
  expect(await execute('retention', { end: 'y' })).toMatchObject({
    code: 'NOT_FOUND',
    message: expect.stringContaining('--empty') as unknown,
  });
  await expectProposed({ end: 'y', empty: true });
});

test('the stopped log of a state machine from a module can be ended, and that of none of Synod’s own', async () => {
  const log = 'synod.machine.bank';
  cluster.vote(log, 0, [open(), command(0, 1, '{}')]);
  await until(() => [...learner.replica.stopped()].length === 1);
  for (const name of [...MACHINES.keys()].map(machineLog).concat('synod.probe'))
    expect(await execute('retention', { end: name })).toMatchObject({ code: 'INVALID_ARGUMENT' });
  expect(await execute('retention', { trim: log, below: 1 })).toMatchObject({ code: 'INVALID_ARGUMENT' });
  await expectProposed({ end: log });
  cluster.vote(RETENTION_LOG, 0, [open(), command(0, 1, JSON.stringify({ end: log }))]);
  await until(() => learner.replica.isGone(log));
  expect([...learner.replica.stopped()]).toEqual([]);
});

test('a learner that lacks the module of a log that another one has is not ready, and says why', async () => {
  const two = await LearnerCluster.start(2);
  const machines = fileURLToPath(new URL('../../../docs/examples/seats.mjs', import.meta.url));
  const pageOf = async (at: RunningLearner): Promise<string> =>
    (await getPage(`http://${at.http}/readyz?verbose`)).text();
  try {
    const first = await two.startLearner(1, { machines });
    two.vote('synod.machine.seats', 0, [open()]);
    await until(() => (first.replica.progress('synod.machine.seats')?.held ?? 0) === 1);
    const second = await two.startLearner(2);
    let page = await pageOf(second);
    while (!page.includes('SYNOD_MACHINES')) page = await pageOf(second);
    expect(page).toMatch(/other learners may have more of a log: this learner has no state machine "seats"/);
    // Control: the learner that has it says nothing of the kind.
    expect(await pageOf(first)).not.toMatch(/state machine/);
  } finally {
    await two.end();
  }
});

test('a state machine gets its first command only once no learner is known to lack it', async () => {
  const two = await LearnerCluster.start(2);
  const machines = fileURLToPath(new URL('../../../docs/examples/seats.mjs', import.meta.url));
  try {
    const first = await two.startLearner(1, { machines });
    await two.startLearner(2);
    const answer = async (machine: string): Promise<string> => String(await execute(machine, {}, two, first));
    // Until the other learner is heard, the module itself refuses this command.
    let said = await answer('seats');
    while (!said.includes('has no state machine')) said = await answer('seats');
    expect(said).toMatch(/learner 2 has no state machine "seats"/);
    // Controls: a machine that both have, and one that is in use.
    expect(await answer('counters')).not.toMatch(/has no state machine/);
    two.vote('synod.machine.seats', 0, [open()]);
    await until(() => first.replica.progress('synod.machine.seats')?.next === 1);
    expect(await answer('seats')).not.toMatch(/has no state machine/);
  } finally {
    await two.end();
  }
});

test('dropped entries are removed while another log is written', async () => {
  const entries = [open(), ...Array.from({ length: 4_999 }, noOp)];
  for (let first = 0; first < entries.length; first += 10) cluster.vote('x', first, entries.slice(first, first + 10));
  await until(() => learner.replica.progress('x')?.next === 5_000);
  const bytes = (): number => learner.replica.progress('x')?.bytes ?? 0;
  const before = bytes();
  learner.replica.retain('x', { below: 4_800 });
  let next = 0;
  await until(() => {
    cluster.vote('y', next++, [noOp()]);
    return bytes() < before / 2;
  });
});

test('how much is kept of all logs is read once, and then only what a command changed', async () => {
  const { replica } = learner;
  const retention = 'synod.machine.retention';
  const { ask } = replica;
  let asked = 0;
  replica.ask = (log, question) => {
    if (log === retention) asked++;
    return ask.call(replica, log, question);
  };
  const keep = (sequence: number, log: string): Uint8Array =>
    command(0, sequence, JSON.stringify({ keep: log, slots: 1 }));
  cluster.vote('x', 0, [open(), ...Array.from({ length: 299 }, noOp)]);
  cluster.vote(retention, 0, [open(), keep(1, 'y')]);
  await until(() => asked === 1);
  cluster.vote(retention, 2, [keep(2, 'x')]);
  await until(() => (replica.progress('x')?.first ?? 0) > 0);
  expect(asked).toBe(1);
});

test('a learner that is behind in the log of limits drops nothing by a limit that may have been lifted', async () => {
  const { replica } = learner;
  const keep = (sequence: number, limits: object): Uint8Array =>
    command(0, sequence, JSON.stringify({ keep: 'x', ...limits }));
  // Kind 99, which no learner knows, keeps it from the command that lifts the limit.
  const later = [Buffer.from([8, 99]), keep(2, {})];
  const asked = jest.spyOn(learner.node.barrier, 'linearizable');
  cluster.vote(RETENTION_LOG, 0, [open(), keep(1, { slots: 1 })]);
  await until(() => learner.node.retention.size === 1);
  cluster.vote(RETENTION_LOG, 2, later);
  cluster.vote('x', 0, [open(), ...Array.from({ length: 299 }, noOp)]);
  await until(() => replica.progress('x')?.next === 300);
  asked.mockClear();
  // A round begins only when the one before has ended.
  await until(() => asked.mock.calls.filter(([log]) => log === RETENTION_LOG).length > 1);
  expect(replica.progress('x')?.first).toBe(0);
});

test('a log stays if the command that was to end it is refused as late', async () => {
  const { replica } = learner;
  cluster.vote('x', 0, [open(), noOp()]);
  await until(() => replica.progress('x')?.next === 2);
  const commands = [{ keep: 'x' }, { end: 'x' }].map((each, at) =>
    command(0, at + 1, JSON.stringify({ ...each, seen: 0 })),
  );
  cluster.vote(RETENTION_LOG, 0, [open(), ...commands]);
  await until(() => replica.progress(RETENTION_LOG)?.next === 3);
  expect(replica.progress('x')?.next).toBe(2);
});

const TOMBSTONE = Buffer.from(endedKey('log2')).toString('latin1');

test.each([
  ['a limit', /(?<!")log1/g, 'log3'],
  ['a tombstone', TOMBSTONE, `\xfe${TOMBSTONE.slice(1)}`],
])('%s whose key changed on disk stops the log of limits before that harms another log', async (_, key, changed) => {
  const data = join(cluster.folder, 'damaged');
  await cluster.stopLearner(1);
  const { replica: before } = await cluster.startLearner(1, { data });
  cluster.vote('log3', 0, [open(), ...Array.from({ length: 299 }, noOp)]);
  cluster.vote(RETENTION_LOG, 0, [
    open(),
    command(0, 1, JSON.stringify({ keep: 'log1', slots: 1 })),
    command(0, 2, JSON.stringify({ end: 'log2' })),
    // Among these, no search stops beside the changed key. That would end the learner before it looks at the limits.
    ...Array.from({ length: 40 }, (_, at) => command(0, 3 + at, JSON.stringify({ end: `other${at}` }))),
  ]);
  await until(() => before.progress('log3')?.held === 300 && before.progress(RETENTION_LOG)?.held === 43);
  await cluster.stopLearner(1);
  const file = join(data, 'data.mdb');
  writeFileSync(
    file,
    readFileSync(file, 'latin1').replaceAll(key, () => changed),
    'latin1',
  );
  // On a large disk, the checks of keys and rows come too late.
  const replica = await Replica.open(new LmdbDisk({ directory: data }), {
    identity: before.identity,
    machineOf: machinesByLog(MACHINES),
    newHash: () => createHash('sha256'),
  });
  replica.check = function* () {
    for (;;) yield;
  };
  await cluster.startLearner(1, { data }, replica);
  await until(() => [...replica.stopped()].length > 0 || replica.progress('log3')?.first !== 0);
  expect(replica.progress('log3')?.first).toBe(0);
  expect([...replica.stopped()]).toMatchObject([{ log: RETENTION_LOG, isDamaged: true }]);
});

test('limits for logs that do not exist are refused where there are as many as a cluster has logs, and only what is proposed is audited', async () => {
  const node = {
    retention: { size: 100_000 },
    logs: logsThat(() => Promise.reject(new Error('it is proposed'))),
    followed: { stopOf: () => undefined },
    replica: { progress: (log: string) => (log === 'here' ? {} : undefined) },
  } as unknown as LearnerNode;
  const lines: object[] = [];
  const machines = new Machines(
    MACHINES,
    node,
    { versionOf: () => 3, requireEverywhere: () => undefined },
    { ...resourcesOn(), log: { ...silentLog, info: (each) => lines.push(each) } },
  );
  const keep = (log: string): Promise<unknown> => {
    const command = Buffer.from(JSON.stringify({ keep: log, slots: 1 }));
    const call = { timeoutMs: 1_000, peer: '', caller: SECRET_HOLDER } as unknown as Call;
    return refusal(() => machines.execute({ header: undefined, machine: 'retention', command }, call));
  };
  expect(await keep('nowhere')).toMatchObject({ code: 'RESOURCE_EXHAUSTED', outcome: 'none' });
  expect(lines).toEqual([]);
  expect(String(await keep('here'))).toContain('it is proposed');
  expect(lines).toMatchObject([{ audit: true, command: { keep: 'here', slots: 1 } }]);
});

test('a command that ends a log waits a minute at most, also if its caller allows days (R14)', async () => {
  const waitsMs: number[] = [];
  const wait = (ms: number): Promise<number> => Promise.resolve(waitsMs.push(ms));
  let isEnded = false;
  const node = {
    followed: { stopOf: () => undefined },
    replica: { ask: () => Buffer.from('{"ended":0}') },
    barrier: { end: (_: string, ms: number) => wait(ms), applied: (_: string, __: number, ms: number) => wait(ms) },
    logs: logsThat(() => Promise.resolve({ slot: 0, result: Buffer.alloc(Number((isEnded = true))) })),
    ended: { has: () => isEnded, over: (_: string, ms: number) => wait(ms) },
  };
  const others = { versionOf: () => 3, requireEverywhere: () => undefined };
  const machines = new Machines(MACHINES, node as never, others, resourcesOn());
  const call = {
    timeoutMs: 20 * 86_400_000,
    peer: '',
    caller: SECRET_HOLDER,
    onCancelled: () => undefined,
  } as unknown as Call;
  await machines.execute({ header: undefined, machine: 'retention', command: Buffer.from('{"end":"e"}') }, call);
  expect(waitsMs).toEqual([30_000, 59_950]);
});

test('a module gets commands and questions in memory of their own, which holds nothing of other callers', async () => {
  const machines = join(cluster.folder, 'sizes.mjs');
  const say = '(bytes) => { throw new Error(`${bytes.length} of ${bytes.buffer.byteLength} bytes`); }';
  writeFileSync(machines, `export const machines = { sizes: { check: ${say}, apply: (c) => c, read: ${say} } };`);
  const sizes = (await loadMachines(machines)).machines.get('sizes')!;
  const shared = new Uint8Array(100).subarray(10, 13);
  const replica = await Replica.open(new LmdbDisk({ directory: join(cluster.folder, 'sizes') }), {
    identity: learner.replica.identity,
    machineOf: () => sizes,
    newHash: () => createHash('sha256'),
  });
  const node = { replica, followed: { stopOf: () => undefined }, applier: { isFarBehind: () => false } };
  const others = { versionOf: () => 1, requireEverywhere: () => undefined };
  const front = new Machines(new Map([['sizes', sizes]]), node as never, others, resourcesOn());
  const request = { header: undefined, machine: 'sizes', command: shared as Buffer };
  await expect(front.execute(request, { timeoutMs: 1_000 } as never)).rejects.toThrow('3 of 3 bytes');
  expect(() => replica.ask(machineLog('sizes'), shared)).toThrow('3 of 3 bytes');
  await replica.close();
});

test.each([0, 2 ** 31 + 1])('a machine of version %i is refused, with both limits', async (version) => {
  const machines = join(cluster.folder, `version-${version}.mjs`);
  writeFileSync(
    machines,
    `export const machines = { own: { check() {}, apply() {}, read() {}, version: ${version} } };`,
  );
  await expect(loadMachines(machines)).rejects.toThrow(`is ${version}, not a whole number from 1 to 2147483648`);
});
