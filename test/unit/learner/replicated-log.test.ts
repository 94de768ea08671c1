/** Goal: a command takes effect once, and its error tells whether it may have (R12, R15). Method: the test plays proposers and applier. */
import { expect, test } from '@jest/globals';
import { ReplicatedLogs } from '../../../services/learner/replicated-log.ts';
import type { Deadline, Proposals, StreamEvent, StreamHello } from '../../../services/learner/replicated-log.ts';
import { SynodError } from '#shared/base/errors.ts';
import type { Code, Outcome } from '#shared/base/errors.ts';
import { LIMITS } from '#shared/base/limits.ts';
import { DEFAULT_TIMING } from '#shared/base/timing.ts';
import { storeLog } from '#shared/kv/log.ts';
import { clientIdOf } from '#shared/machine/client-id.ts';
import type { LogProgress, Stopped } from '#shared/replica/types.ts';
import { ManualClock } from '../../support/manual-clock.ts';

const LOG = storeLog(1);
const SESSION = 3;

interface Stream {
  readonly proposer: number;
  readonly hello: StreamHello;
  readonly sent: Proposals[];
  readonly tell: (event: StreamEvent) => void;
  isClosed: boolean;
}

class Rig {
  readonly clock = new ManualClock();
  readonly streams: Stream[] = [];
  next = 0;
  wanted = -1;
  stopped: Stopped | undefined;
  isLong = false;
  unreachable: string | undefined;
  #keys = 0;
  readonly logs = new ReplicatedLogs({
    clock: this.clock,
    random: { next: () => 0.5 },
    timing: DEFAULT_TIMING,
    newKey: () => new Uint8Array(32).fill(++this.#keys),
    proposers: {
      reachable: () => [1, 2],
      whyUnreachable: () => this.unreachable,
      open: (proposer, hello, tell) => {
        const stream: Stream = { proposer, hello, tell, sent: [], isClosed: false };
        this.streams.push(stream);
        return { send: (proposals) => stream.sent.push(proposals), close: () => (stream.isClosed = true) };
      },
    },
    learner: {
      replica: { progress: () => ({ next: this.next }) as LogProgress, isInCommand: () => this.isLong },
      followed: { stopOf: () => this.stopped },
      applier: { post: (event) => void (event.kind === 'wanted' && (this.wanted = event.slot)) },
      barrier: { linearizable: () => Promise.resolve(0) },
      whyLate: () => 'a cause'.repeat(200),
    },
  });

  get stream(): Stream {
    return this.streams.at(-1)!;
  }

  /** `end` is the result or the error, once there is one. */
  execute(command = Uint8Array.of(1), deadline: Deadline = { timeoutMs: 7_000 }): { end?: unknown } {
    const call: { end?: unknown } = {};
    const keep = (end: unknown): unknown => (call.end = end);
    this.logs.of(LOG).execute(command, deadline).then(keep, keep);
    return call;
  }

  async pass(ms = 0): Promise<void> {
    await new Promise(setImmediate);
    this.clock.advance(ms);
    await new Promise(setImmediate);
  }

  async tell(event: StreamEvent): Promise<void> {
    await this.pass();
    this.stream.tell(event);
    await this.pass(20);
  }

  welcome(leader?: number): Promise<void> {
    return this.tell({ kind: 'welcome', session: SESSION, leader });
  }

  choose(firstSequence: number, firstSlot: number): Promise<void> {
    return this.tell({ kind: 'chosen', firstSequence, count: 1, firstSlot, leader: undefined });
  }

  refuse(code: Code, outcome: Outcome): Promise<void> {
    return this.tell({ kind: 'refused', firstSequence: 1, count: 1, error: new SynodError(code, 'no', outcome) });
  }

  break(code: Code = 'UNAVAILABLE'): Promise<void> {
    return this.tell({ kind: 'broken', error: new SynodError(code, 'gone') });
  }

  apply(slot: number, sequence: number, client = clientIdOf(this.stream.hello.key)): Promise<void> {
    const payload = Uint8Array.of(1);
    const command = { kind: 'command', client, session: SESSION, sequence, acknowledged: 0, payload } as const;
    this.logs.applied(LOG, slot, command, Uint8Array.of(slot));
    this.next = slot + 1;
    return this.pass();
  }
}

/** One command is on its way. */
async function sent(deadline?: Deadline): Promise<{ rig: Rig; call: { end?: unknown } }> {
  const rig = new Rig();
  const call = rig.execute(undefined, deadline);
  await rig.welcome();
  return { rig, call };
}

test('commands leave together, and each is answered where it is applied, without a word of the proposer', async () => {
  const rig = new Rig();
  const calls = [rig.execute(), rig.execute()];
  await rig.welcome();
  expect(rig.stream.sent).toMatchObject([{ firstSequence: 1, payloads: { length: 2 }, acknowledged: 0, retry: false }]);
  await rig.apply(4, 1, 'ab'.repeat(16));
  await rig.apply(5, 2);
  expect(calls).toEqual([{}, { end: { slot: 5, result: Uint8Array.of(5) } }]);
  await rig.apply(6, 1);
  rig.execute();
  await rig.pass();
  expect(rig.stream.sent[1]).toMatchObject({ firstSequence: 3, acknowledged: 2 });
});

test.each([
  ['breaks', (rig: Rig) => rig.break()],
  ['stays silent', (rig: Rig) => rig.pass(400)],
])('if a stream %s, its commands go unchanged to the next proposer, as retries', async (_, fault) => {
  const { rig } = await sent();
  await fault(rig);
  // The proposer that failed still leads, so the other one forwards.
  await rig.welcome(1);
  const [first, second] = rig.streams;
  expect(rig.streams.map(({ proposer, isClosed }) => [proposer, isClosed])).toEqual([
    [1, true],
    [2, false],
  ]);
  expect(second!.hello).toEqual({ ...first!.hello, session: SESSION });
  expect(second!.sent).toEqual([{ ...first!.sent[0], retry: true }]);
});

test('a leader that was silent for a moment gets the commands again a second later', async () => {
  const { rig } = await sent();
  await rig.pass(400);
  await rig.welcome(1);
  await rig.apply(4, 1);
  await rig.pass(1_000);
  rig.execute();
  await rig.pass();
  await rig.welcome(1);
  expect(rig.streams.map(({ proposer }) => proposer)).toEqual([1, 2, 1]);
});

test('large commands get more time before they are sent again', async () => {
  const rig = new Rig();
  for (let i = 0; i < 4; i++) rig.execute(new Uint8Array(1024 * 1024));
  await rig.welcome();
  await rig.pass(2_150);
  expect(rig.streams[0]!.isClosed).toBe(false);
  await rig.pass(300);
  expect(rig.streams[0]!.isClosed).toBe(true);
});

test.each([80, 300])('a silent proposer is left also if each command gives up after %i ms', async (timeoutMs) => {
  const { rig } = await sent({ timeoutMs });
  for (let ms = 0; ms < 1_000; ms += timeoutMs) {
    await rig.pass(timeoutMs);
    rig.execute(undefined, { timeoutMs });
  }
  expect(rig.streams.slice(0, 2).map(({ proposer }) => proposer)).toEqual([1, 2]);
});

test('when many commands run out of time one after the other, all are not looked at for each', async () => {
  const rig = new Rig();
  let looks = 0;
  const last = {
    timeoutMs: 7_000,
    get isCancelled() {
      looks++;
      return false;
    },
  };
  const calls = Array.from({ length: 200 }, (_, at) => rig.execute(undefined, { timeoutMs: 1 + at }));
  rig.execute(undefined, last);
  await rig.pass(210);
  expect(calls.filter(({ end }) => end === undefined)).toEqual([]);
  expect(looks).toBeLessThan(25);
});

test('a stream moves to the leader', async () => {
  const rig = new Rig();
  rig.execute();
  await rig.welcome(2);
  await rig.welcome(2);
  expect(rig.streams).toMatchObject([{ sent: [] }, { proposer: 2, sent: [{ retry: false }] }]);
});

test('a command that was never sent has no effect, and one that was sent may have', async () => {
  const { rig, call } = await sent({ timeoutMs: 300 });
  await rig.break();
  const later = rig.execute(undefined, { timeoutMs: 30 });
  await rig.pass(30);
  expect(later.end).toMatchObject({ code: 'DEADLINE_EXCEEDED', outcome: 'none' });
  await rig.pass(300);
  expect(call.end).toMatchObject({ code: 'DEADLINE_EXCEEDED', outcome: 'unknown' });
});

test.each(['none', 'unknown'] as const)('a refusal counts only for its own attempt: after %s', async (first) => {
  const { rig, call } = await sent();
  await rig.refuse('RESOURCE_EXHAUSTED', first);
  expect(rig.stream.sent.map(({ retry }) => retry)).toEqual([false, first === 'unknown']);
  await rig.refuse('INVALID_ARGUMENT', 'none');
  expect(call.end).toMatchObject({ code: 'INVALID_ARGUMENT', outcome: first });
});

test.each([
  ['none', undefined, 2],
  ['unknown', { outcome: 'unknown' }, 1],
] as const)('a command leaves an expired session only if it had no effect there: %s', async (outcome, end, keys) => {
  const { rig, call } = await sent();
  await rig.refuse('FAILED_PRECONDITION', outcome);
  expect(call).toMatchObject(end === undefined ? {} : { end });
  expect(new Set(rig.streams.map(({ hello }) => hello.key[0])).size).toBe(keys);
});

test('a command that took effect inside a copied state ends', async () => {
  const { rig, call } = await sent();
  await rig.choose(1, 8);
  await rig.pass(100);
  expect([call.end, rig.wanted]).toEqual([undefined, 8]);
  rig.next = 20;
  await rig.pass(100);
  expect(call.end).toMatchObject({ code: 'ABORTED', outcome: 'unknown' });
});

test('the sender of a chosen command is told not to repeat it, and a store sends no more until it is applied', async () => {
  const { rig, call } = await sent();
  await rig.choose(1, 5);
  await rig.pass(7_000);
  expect(call.end).toMatchObject({
    outcome: 'unknown',
    message: expect.stringMatching(/^.{1,900}chosen in slot 5 .* do not send it again$/),
  });
  rig.execute();
  await rig.pass(200);
  expect(rig.stream.sent).toHaveLength(1);
  rig.next = 6;
  await rig.pass(200);
  expect(rig.stream.sent).toHaveLength(2);
});

test('a chosen command gets more time while a long one is applied', async () => {
  const { rig, call } = await sent({ timeoutMs: 7_000, longMs: 60_000 });
  rig.isLong = true;
  await rig.choose(1, 5);
  await rig.pass(59_000);
  expect(call.end).toBeUndefined();
  await rig.pass(1_100);
  expect(call.end).toMatchObject({ code: 'DEADLINE_EXCEEDED' });
});

test('no result comes from a log that is stopped (R11)', async () => {
  const { rig, call } = await sent();
  rig.stopped = { log: LOG, slot: 4, reason: 'digests differ' };
  const later = rig.execute();
  await rig.apply(5, 1);
  expect([call.end, later.end]).toMatchObject([
    { code: 'FAILED_PRECONDITION', outcome: 'unknown' },
    { code: 'FAILED_PRECONDITION', outcome: 'none' },
  ]);
});

test.each([
  ['reaches no proposer', (rig: Rig) => ((rig.unreachable = 'partitioned'), rig.pass(1_000))],
  ['is refused by all', (rig: Rig) => rig.break('PERMISSION_DENIED').then(() => rig.break('PERMISSION_DENIED'))],
  ['stops', (rig: Rig) => (rig.logs.stop(), rig.pass())],
])('a learner that %s is unavailable, so that its callers try another one', async (_, fault) => {
  const rig = new Rig();
  const call = rig.execute();
  await fault(rig);
  expect(call.end).toMatchObject({ code: 'UNAVAILABLE', outcome: 'none' });
});

test('a command is given up when its caller leaves', async () => {
  const deadline = { timeoutMs: 86_400_000, isCancelled: false };
  const { rig, call } = await sent(deadline);
  deadline.isCancelled = true;
  await rig.pass(100);
  expect(call.end).toMatchObject({ code: 'CANCELLED', outcome: 'unknown' });
});

test.each([
  ['the session', 1, LIMITS.sessionWindow],
  ['the stream', 2 ** 20, 8],
])('commands wait for room in the window of %s', async (_, bytes, fit) => {
  const rig = new Rig();
  const command = new Uint8Array(bytes);
  for (let count = 0; count < fit + 2; count++) rig.execute(command);
  await rig.welcome();
  const count = (): number => rig.stream.sent.flatMap(({ payloads }) => payloads).length;
  expect(count()).toBe(fit);
  await rig.apply(4, 1);
  expect(count()).toBe(fit + 1);
});

test('a quiet log has no stream, and keeps its session', async () => {
  const { rig } = await sent();
  await rig.apply(4, 1);
  await rig.pass(DEFAULT_TIMING.callMs);
  rig.logs.closeIdle();
  rig.execute();
  await rig.pass();
  expect(rig.streams).toMatchObject([{ isClosed: true }, { hello: { session: SESSION } }]);
});
