/** Goal: an acceptor notices by itself that its disk has space again. Method: its core over a journal on a disk in memory; nobody calls it. */
import { expect, test } from '@jest/globals';
import { Core, TICK_MS } from '../../../services/acceptor/core.ts';
import { Acceptor } from '../../../shared/paxos/acceptor/acceptor.ts';
import { EMPTY_ROSTER_STATE } from '../../../shared/membership/introduction.ts';
import { ManualClock } from '../../support/manual-clock.ts';
import { MemoryDisk } from '../../../services/local/embedded/memory-disk.ts';
import { silentLog } from '../../support/silent-log.ts';
import { appendSynced, open, settled } from '../journal/support.ts';

const nothing = (): void => undefined;

test.each([1, 100])(
  'an acceptor whose disk was full for %i s has room within a second, without any write',
  async (seconds) => {
    const disk = new MemoryDisk();
    const { journal } = await open(disk);
    await settled();
    disk.capacity = 0;
    while (journal.hasRoom) {
      await appendSynced(journal, 1, 1_000);
      await settled();
    }
    const fatal: unknown[] = [];
    const machine = new Acceptor(journal.newest + 1, {});
    const core = new Core(
      {
        id: 1,
        acceptors: [1],
        disk: 'd1',
        queueBytesMax: Infinity,
        journal,
        machine,
        roster: EMPTY_ROSTER_STATE,
      },
      {
        clock: new ManualClock(),
        random: { next: () => 0.5 },
        log: silentLog,
        proposers: { reply: nothing, has: () => false },
        learners: { reply: nothing, publish: nothing, flush: nothing },
        soon: queueMicrotask,
        ask: () => Promise.reject(new Error('it is alone')),
        saveRoster: () => Promise.resolve(),
        note: nothing,
        recorded: nothing,
        busy: nothing,
        onSpeak: nothing,
        onRefused: (reason) => fatal.push(reason),
        onFatal: (_, error) => fatal.push(error),
      },
    );
    core.start();
    const second = async (): Promise<void> => {
      for (let ms = 0; ms < 1_000; ms += TICK_MS) core.tick();
      await settled();
    };
    for (let i = 0; i < seconds; i++) await second();
    disk.capacity = Infinity;
    await settled();
    expect(journal.hasRoom).toBe(false);
    await second();
    expect([journal.hasRoom, fatal]).toEqual([true, []]);
  },
);
