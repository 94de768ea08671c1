/**
 * Goal: a learner gets all that others have of a log, in one go and without filling its disk, and is not ready before. Method: learners in
 * memory that copy from one another, on a clock that the test moves. Acceptors have dropped everything.
 */
import { createHash } from 'node:crypto';
import { describe, expect, jest, test } from '@jest/globals';
import { counters } from '#shared/machine/counters.ts';
import type { Stopped } from '#shared/replica/types.ts';
import { SessionTables } from '../../../services/learner/serve/session-tables.ts';
import { Scheduler } from '#shared/base/scheduler.ts';
import { Batch } from '#shared/base/batch.ts';
import { LIMITS } from '#shared/base/limits.ts';
import { encodeEntry } from '#shared/machine/entry.ts';
import { machineLog, sessionOpening } from '#shared/machine/machines.ts';
import type { StateMachine } from '#shared/machine/state-machine.ts';
import type { Copy, CopyQuery } from '#shared/replica/parts.ts';
import { LearnerNode } from '../../../services/learner/node.ts';
import { majority } from '#shared/paxos/quorum/quorum.ts';
import { COPY_LAYOUT } from '#shared/replica/copies.ts';
import { KINDS } from '#shared/replica/keys.ts';
import type { Replica } from '#shared/replica/replica.ts';
import { resourcesOn, withoutProposers } from '../../support/learner-ports.ts';
import { ManualClock } from '../../support/manual-clock.ts';
import { MemoryDisk, openMemoryReplica } from '../../../services/local/embedded/memory-replica.ts';
import { silentLog } from '../../support/silent-log.ts';
import { BALLOT, EVERYTHING, IDENTITY, clientOf, command, digests, open } from '../replica/support.ts';

const LOG = machineLog('rows');
const MIB = 1024 * 1024;

/** Every command adds a row, except that the one in slot `bad` throws. */
function rowsMachine(bad: number): StateMachine {
  return {
    apply: (payload, rows) => {
      if (payload[1] === bad) throw new Error('a bug');
      rows.set(payload, payload);
      return payload;
    },
    check: (payload) => payload,
    read: (question) => question,
  };
}

class Learners {
  readonly #clock = new ManualClock();
  readonly #nodes = new Map<number, LearnerNode>();
  readonly #machine: StateMachine;
  /** What came of each copy. */
  readonly copies: string[] = [];
  readonly warnings: unknown[] = [];
  /** Whether the last report to acceptors called the log stopped. */
  isToldStopped = false;
  /** The slot below which that report let them drop votes. */
  toldAgreed = 0;
  keptBytesMax = 1e9;
  /** The slots that proposers were asked to complete. */
  readonly finishes: string[] = [];
  soon: (callback: () => void) => void = queueMicrotask;
  /** Runs before a part of a copy is read. */
  beforePart: (part: number) => Promise<void> | undefined = () => undefined;

  constructor(bad = -1, machine = rowsMachine(bad)) {
    this.#machine = machine;
  }

