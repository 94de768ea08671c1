/**
 * Goal: an acceptor that runs out of something warns once, with the cause, notices by itself when that is over, and says so once.
 * Method: its core over a journal on a disk in memory, on a clock that the test moves.
 */
import { expect, test } from '@jest/globals';
import { Core, TICK_MS } from '../../../services/acceptor/core.ts';
import { JournalSpace, type SpaceLimits } from '../../../services/acceptor/space.ts';
import { diskError, MemoryDisk } from '../../../services/local/embedded/memory-disk.ts';
import { EMPTY_ROSTER_STATE } from '#shared/membership/introduction.ts';
import { Acceptor } from '#shared/paxos/acceptor/acceptor.ts';
import type { LearnerToAcceptor } from '#shared/paxos/messages.ts';
import { acceptorLimits, schedulerOn } from '../../support/acceptor.ts';
import { ManualClock } from '../../support/manual-clock.ts';
import { silentLog } from '../../support/silent-log.ts';
import { open, settled } from '../journal/support.ts';
import { accept, classic, owner } from '../../support/paxos.ts';

const KIB = 1024;
const nothing = (): void => undefined;

async function started(limits: Partial<SpaceLimits> = {}, queueBytes = Infinity) {
  const [disk, clock] = [new MemoryDisk(), new ManualClock()];
  const { journal } = await open(disk, { segmentBytes: 64 * KIB, bytesMax: 512 * KIB, reserveBytes: 128 * KIB });
  const space = new JournalSpace(journal, limits);
  const said: string[] = [];
  const answers: string[] = [];
  const say = (fields: object, text = ''): void => {
    if (text.includes('out of')) said.push(`${text} ${JSON.stringify(fields)}`);
  };
  const machine = new Acceptor(journal.newest + 1, { space });
  const core = new Core(
    {
      id: 1,
      acceptors: [1],
      voters: undefined,
      members: { isAwaited: () => true, holderRule: () => ({ count: 1, zones: [] }) },
      disk: 'd1',
      limits: { ...acceptorLimits(), queueBytes },
      journal,
      machine,
      space,
      roster: EMPTY_ROSTER_STATE,
    },
    {
      clock,
      scheduler: schedulerOn(clock),
      random: { next: () => 0.5 },
      log: { ...silentLog, warn: say, info: say },
      proposers: {
        reply: (_, message) => void answers.push(message.kind === 'rejected' ? message.reason : message.kind),
      },
      learners: { reply: nothing, publish: nothing },
      soon: queueMicrotask,
      ask: () => Promise.reject(new Error('it is alone')),
      saveRoster: () => Promise.resolve(),
      note: nothing,
      recorded: nothing,
      busy: nothing,
      onVoting: nothing,
      onRefused: ({ kind }) => said.push(kind),
      onFatal: (reason) => said.push(reason),
    },
  );
  core.start();
  await settled();
  const slots = new Map<string, number>();
  /** The answer to the next value of a log, if it has come. */
  const write = async (log = 'a'): Promise<string | undefined> => {
    const message = { ...accept(classic(1), slots.get(log) ?? 0, 'x'.repeat(4 * KIB)), log };
    core.post({ kind: 'proposer', from: 'p', owner: owner(1), message });
    await settled();
    const answer = answers.pop();
    if (answer === 'accepted' || answer === undefined) slots.set(log, message.first + 1);
    return answer;
  };
  const pass = async (seconds: number): Promise<void> => {
    for (let ms = TICK_MS; ms <= 1_000 * seconds; ms += TICK_MS) {
      clock.advance(TICK_MS);
      await settled();
    }
  };
  const tell = (message: LearnerToAcceptor): void => core.post({ kind: 'learner', from: 'l', disk: 'l1', message });
  const hold = (): void => tell({ kind: 'held', log: 'a', held: slots.get('a') ?? 0, agreed: slots.get('a') ?? 0 });
  return { disk, said, write, pass, tell, hold };
}

type Rig = Awaited<ReturnType<typeof started>>;

/** Writes until it is refused, and goes on trying for a while. */
async function runOut({ write, pass }: Rig, reason: string, log?: string): Promise<void> {
  while ((await write(log)) === 'accepted');
  for (let second = 0; second < 10; second++) {
    expect(await write(log)).toBe(reason);
    await pass(1);
  }
}

async function expectTwoLines({ said, write, pass }: Rig, cause: RegExp, log?: string): Promise<void> {
  expect(said).toEqual([expect.stringMatching(cause)]);
  await pass(10);
  expect(said.slice(1)).toEqual([expect.stringMatching(/^no longer out of/)]);
  expect(await write(log)).toBe('accepted');
}

test.each(['ENOSPC', 'EMFILE'])('a disk that gives no further segment: %s', async (code) => {
  const rig = await started();
  rig.disk.gate = ({ kind }) => (kind === 'open' ? Promise.reject(diskError(code, 'open')) : undefined);
  await runOut(rig, 'space');
  rig.disk.gate = () => undefined;
  await expectTwoLines(rig, new RegExp(`^out of journal space .*${code}`));
});

test('a journal at its limit', async () => {
  const rig = await started();
  await runOut(rig, 'space');
  rig.hold();
  await expectTwoLines(rig, /^out of journal space .*journal\.bytes\.max/);
});

test('a log at its quota', async () => {
  const rig = await started({ journalBytes: 256 * KIB });
  await runOut(rig, 'space');
  rig.hold();
  await expectTwoLines(rig, /^out of journal quota .*"log":"a"/);
});

test('the limit of logs', async () => {
  const rig = await started({ logsMax: 1 });
  await rig.write('a');
  await runOut(rig, 'logs', 'b');
  rig.tell({ kind: 'ended', log: 'a' });
  await expectTwoLines(rig, /^out of room for more logs .*logs\.max/, 'b');
});

test('a disk that is slower than the proposers', async () => {
  const rig = await started({}, 6 * KIB);
  let goOn = nothing;
  const stalled = new Promise<void>((resolve) => (goOn = resolve));
  rig.disk.gate = ({ kind }) => (kind === 'sync' ? stalled : undefined);
  while ((await rig.write()) === undefined);
  await runOut(rig, 'busy');
  goOn();
  await expectTwoLines(rig, /^out of memory for the journal queue/);
});