  async start(id: number, disk = new MemoryDisk(), hasModule = true): Promise<LearnerNode> {
    const machineOf = (log: string) => (log === LOG && hasModule ? this.#machine : undefined);
    const node = new LearnerNode(
      {
        id,
        quorum: majority(3),
        acceptors: [1, 2, 3],
        replica: await openMemoryReplica(disk, { identity: IDENTITY, machineOf, checkpoints: { slots: 16 } }),
        newHash: () => createHash('sha256'),
        ...{ saveMs: 100, checkMs: 1e9, queueBytesMax: 1e9, compareMs: 1e9 },
        keptBytesMax: this.keptBytesMax,
        copies: { nearSlots: 20, partBytes: 100 },
      },
      {
        clock: this.#clock,
        ...withoutProposers(),
        random: { next: () => 0.5 },
        log: { ...silentLog, warn: (fields: unknown) => this.warnings.push(fields) },
        soon: this.soon,
        scheduler: new Scheduler({ now: () => this.#clock.now(), nextTick: this.soon }),
        toAcceptor: (_, message) => {
          if (message.kind === 'held')
            [this.isToldStopped, this.toldAgreed] = [message.isStopped === true, message.agreed];
          return true;
        },
        toLearner: (other, told) => {
          node.comparison.receive(other, this.#nodes.get(other)!.comparison.answer(told));
        },
        learners: () => [...this.#nodes.keys()].filter((other) => other !== id),
        copy: (other, question) => this.#copy(other, question),
        fillGap: (log, from, to) => this.finishes.push(`${log} ${from},${to}`),
        lateBecause: () => '',
        note: () => undefined,
        onTransaction: () => undefined,
        onCopied: (outcome) => this.copies.push(outcome),
        onFatal: (error) => {
          throw error;
        },
      },
    );
    this.#nodes.get(id)?.silence();
    this.#nodes.set(id, node);
    node.start();
    return node;
  }

  #copy(other: number, question: CopyQuery): Copy {
    const parts = this.#nodes.get(other)!.copies.parts({ ...question, layout: COPY_LAYOUT });
    let read = 0;
    const next = async () => {
      await this.beforePart(read++);
      return parts.next();
    };
    return { from: `learner ${other}`, parts: { next }, close: () => void parts.return() };
  }

  /** The time goes on, as it does during a command. */
  work(ms: number): void {
    this.#clock.advance(ms);
  }

  async pass(ms: number): Promise<void> {
    for (let passed = 0; passed < ms; passed += 100) {
      this.#clock.advance(100);
      await new Promise(setImmediate);
    }
  }

  /** These learners learn the slots below `to`, and have the time to drop old entries. */
  async choose(nodes: readonly LearnerNode[], to: number, log = LOG): Promise<void> {
    for (const node of nodes)
      for (let first = node.replica.progress(log)?.next ?? 0; first < to; first++) {
        const batch = Batch.of([encodeEntry(first === 0 ? open(1) : command(1, 0, first, first - 1))]);
        node.applier.post({ kind: 'chosen', log, first, batch, ballot: BALLOT });
      }
    await this.pass(1_200);
  }

  /** The learner hears that acceptors have dropped the slots below `floor`. Resolves when one more copy has ended. */
  async copy(node: LearnerNode, floor: number, log = LOG): Promise<void> {
    const before = this.copies.length;
    dropped(node, floor, log);
    for (let turns = 0; turns < 1_000 && this.copies.length === before; turns++) await this.pass(100);
    await this.pass(200);
  }
}

function dropped(node: LearnerNode, floor: number, log = LOG): void {
  node.applier.onMessage(0, { kind: 'head', log, highest: floor - 1, watermark: floor, floor });
}

function halt({ followed }: LearnerNode, stopped: Stopped): void {
  followed.transition(stopped.log, { kind: 'fault', stopped });
}

/** The digests of the log differ from this slot on; with undefined, they no longer do. */
function differs({ followed }: LearnerNode, slot: number | undefined): void {
  const stopped = slot === undefined ? undefined : { log: LOG, slot, reason: 'digests differ' };
  followed.transition(LOG, { kind: 'compared', stopped });
}

function damageSlot(disk: MemoryDisk, slot: number): void {
  disk.damage((key, value) => (key[0] === KINDS.batch && key.at(-1) === slot ? new Uint8Array(0) : value));
}

const nextOf = ({ replica }: LearnerNode, log = LOG): number | undefined => replica.progress(log)?.next;
const firstOf = ({ replica }: LearnerNode): number | undefined => replica.progress(LOG)?.first;
const rowsOf = ({ replica }: LearnerNode): number =>
  replica.view(LOG, (rows) => [...rows.range(Uint8Array.of())].length);

/** Learner 1 has 100 slots of the log, and has dropped the oldest. */
async function withOne(bad?: number, disk?: MemoryDisk) {
  const learners = new Learners(bad);
  const first = await learners.start(1, disk);
  await learners.choose([first], 100);
  expect(firstOf(first)).toBe(80);
  return { learners, first };
}

describe('a replaced learner', () => {
  test('says which logs it lacks without a look for their tombstones, which would cost a hash for each', async () => {
    const { learners } = await withOne();
    await learners.start(1);
    const second = await learners.start(2);
    for (let copies = 0; copies < 6; copies++) await learners.copy(second, 100);
    const isEnded = jest.spyOn(second.replica, 'isEnded');
    expect([second.missing.all(), second.missing.lost([1]), second.missing.toCopy([1])]).toEqual([[LOG], [LOG], []]);
    expect([second.missing.isLost(LOG, [1]), second.missing.isLost('another', [1])]).toEqual([true, false]);
    expect(isEnded).not.toHaveBeenCalled();
  });

  test('asks a learner again as soon as it connects, because its data directory may be back, and is not ready meanwhile', async () => {
    const disk = new MemoryDisk();
    const { learners } = await withOne(undefined, disk);
    await learners.start(1);
    await learners.start(3);
    const second = await learners.start(2);
    for (let copies = 0; copies < 6; copies++) await learners.copy(second, 100);
    expect([second.missing.toCopy([1, 3]).length, second.missing.lost([1, 3])]).toEqual([0, [LOG]]);
    second.onLearnerUp(3);
    await learners.pass(100);
    expect([second.missing.toCopy([1, 3]).length, second.missing.lost([1, 3])]).toEqual([0, [LOG]]);
    await learners.start(1, disk);
    second.onLearnerUp(1);
    expect([second.missing.toCopy([1, 3]), second.missing.lost([1, 3])]).toEqual([[LOG], []]);
    await learners.pass(300);
    expect([nextOf(second), second.missing.toCopy([1, 3]).length]).toEqual([100, 0]);
  });

  test('takes the rows of a state machine that a command stopped, and stops at the same command', async () => {
    const { learners, first } = await withOne(100);
    await learners.choose([first], 101);
    const second = await learners.start(2);
    await learners.copy(second, 100);
    expect([nextOf(second), rowsOf(second), second.missing.toCopy([1]).length, second.missing.lost([1])]).toEqual([
      100,
      99,
      0,
      [],
    ]);
    await learners.choose([second], 101);
    expect(second.followed.stopped()).toEqual(first.followed.stopped());
    // The command that failed has left no trace in the sessions.
    expect(digests(second.replica, LOG)).toEqual(digests(first.replica, LOG));
    expect(digests(first.replica, LOG)).not.toContain('none');
  });

  test('takes the rows of a log that stopped at a slot with two values (R9)', async () => {
    const { learners, first } = await withOne();
    first.perform({ kind: 'stopped', log: LOG, slot: 100, why: 'R9' });
    const second = await learners.start(2);
    await learners.copy(second, 100);
    expect(rowsOf(second)).toBe(99);
  });

  test('takes the rows from a learner that was started without the module', async () => {
    const disk = new MemoryDisk();
    const { learners } = await withOne(undefined, disk);
    await learners.choose([await learners.start(1, disk, false)], 101);
    const second = await learners.start(2);
    await learners.copy(second, 100);
    expect(rowsOf(second)).toBe(99);
  });

  test('is not ready without the module, unless all others have answered that they have nothing either', async () => {
    const { learners } = await withOne();
    const second = await learners.start(2, undefined, false);
    dropped(second, 100);
    const isHeldBack = async (): Promise<boolean> => {
      await learners.pass(2_000);
      second.comparison.tick();
      return second.missing.withoutModule([1]) !== undefined;
    };
    expect(await isHeldBack()).toBe(true);
    second.onLearnerUp(1);
    expect([await isHeldBack(), second.agreement.heldBy(1, LOG)]).toEqual([true, 100]);
    await learners.start(1);
    expect(await isHeldBack()).toBe(false);
    // Learner 3 is listed and away; then the list is not known.
    expect(second.missing.withoutModule([1, 3])).toBeDefined();
    second.agreement.setLearners(2, false);
    expect(await isHeldBack()).toBe(true);
  });

  test('is not ready without the module while a listed learner is away that went on after the log stopped here', async () => {
    const learners = new Learners();
    const [first, second] = [await learners.start(1), await learners.start(2, undefined, false)];
    await learners.choose([first, second], 100);
    second.onLearnerUp(1);
    await learners.pass(2_000);
    second.comparison.tick();
    second.comparison.down(1);
    expect(second.missing.withoutModule([1])).toBeDefined();
    // The control: that learner has left the list.
    expect(second.missing.withoutModule([])).toBeUndefined();
  });

  test('takes the sound rows of a log that a command stopped, although an old entry is damaged', async () => {
    const disk = new MemoryDisk();
    const { learners, first } = await withOne(100, disk);
    disk.damage((key, value) => (key[0] === KINDS.batch && key.at(-1) === 85 ? new Uint8Array(0) : value));
    await learners.choose([first], 101);
    expect([firstOf(first), first.followed.stopOf(LOG)]).toMatchObject([86, { slot: 100, isDamaged: false }]);
    const second = await learners.start(2);
    await learners.copy(second, 100);
    expect([rowsOf(second), second.missing.lost([1])]).toEqual([99, []]);
  });

  test.each([0, 96, 100])(
    'takes no state that has diverged from slot %d on, and is not ready without it (R11)',
    async (slot) => {
      const { learners, first } = await withOne();
      differs(first, slot);
      const second = await learners.start(2);
      await learners.copy(second, 100);
      expect([nextOf(second), second.missing.toCopy([1]).length, second.missing.lost([1])]).toEqual([undefined, 1, []]);
      differs(first, undefined);
      await learners.copy(second, 100);
      expect([rowsOf(second), second.missing.toCopy([1]).length]).toEqual([99, 0]);
    },
  );
});

test('acceptors hear that a log is stopped, and that it goes on, unless a copy will replace it', async () => {
  const { learners, first } = await withOne();
  const toldAfter = async (change: () => unknown): Promise<boolean> => {
    change();
    await learners.pass(500);
    return learners.isToldStopped;
  };
  first.acceptors.all[0]!.state = 'heard';
  expect(await toldAfter(() => differs(first, 96))).toBe(true);
  expect(await toldAfter(() => differs(first, undefined))).toBe(false);
  expect(await toldAfter(() => halt(first, { log: LOG, slot: 100, reason: 'a row', isDamaged: true }))).toBe(false);
  first.followed.transition(LOG, { kind: 'copied' });
  expect(await toldAfter(() => first.perform({ kind: 'stopped', log: LOG, slot: 100, why: 'R9' }))).toBe(true);
});

test('the slots of a log that no learner has can be left out of the lag', async () => {
  const learners = new Learners();
  const [, second] = [await learners.start(1), await learners.start(2)];
  await learners.copy(second, 100);
  reaches(second, LOG, 100, [1, 2]);
  await learners.pass(1);
  expect([second.missing.lost([1]), second.lag(), second.lag(second.missing.lost([1]))]).toEqual([[LOG], 100, 0]);
});

/** These acceptors say that the log has so many slots. */
function reaches({ applier }: LearnerNode, log: string, slots: number, acceptors = [0, 1]): void {
  for (const from of acceptors)
    applier.onMessage(from, { kind: 'head', log, highest: slots - 1, watermark: 0, floor: 0 });
}

test.each([
  [
    'asks for them again at once when a leader waits for its session table, and only for slots that acceptors name',
    1e6,
    ['x 0,3'],
  ],
  ['control: asks seldom while nobody waits', 0, []],
])('a learner that has long asked for slots in vain %s', async (_, atLeast, finishes) => {
  const learners = new Learners();
  const node = await learners.start(1);
  reaches(node, 'x', 3);
  // Overloaded members drop requests.
  await learners.pass(60_000);
  learners.finishes.length = 0;
  node.barrier.applied('x', atLeast, 2_000).catch(() => undefined);
  node.barrier.applied('unknown', atLeast, 2_000).catch(() => undefined);
  await learners.pass(2_000);
  expect([...new Set(learners.finishes)]).toEqual(finishes);
  expect([...node.machine.names()]).toEqual(['x']);
});

test('a stalled log is excused only once all connected learners have answered that they have no more of it', async () => {
  const learners = new Learners();
  const [node, empty, full] = [await learners.start(1), await learners.start(2), await learners.start(3)];
  await learners.choose([node, empty, full], 3, 'equal');
  await learners.choose([full], 3, 'not-here');
  const stalled = ['equal', 'not-here', 'nowhere'];
  const { comparison, agreement } = node;
  const excused = (connected: number[]): string[] => {
    comparison.askAbout(stalled);
    const logs = comparison.noFurtherElsewhere(connected);
    comparison.tick();
    return logs;
  };
  // The only learner has nobody to ask.
  expect(excused([])).toEqual(stalled);
  agreement.setLearners(3, true);
  expect(excused([])).toEqual([]);
  comparison.up(2);
  expect([excused([2, 3]), excused([2, 3])]).toEqual([[], []]);
  comparison.up(3);
  expect([excused([2, 3]), excused([2, 3])]).toEqual([[], ['equal', 'nowhere']]);
  // Another learner goes on, and this one does not.
  await learners.choose([full], 4, 'equal');
  excused([2, 3]);
  expect(excused([2, 3])).toEqual(['nowhere']);
  comparison.down(3);
  expect(excused([2, 3])).toEqual([]);
});

/** From now on, what the learners put off runs only when the returned function is called, so many turns at a time. */
function turnByTurn(learners: Learners): (turns: number) => void {
  const later: (() => void)[] = [];
  learners.soon = (callback) => later.push(callback);
  return (turns) => {
    for (let turn = 0; turn < turns; turn++) later.shift()?.();
  };
}

/** A learner that has learned two slots. The second is a command that never ends. */
async function inEndlessCommand(): Promise<{ learners: Learners; node: LearnerNode; run: (turns: number) => void }> {
  const learners: Learners = new Learners(-1, {
    ...rowsMachine(-1),
    *apply() {
      for (;;) {
        learners.work(100);
        yield;
      }
    },
  });
  const run = turnByTurn(learners);
  const node = await learners.start(1);
  const batch = Batch.of([open(1), command(1, 0, 1, 0)].map(encodeEntry));
  node.applier.post({ kind: 'chosen', log: LOG, first: 0, batch, ballot: BALLOT });
  return { learners, node, run };
}

test('a learner in a long command asks for the floor, and finds out when acceptors have dropped that command', async () => {
  const { learners, node, run } = await inEndlessCommand();
  const send = jest.spyOn(node.acceptors, 'send');
  run(100);
  await learners.pass(1_000);
  expect(send).toHaveBeenCalledWith(2, { kind: 'fetch', log: LOG, from: 2, to: 2, values: false });
  const overtakenAt = (floor: number): string | undefined => {
    node.applier.onMessage(2, { kind: 'fetched', log: LOG, from: 2, until: 2, highest: 1, watermark: 2, floor });
    run(3);
    return node.overtaken();
  };
  expect(overtakenAt(1)).toBeUndefined();
  expect(overtakenAt(2)).toContain(`values of log "${LOG}" that are not applied here: applying slot 1 has taken`);
});

test.each([
  ['after many logs in which a proposer left one vote', 200],
  ['control: in the first such log', 0],
])('a log is finished although a quorum had nothing of it, as a vote may go unheard: %s', async (_, before) => {
  const learners = new Learners();
  const node = await learners.start(1);
  const logs = [...Array.from({ length: before }, (_, i) => `log ${i}`), 'last'];
  for (const log of logs) node.applier.onMessage(0, { kind: 'head', log, highest: 0, watermark: 0, floor: 0 });
  let up = [0, 1, 2];
  const reply = { kind: 'fetched', from: 0, until: 1, watermark: 0, floor: 0 } as const;
  jest.spyOn(node.acceptors, 'send').mockImplementation((from, sent) => {
    if (sent.kind === 'fetch' && up.includes(from))
      node.applier.onMessage(from, { ...reply, log: sent.log, highest: from === 0 ? 0 : -1 });
    return true;
  });
  await learners.pass(3_000);
  // Acceptor 1 can now vote at the same ballot, and so choose the value. Acceptor 0 has no reason to name the log again.
  up = [0, 2];
  node.applier.post({ kind: 'acceptor-down', acceptor: 1 });
  learners.finishes.length = 0;
  await learners.pass(5_000);
  expect(learners.finishes).toContain('last 0,1');
});

test('the floor is also asked for of a log that has no room behind a long command, and only then', async () => {
  const { learners, node, run } = await inEndlessCommand();
  const send = jest.spyOn(node.acceptors, 'send');
  const isAsked = async (): Promise<boolean> => {
    send.mockClear();
    run(100);
    await learners.pass(1_000);
    return send.mock.calls.some(([, sent]) => sent.kind === 'fetch' && sent.log === 'other' && sent.from === sent.to);
  };
  reaches(node, 'other', 7);
  expect(await isAsked()).toBe(false);
  Object.defineProperty(node.backlog, 'bytes', { value: Infinity });
  expect(await isAsked()).toBe(true);
});

test('slots behind a long command are not missing, and the command is named as what the log waits for', async () => {
  const { node, run } = await inEndlessCommand();
  node.silence();
  reaches(node, LOG, 200_001);
  reaches(node, 'other', 7);
  run(3);
  expect(node.lag(node.blockedEverywhere([2]))).toBe(200_007);
  run(100);
  expect([node.lag(), node.lag(node.blockedEverywhere([2]))]).toEqual([200_007, 7]);
  // The control: another learner has come further, so this one is behind.
  node.agreement.holds(2, LOG, 2);
  expect(node.lag(node.blockedEverywhere([2]))).toBe(200_007);
  expect(node.waitsFor(LOG)).toMatch(/^applying slot 1 has taken \d\.\d s so far/);
  expect(node.waitsFor('other')).toBe('slot 0 has no vote that this learner has received');
});

test('a plain log that waits for space counts as missing once another learner holds more of it, and its floor is asked for', async () => {
  const learners = new Learners();
  const node = await learners.start(1);
  const batch = Batch.of([encodeEntry({ kind: 'decree', client: clientOf(1), payload: new Uint8Array(1_100_000) })]);
  node.applier.post({ kind: 'chosen', log: 'plain', first: 0, batch, ballot: BALLOT });
  await learners.pass(200);
  Object.defineProperty(node.replica, 'isNearlyFull', { value: true });
  await learners.pass(2_000);
  const excusedAt = (held: number): string[] => {
    node.comparison.receive(2, {
      digests: [],
      learned: [{ log: 'plain', watermark: held, held, first: 0, source: 0 }],
    });
    return node.blockedEverywhere([2]);
  };
  expect([excusedAt(1), excusedAt(2)]).toEqual([['plain'], []]);
  // A new leader is refused at once, unless the table is here already.
  const request = { header: undefined, log: 'plain', atLeast: 2 };
  await expect(
    new SessionTables(node, resourcesOn(), () => createHash('sha256')).send(request, {} as never),
  ).rejects.toThrow('disk is nearly full');
  node.applier.requireSpace('plain', 1);

  const send = jest.spyOn(node.acceptors, 'send');
  reaches(node, 'plain', 5);
  await learners.pass(1_000);
  expect(send).toHaveBeenCalledWith(2, { kind: 'fetch', log: 'plain', from: 1, to: 1, values: false });
  expect(node.missing.all()).toEqual([]);
  node.applier.onMessage(2, { kind: 'fetched', log: 'plain', from: 1, until: 5, highest: 4, watermark: 5, floor: 5 });
  await learners.pass(100);
  expect(node.missing.all()).toEqual(['plain']);
});

test('rows are given during a long command, as they were before it', async () => {
  const { node, run } = await inEndlessCommand();
  run(100);
  expect(node.replica.isInCommand(LOG)).toBe(true);
  const [header] = node.copies.parts({ log: LOG, from: 0, layout: COPY_LAYOUT, whole: false });
  expect(header).toMatchObject({ $case: 'header', value: { to: 1, digest: node.replica.digestAt(LOG, 1) } });
});

test('a learner that meets a damaged row while it gives rows stops that log, which is then lost', async () => {
  const disk = new MemoryDisk();
  const { learners, first } = await withOne(undefined, disk);
  disk.damage((key, value) => (key[0] === KINDS.machine ? new Uint8Array(0) : value));
  const second = await learners.start(2);
  await learners.copy(second, 100);
  expect(first.followed.stopOf(LOG)?.isDamaged).toBe(true);
  await learners.pass(10_000);
  expect([second.missing.toCopy([1]).length, second.missing.lost([1])]).toEqual([0, [LOG]]);
});

test('a learner that once had no more of a log does not count as lacking it once that log is damaged here', async () => {
  const learners = new Learners();
  const [first, second] = [await learners.start(1), await learners.start(2)];
  await learners.choose([first, second], 5, 'plain');
  await learners.copy(second, 6, 'plain');
  expect(second.missing.lost([1])).toEqual(['plain']);
  // It is away, and may have the only sound copy.
  learners.beforePart = () => new Promise(() => undefined);
  halt(second, { log: 'plain', slot: 3, reason: 'a wrong checksum', isDamaged: true });
  await learners.pass(1_200);
  expect([second.missing.lost([1]), second.missing.toCopy([1]).length]).toEqual([[], 1]);
});

test.each([
  ['takes all that acceptors have dropped', 10_000_000, 8, 8],
  ['takes nothing that they still have', 10_000_000, 5, 5],
  ['leaves the last bytes to other logs', 4_000_000, 8, 2],
])('on a disk that is nearly full, a first copy of batches %s', async (_, left, floor, taken) => {
  const learners = new Learners();
  const [first, second] = [await learners.start(1), await learners.start(2)];
  const batch = Batch.of([encodeEntry({ kind: 'decree', client: clientOf(1), payload: new Uint8Array(600_000) })]);
  for (let slot = 0; slot < 8; slot++)
    first.applier.post({ kind: 'chosen', log: 'plain', first: slot, batch, ballot: BALLOT });
  await learners.pass(200);
  Object.defineProperties(second.replica, {
    isNearlyFull: { value: true },
    space: { value: { left, reserve: 1e7 } },
  });
  learners.beforePart = () => learners.pass(200);
  await learners.copy(second, floor, 'plain');
  expect(nextOf(second, 'plain')).toBe(taken);
});

test('a learner that meets a damaged row while it gives a plain log stops that log, and gives the slots below it', async () => {
  const learners = new Learners();
  const disk = new MemoryDisk();
  const first = await learners.start(1, disk);
  await learners.choose([first], 100, 'plain');
  damageSlot(disk, 50);
  const second = await learners.start(2);
  dropped(second, 100, 'plain');
  await learners.pass(10_000);
  expect(first.followed.stopOf('plain')?.isDamaged).toBe(true);
  expect([nextOf(second, 'plain'), second.missing.toCopy([1]).length, second.missing.lost([1])]).toEqual([
    50,
    0,
    ['plain'],
  ]);
});

test('a learner that once had no more of a log does not count as lacking it after the log has gone on', async () => {
  const learners = new Learners();
  const [first, second] = [await learners.start(1), await learners.start(2)];
  await learners.choose([first, second], 5, 'plain');
  await learners.copy(second, 6, 'plain');
  expect(second.missing.lost([1])).toEqual(['plain']);
  await learners.choose([first, second], 10, 'plain');
  // It is away, and may have the rest.
  learners.beforePart = () => new Promise(() => undefined);
  dropped(second, 20, 'plain');
  await learners.pass(200);
  expect([second.missing.lost([1]), second.missing.toCopy([1]).length]).toEqual([[], 1]);
});

test('a log with a gap at both learners counts as lost, so that they serve the others', async () => {
  const learners = new Learners();
  const disks = [new MemoryDisk(), new MemoryDisk()];
  await learners.choose([await learners.start(1, disks[0]), await learners.start(2, disks[1])], 100, 'plain');
  for (const disk of disks)
    disk.damage((key, value) => (key[0] === KINDS.batch && key.at(-1) === 50 ? undefined : value));
  await learners.start(1, disks[0]);
  const second = await learners.start(2, disks[1]);
  await learners.pass(10_000);
  expect([second.missing.toCopy([1]).length, second.missing.lost([1])]).toEqual([0, ['plain']]);
});

test.each([
  ['is behind', 40, []],
  ['is behind, and beyond the damage', 70, []],
  ['control: has nothing of it', 0, ['plain']],
])('a damaged log is not lost while a learner with a sound copy %s', async (_, reached, lost) => {
  const learners = new Learners();
  const disk = new MemoryDisk();
  await learners.choose([await learners.start(1, disk)], 100, 'plain');
  const behind = await learners.start(2);
  await learners.choose([behind], reached, 'plain');
  damageSlot(disk, 50);
  const damaged = await learners.start(1, disk);
  expect(() => damaged.replica.readBatches('plain', 0, 100, Infinity)).toThrow('slot 50');
  await learners.pass(5_000);
  expect([damaged.missing.all(), damaged.missing.lost([2])]).toEqual([['plain'], lost]);
  await learners.choose([behind], 100, 'plain');
  await learners.pass(20_000);
  expect(damaged.missing.all()).toEqual([]);
});

test('a learner holds nothing of a damaged log, and keeps its old rows, until the copy is whole (R16)', async () => {
  const learners = new Learners();
  const disk = new MemoryDisk();
  const first = await learners.start(1, disk);
  await learners.choose([first, await learners.start(2)], 100, 'plain');
  const state = () => [first.replica.progress('plain')?.held, first.replica.read('plain', 0, EVERYTHING).length];
  expect(state()).toEqual([100, 100]);
  let goOn = (): void => undefined;
  learners.beforePart = (part) => (part === 3 ? new Promise((resolve) => (goOn = resolve)) : undefined);
  damageSlot(disk, 50);
  expect(() => first.replica.readBatches('plain', 0, 100, Infinity)).toThrow('slot 50');
  await learners.pass(3_000);
  expect(state()).toEqual([0, 50]);
  goOn();
  await learners.pass(1_000);
  expect([learners.copies, state()]).toEqual([['snapshot'], [100, 100]]);
});

test.each([
  ['asks for the slots that were chosen meanwhile', 0, []],
  ['lacks those that acceptors have dropped meanwhile', 103, ['plain']],
])('a log that goes on after it was copied anew %s', async (_, floor, lacking) => {
  const learners = new Learners();
  const disk = new MemoryDisk();
  const first = await learners.start(1, disk);
  await learners.choose([first, await learners.start(2)], 100, 'plain');
  damageSlot(disk, 50);
  expect(() => first.replica.readBatches('plain', 0, 100, Infinity)).toThrow('slot 50');
  for (const acceptor of [0, 1])
    first.applier.onMessage(acceptor, { kind: 'head', log: 'plain', highest: 104, watermark: 105, floor });
  await learners.pass(3_000);
  expect([first.followed.stoppedCount, first.lag(), first.missing.all()]).toEqual([0, 5, lacking]);
});

test('a log with a damaged entry and a missing row of its state machine is copied once', async () => {
  const learners = new Learners();
  const disk = new MemoryDisk();
  await learners.choose([await learners.start(1, disk), await learners.start(2)], 100);
  damageSlot(disk, 98);
  disk.damage((key, value) => (key[0] === KINDS.machine && key.at(-1) === 7 ? undefined : value));
  const damaged = await learners.start(1, disk);
  await learners.pass(3_000);
  expect([learners.copies, damaged.followed.stoppedCount, rowsOf(damaged)]).toEqual([['snapshot'], 0, 99]);
});

test.each([50, 20])('a log that is damaged at slot %d is not replaced by one with another history', async (slot) => {
  const learners = new Learners();
  const disk = new MemoryDisk();
  await learners.choose([await learners.start(1, disk)], 100, 'plain');
  const other = await learners.start(2);
  await learners.choose([other], 50, 'plain');
  const batch = Batch.of([encodeEntry(command(1, 0, 50, 48))]);
  other.applier.post({ kind: 'chosen', log: 'plain', first: 50, batch, ballot: BALLOT });
  await learners.pass(200);
  await learners.choose([other], 100, 'plain');
  damageSlot(disk, slot);
  const damaged = await learners.start(1, disk);
  expect(() => damaged.replica.readBatches('plain', 0, 100, Infinity)).toThrow(`slot ${slot}`);
  await learners.pass(3_000);
  expect([new Set(learners.copies), damaged.missing.lost([2])]).toEqual([new Set(['failed']), ['plain']]);
  expect(digests(damaged.replica, 'plain')).not.toEqual(digests(other.replica, 'plain'));
});

describe.each(['plain', LOG])('a learner whose log %s differs (R11)', (log) => {
  /** The others learn the usual slots up to `to`. The wrong one gets another entry in the first of them. */
  async function diverge(learners: Learners, wrong: LearnerNode, others: readonly LearnerNode[], to: number) {
    const first = nextOf(wrong, log)!;
    const batch = Batch.of([encodeEntry({ kind: 'no-op' })]);
    wrong.applier.post({ kind: 'chosen', log, first, batch, ballot: BALLOT });
    await learners.pass(200);
    await learners.choose([wrong, ...others], to, log);
    for (let round = 0; round < 5; round++) {
      for (const node of [wrong, ...others]) node.comparison.tick();
      await learners.pass(1_000);
    }
  }

  async function started(count: number) {
    const learners = new Learners();
    const nodes: LearnerNode[] = [];
    for (let id = 1; id <= count; id++) nodes.push(await learners.start(id));
    for (const [at, node] of nodes.entries()) {
      node.agreement.setLearners(count, true);
      for (let id = 1; id <= count; id++) if (id !== at + 1) node.onLearnerUp(id);
    }
    await learners.choose(nodes, 50, log);
    return { learners, wrong: nodes[0]!, others: nodes.slice(1) };
  }

  const digestsOf = (nodes: readonly LearnerNode[], slot: number): number =>
    new Set(nodes.map(({ replica }) => Buffer.from(replica.digestAt(log, slot)!).toString('hex'))).size;

  test('from a majority copies that state and goes on, but stays stopped if it differs again', async () => {
    const { learners, wrong, others } = await started(3);
    const all = [wrong, ...others];
    await diverge(learners, wrong, others, 70);
    expect([learners.copies, digestsOf(all, 70), all.map(({ followed }) => followed.stoppedCount)]).toEqual([
      ['snapshot'],
      1,
      [0, 0, 0],
    ]);
    await diverge(learners, wrong, others, 90);
    expect([learners.copies, all.map(({ followed }) => followed.stoppedCount)]).toEqual([['snapshot'], [1, 0, 0]]);
  });

  test('from the only other one copies nothing, and the log stops at both', async () => {
    const { learners, wrong, others } = await started(2);
    const all = [wrong, ...others];
    await diverge(learners, wrong, others, 70);
    expect([learners.copies, digestsOf(all, 70), all.map(({ followed }) => followed.stoppedCount)]).toEqual([
      [],
      2,
      [1, 1],
    ]);
  });

  test('from a majority asks no learner outside of it', async () => {
    const { learners, wrong, others } = await started(5);
    // Learner 2 compares nothing, so nobody knows its state.
    others[0]!.comparison.answer = () => ({ digests: [], learned: [] });
    const asked = jest.spyOn(others[0]!.copies, 'parts');
    await diverge(learners, wrong, others, 70);
    expect([learners.copies, asked.mock.calls.length]).toEqual([['snapshot'], 0]);
  });
});

describe('a copy of rows (R11)', () => {
  /** While this is set, commands write other rows than they should. */
  let isWrong = false;
  const machine: StateMachine = {
    ...rowsMachine(-1),
    apply: (payload, rows) => {
      rows.set(payload, isWrong ? Uint8Array.of(0) : payload);
      return payload;
    },
  };

  async function chooseWrongly(learners: Learners, node: LearnerNode, to: number): Promise<void> {
    isWrong = true;
    await learners.choose([node], to);
    isWrong = false;
  }

  /** Learners 1 and 2 apply 70 slots, and learner 3 copies from learner 1. That one may have diverged since its last checkpoint. */
  async function copied(hasDiverged: boolean) {
    const [learners, disk] = [new Learners(-1, machine), new MemoryDisk()];
    const source = await learners.start(1);
    await learners.choose([source], 66);
    await (hasDiverged ? chooseWrongly(learners, source, 70) : learners.choose([source], 70));
    const copy = await learners.start(3, disk);
    await learners.copy(copy, 70);
    const other = await learners.start(2);
    await learners.choose([other], 70);
    expect([learners.copies, copy.replica.progress(LOG)?.source]).toEqual([['snapshot'], 1]);
    return { learners, disk, source, other, copy };
  }

  async function compare(learners: Learners, nodes: readonly LearnerNode[]): Promise<void> {
    for (const node of nodes) {
      node.agreement.setLearners(nodes.length, true);
      for (const { id } of nodes) if (id !== node.id) node.onLearnerUp(id);
    }
    for (let round = 0; round < 6; round++) {
      for (const node of nodes) node.comparison.tick();
      await learners.pass(1_000);
    }
  }

  const verdictAt = ({ agreement }: LearnerNode): string | undefined => agreement.verdicts().get(LOG)?.kind;

  test.each([false, true])('counts with its source, and outvotes nobody (after a restart: %s)', async (restarts) => {
    const { learners, disk, source, other, copy } = await copied(true);
    const nodes = [source, other, restarts ? await learners.start(3, disk) : copy];
    const right = digests(other.replica, LOG);
    // All three are equal at the last checkpoint, which is compared first. That confirms nothing.
    await compare(learners, nodes);
    expect([verdictAt(other), learners.copies, digests(other.replica, LOG)]).toEqual(['diverged', ['snapshot'], right]);
  });

  test.each([false, true])('counts for itself once it is confirmed (after a restart: %s)', async (restarts) => {
    const { learners, disk, source, other, copy } = await copied(false);
    await compare(learners, [source, other, copy]);
    expect(copy.replica.progress(LOG)?.source).toBe(0);
    const nodes = [source, other, restarts ? await learners.start(3, disk) : copy];
    await chooseWrongly(learners, other, 71);
    await learners.choose(nodes, 90);
    await compare(learners, nodes);
    expect(learners.copies).toEqual(['snapshot', 'snapshot']);
    expect(nodes.map(({ followed }) => followed.stoppedCount)).toEqual([0, 0, 0]);
    expect(digests(other.replica, LOG)).toEqual(digests(source.replica, LOG));
  });
});

test('large commands are agreed, and go, long before the first checkpoint by slots', async () => {
  const learners = new Learners(-1, counters());
  learners.keptBytesMax = 6 * MIB;
  const nodes = [await learners.start(1), await learners.start(2)];
  for (const node of nodes) {
    node.agreement.setLearners(2, true);
    node.onLearnerUp(3 - node.id);
    node.acceptors.all[0]!.state = 'heard';
  }
  const payload = Buffer.from('{"add":"x"}'.padEnd(MIB));
  // The log moves before every comparison, so its end is never compared.
  for (let first = 0; first < 15; first++) {
    const entry = first === 0 ? sessionOpening(clientOf(1)) : { ...command(1, 0, first, first - 1), payload };
    const batch = Batch.of([encodeEntry(entry)]);
    for (const node of nodes) node.applier.post({ kind: 'chosen', log: LOG, first, batch, ballot: BALLOT });
    await learners.pass(500);
    for (const node of nodes) node.comparison.tick();
  }
  expect(learners.toldAgreed).toBe(13);
  for (const { replica } of nodes) expect(replica.progress(LOG)).toMatchObject({ first: 10, next: 15 });
});

test('damage that a reader finds in a copy while that is saved leads to another copy', async () => {
  const learners = new Learners();
  await learners.choose([await learners.start(1)], 100, 'plain');
  const disk = new MemoryDisk();
  const second = await learners.start(2, disk);
  const { replica } = second;
  const save = replica.save.bind(replica);
  let isHit = false;
  replica.save = async () => {
    const isAdopted = nextOf(second, 'plain') === 100;
    const slots = await save();
    if (!isAdopted || isHit) return slots;
    isHit = true;
    damageSlot(disk, 50);
    expect(() => replica.readBatches('plain', 0, 100, Infinity)).toThrow('slot 50');
    return slots;
  };
  await learners.copy(second, 100, 'plain');
  await learners.pass(3_000);
  expect([learners.copies, [...replica.stopped()]]).toEqual([['snapshot', 'snapshot'], []]);
});

describe.each(['plain', LOG])('a session row of log %s that is missing', (log) => {
  async function withoutRow(learners: Learners): Promise<MemoryDisk> {
    const disk = new MemoryDisk();
    const first = await learners.start(1, disk);
    await learners.choose([first], 100, log);
    // Dropping entries writes the session rows.
    first.replica.retain(log, { below: 96 });
    await first.replica.save();
    first.silence();
    disk.damage((key, value) => (key[0] === KINDS.session ? undefined : value));
    return disk;
  }

  test.each([
    ['the check of the disk', (replica: Replica) => replica.check()],
    [
      'the next command',
      (replica: Replica) =>
        replica.apply({ log, first: 100, batch: Batch.of([encodeEntry(command(1, 0, 100, 99))]), ballot: BALLOT }),
    ],
  ])('is found by %s', async (_, find) => {
    const machineOf = (each: string) => (each === LOG ? rowsMachine(-1) : undefined);
    const replica = await openMemoryReplica(await withoutRow(new Learners()), {
      identity: IDENTITY,
      machineOf,
      checkpoints: { slots: 16 },
    });
    for (const _pause of find(replica));
    expect([...replica.stopped()]).toMatchObject([
      { slot: 100, isDamaged: true, reason: expect.stringContaining('rows of sessions') },
    ]);
  });

  test('comes from another learner, and the commands of that session take effect', async () => {
    const learners = new Learners();
    const disk = await withoutRow(learners);
    const other = await learners.start(2);
    await learners.choose([other], 100, log);
    const first = await learners.start(1, disk);
    await learners.pass(3_000);
    await learners.choose([first, other], 103, log);
    expect(first.replica.read(log, 100, EVERYTHING).map(({ applied }) => applied.kind)).toEqual(
      Array(3).fill('applied'),
    );
  });
});

test('a damaged plain log is lost if the learner with a sound copy can never catch up', async () => {
  const learners = new Learners();
  const disk = new MemoryDisk();
  const first = await learners.start(1, disk);
  await learners.choose([first], 100, 'plain');
  first.replica.retain('plain', { below: 64 });
  await learners.pass(500);
  damageSlot(disk, 80);
  expect(() => first.replica.readBatches('plain', 64, 100, Infinity)).toThrow('stopped at slot 80');
  const second = await learners.start(2);
  await learners.choose([second], 30, 'plain');
  expect(first.missing.lost([2])).toEqual([]);
  dropped(second, 100, 'plain');
  await learners.pass(30_000);
  expect([first.missing.lost([2]), second.missing.lost([1])]).toEqual([['plain'], ['plain']]);
});

/** Two learners with 100 slots, which have both found this one damaged. */
async function damagedAtBoth(slot: number) {
  const learners = new Learners();
  const disks = [new MemoryDisk(), new MemoryDisk()] as const;
  const nodes = [await learners.start(1, disks[0]), await learners.start(2, disks[1])] as const;
  await learners.choose(nodes, 100, 'plain');
  for (const disk of disks) damageSlot(disk, slot);
  for (const { replica } of nodes) expect(() => replica.readBatches('plain', 0, 100, Infinity)).toThrow(`slot ${slot}`);
  return { learners, nodes };
}

test('learners with the same damage find that out without a copy of the log', async () => {
  const { learners, nodes } = await damagedAtBoth(90);
  const copyIn = jest.spyOn(nodes[0].replica, 'copyIn');
  let parts = 0;
  learners.beforePart = (part) => void (parts = Math.max(parts, part));
  await learners.pass(30_000);
  expect([nodes[0].missing.lost([2]), copyIn.mock.calls.length]).toEqual([['plain'], 0]);
  expect(parts).toBeLessThan(5);
});

test.each([
  ['a probe', 'synod.probe.1', 80],
  ['a probe after its first log was ended', 'synod.probe.1.2', 80],
  ['control: a client', 'plain', 0],
])('only logs of clients keep all their entries: %s', async (_, log, first) => {
  const learners = new Learners();
  const node = await learners.start(1);
  await learners.choose([node], 100, log);
  expect(node.replica.progress(log)?.first).toBe(first);
});

test('a log with the same damage at both learners stays lost while they ask one another again', async () => {
  const { learners, nodes } = await damagedAtBoth(50);
  await learners.pass(3_000);
  const toCopy = new Set<number>();
  learners.beforePart = () => void toCopy.add(nodes[0].missing.toCopy([2]).length);
  await learners.pass(30_000);
  expect([...toCopy]).toEqual([0]);
});

test.each([
  ['is lost if it is the same row', 50, ['plain']],
  ['is lost if both lack the last row', undefined, ['plain']],
  ['is lost if the rows differ', 70, ['plain']],
])('a log that is damaged at both learners and does not fit twice %s', async (_, slot, lost) => {
  const learners = new Learners();
  const disks = [new MemoryDisk(), new MemoryDisk()] as const;
  await learners.choose([await learners.start(1, disks[0]), await learners.start(2, disks[1])], 100, 'plain');
  if (slot === undefined)
    for (const disk of disks)
      disk.damage((key, value) => (key[0] === KINDS.batch && key.at(-1) === 99 ? undefined : value));
  else {
    damageSlot(disks[0], 50);
    damageSlot(disks[1], slot);
  }
  const nodes = [await learners.start(1, disks[0]), await learners.start(2, disks[1])] as const;
  for (const { replica } of nodes) Object.defineProperty(replica, 'space', { value: { left: 1, reserve: 1e6 } });
  await learners.pass(10_000);
  expect([nodes[1].missing.all(), nodes[1].missing.lost([1])]).toEqual([['plain'], lost]);
});

test('a learner has a place for every log that acceptors take, also if those of Synod come first', async () => {
  const replaced = [
    jest.replaceProperty(LIMITS, 'logsMax', 2 as never),
    jest.replaceProperty(LIMITS, 'ownLogsMax', 1 as never),
  ];
  try {
    const learners = new Learners();
    const node = await learners.start(1);
    for (const log of [LOG, 'a', 'b', 'one too many']) await learners.choose([node], 1, log);
    expect(node.followed.stopped().map(({ log }) => log)).toEqual(['one too many']);
    // When it gets a place, what acceptors said of it meanwhile is not forgotten.
    node.applier.onMessage(0, { kind: 'head', log: 'one too many', highest: 6, watermark: 7, floor: 0 });
    jest.spyOn(node.replica, 'isEnded').mockImplementation((log) => log === 'a');
    node.ended.drop('a');
    await learners.pass(200);
    expect([node.followed.stopped(), node.lag()]).toEqual([[], 7]);
    // A log that comes as rows stops in the same way, and is not waited for.
    await learners.choose([node], 1, 'one too many');
    expect(() => node.replica.copyIn({ log: 'copied', next: 9, digest: new Uint8Array(0) })).toThrow('has no place');
    expect(node.followed.stopOf('copied')?.isFull).toBe(true);
  } finally {
    for (const each of replaced) each.restore();
  }
});

test.each([true, false])('a learner looks for damage when a command throws (there is some: %s)', async (isDamaged) => {
  const disk = new MemoryDisk();
  const { learners, first } = await withOne(100, disk);
  if (isDamaged) disk.damage((key, value) => (key[0] === KINDS.machine ? new Uint8Array(0) : value));
  await learners.choose([first], 101);
  expect(first.followed.stopOf(LOG)).toMatchObject({ slot: 100, isDamaged });
});

test('a check of the disk ends with its keys, and one that is asked for meanwhile follows it', async () => {
  const { learners, first } = await withOne(100);
  let [checks, isAtKeys] = [0, true];
  jest.spyOn(first.replica, 'checkKeys').mockImplementation(function* () {
    for (checks++; isAtKeys;) yield;
  });
  await learners.choose([first], 101);
  halt(first, { log: LOG, slot: 99, reason: 'another cause' });
  expect(checks).toBe(1);
  isAtKeys = false;
  await learners.pass(1_000);
  expect(checks).toBe(2);
});

test('a damaged log is copied from a learner at which a command stopped it', async () => {
  const { learners, first } = await withOne(100);
  const disk = new MemoryDisk();
  await learners.choose([await learners.start(2, disk)], 100);
  await learners.choose([first], 101);
  disk.damage((key, value) => (key[0] === KINDS.machine ? new Uint8Array(0) : value));
  const second = await learners.start(2, disk);
  await learners.copy(second, 100);
  expect(rowsOf(second)).toBe(99);
});

describe('under load', () => {
  test('a third learner copies the rows once, and then what was chosen meanwhile', async () => {
    const { learners, first } = await withOne();
    const others = [first, await learners.start(2)];
    await learners.choose(others, 100);
    const third = await learners.start(3);
    let end = 100;
    learners.beforePart = async (part) => {
      if (part !== 1 || end === 250) return;
      await learners.choose(others, (end += 50));
      dropped(third, end);
    };
    await learners.copy(third, 100);
    await learners.pass(10_000);
    expect([rowsOf(third), learners.copies]).toEqual([249, ['snapshot', 'chosen', 'chosen', 'chosen']]);
    await learners.pass(31_000);
    expect(others.map(firstOf)).toEqual([230, 230]);
  });

  test('a reader that follows the log, as a backup does, keeps only the entries since its last copy', async () => {
    const { learners, first } = await withOne();
    for (let from = 100; from < 250; from += 50) {
      Array.from(first.copies.parts({ log: LOG, from: from === 100 ? 80 : from - 50, layout: 0, whole: false }));
      await learners.choose([first], from + 50);
    }
    expect(firstOf(first)).toBe(150);
  });

  /** Learner 2 takes the beginning of a copy, and no more. */
  async function stalled() {
    const { learners, first } = await withOne();
    learners.beforePart = (part) => (part === 1 ? new Promise(() => undefined) : undefined);
    dropped(await learners.start(2), 100);
    await learners.pass(500);
    await learners.choose([first], 200);
    expect(firstOf(first)).toBe(100);
    return { learners, first };
  }

  test('entries are not kept for a learner that has stopped reading its copy', async () => {
    const { learners, first } = await stalled();
    await learners.pass(31_000);
    expect(firstOf(first)).toBe(180);
  });

  test('entries are not kept for a copy on a disk that is nearly full', async () => {
    const { learners, first } = await stalled();
    Object.defineProperty(first.replica, 'isNearlyFull', { value: true });
    await learners.pass(1_000);
    expect(firstOf(first)).toBe(180);
  });

  test('a log is not lost because its entries were dropped during a copy', async () => {
    const learners = new Learners();
    const [first, second] = [await learners.start(1), await learners.start(2)];
    await learners.choose([first, second], 90, 'plain');
    await learners.choose([first], 100, 'plain');
    learners.beforePart = (part) => {
      if (part === 1) first.replica.retain('plain', { below: 96 });
      return part === 0 && learners.copies.length > 0 ? new Promise(() => undefined) : undefined;
    };
    await learners.copy(second, 100, 'plain');
    expect([learners.copies, second.missing.toCopy([1]).length, second.missing.lost([1])]).toEqual([['failed'], 1, []]);
  });
});

describe('a learner that is far behind', () => {
  test.each(['plain', LOG])('takes only the slots of log %s that it missed, if the other has them', async (log) => {
    const learners = new Learners();
    const [first, second] = [await learners.start(1), await learners.start(2)];
    const end = log === LOG ? 120 : 200;
    await learners.choose([first, second], 100, log);
    await learners.choose([first], end, log);
    await learners.copy(second, end, log);
    expect([nextOf(second, log), learners.copies]).toEqual([end, ['chosen']]);
  });

  test('gives up a copy beside its own log before the disk is nearly full, says why, and goes on once there is space', async () => {
    const { learners, first } = await withOne();
    const second = await learners.start(2);
    await learners.choose([second], 100);
    await learners.choose([first], 200);
    const space = { left: 1.1e6, reserve: 1e6 };
    Object.defineProperty(second.replica, 'space', { value: space });
    await learners.copy(second, 200);
    expect([rowsOf(second), second.missing.toCopy([1]).length, second.missing.lost([1])]).toEqual([99, 1, []]);
    expect(learners.warnings[0]).toMatchObject({ error: expect.stringContaining('does not fit beside') as unknown });
    space.left = 2e6;
    await learners.copy(second, 200);
    expect(rowsOf(second)).toBe(199);
  });

  test.each([true, false])(
    'removes an abandoned copy before it takes another if its disk is nearly full (%s)',
    async (isNearlyFull) => {
      const { learners, first } = await withOne();
      const second = await learners.start(2);
      const abandon = (): undefined => {
        const given = first.replica.copyOut(LOG);
        const copy = second.replica.copyIn(given.header);
        copy.add([...given.rows()]);
        second.replica.abandon(copy);
      };
      Object.defineProperty(second.replica, 'space', {
        value: { left: isNearlyFull ? 1 : 9e6, reserve: 1e6 },
      });
      const isLeft: boolean[] = [];
      // No time passes between these parts, so the learner's regular sweep does not run.
      learners.beforePart = (part) => {
        if (part === 2) isLeft.push(second.replica.sweep(1));
        return part === 1 ? abandon() : undefined;
      };
      await learners.copy(second, 100);
      expect(isLeft).toEqual([!isNearlyFull]);
    },
  );

  test('lets a first copy use half of the reserve', async () => {
    const { learners } = await withOne();
    const second = await learners.start(2);
    Object.defineProperty(second.replica, 'space', { value: { left: 0.6e6, reserve: 1e6 } });
    await learners.copy(second, 100);
    expect([learners.copies, rowsOf(second)]).toEqual([['snapshot'], 99]);
  });

  test('gives up that copy before the disk is full, so that it can still remove it', async () => {
    const { learners } = await withOne();
    await learners.choose([await learners.start(3)], 100);
    const second = await learners.start(2);
    Object.defineProperty(second.replica, 'space', { value: { left: 0.4e6, reserve: 1e6 } });
    await learners.copy(second, 100);
    await learners.pass(10_000);
    expect([new Set(learners.copies), learners.copies.length > 1]).toEqual([new Set(['failed']), true]);
  });

  test.each([
    ['gets no copy that fills the disk of the giver', true, 'failed'],
    ['gets one that costs the giver nothing (control)', false, 'snapshot'],
  ])('%s', async (_, isTooCostly, outcome) => {
    const { learners, first } = await withOne();
    const copyOut = first.replica.copyOut.bind(first.replica);
    first.replica.copyOut = (log) => Object.assign(copyOut(log), { isTooCostly: () => isTooCostly });
    await learners.copy(await learners.start(2), 100);
    expect(learners.copies[0]).toBe(outcome);
  });

  test('takes a log of which it has nothing although its disk gets nearly full: so are those of the others', async () => {
    const { learners } = await withOne();
    const second = await learners.start(2);
    Object.defineProperty(second.replica, 'isNearlyFull', { value: true });
    await learners.copy(second, 100);
    expect(rowsOf(second)).toBe(99);
  });
});

test('timers and readiness do not go through the plain logs that wait for an operator', async () => {
  const learners = new Learners();
  const node = await learners.start(1);
  for (const log of ['c', 'a', 'b']) {
    node.applier.onMessage(0, { kind: 'head', log, highest: 6, watermark: 7, floor: 0 });
    halt(node, { log, slot: 0, reason: 'an unknown kind of entry' });
  }
  await learners.pass(1_000);
  expect(node.followed.stoppedCount).toBe(3);
  expect(node.followed.stopped(2).map(({ log }) => log)).toEqual(['a', 'b']);
  const [listed, status] = [jest.spyOn(node.followed, 'stopped'), jest.spyOn(node.machine, 'status')];
  const named = jest.spyOn(node.followed, 'stoppedNames');
  await learners.pass(2_000);
  expect([node.missing.all(), node.lag(), node.missing.withoutModule([2])]).toEqual([[], 0, undefined]);
  expect([listed.mock.calls, status.mock.calls.flatMap(([names = []]) => [...names])]).toEqual([[], []]);
  expect(named.mock.results.flatMap(({ value }) => value)).toEqual([]);
});
