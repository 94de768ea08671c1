/**
 * Goal: little lies between the choice of a configuration and the next write (R17). Method: the syncs, reads and messages of each part are
 * counted, on disks and clocks in memory.
 */
import { describe, expect, test } from '@jest/globals';
import { MemoryDisk } from '../../../services/local/embedded/memory-disk.ts';
import { Batch } from '#shared/base/batch.ts';
import { ClosedLoads, readLoads } from '../../../services/acceptor/loads.ts';
import type { Load } from '../../../services/acceptor/loads.ts';
import { Journals } from '../../../services/acceptor/reconfiguration/journals.ts';
import type { JournalsPorts } from '../../../services/acceptor/reconfiguration/journals.ts';
import type { DataDirectory } from '../../../services/acceptor/reconfiguration/epoch.ts';
import { HeldReports } from '../../../services/learner/trim/held.ts';
import { VoteIndex } from '#shared/paxos/acceptor/vote-index.ts';
import { BALLOT_ZERO, CLASSIC } from '#shared/paxos/ballot.ts';
import { NO_CHANGE } from '#shared/membership/successor.ts';
import type { ConfigurationState } from '#shared/membership/successor.ts';
import { encodeRecord, logOfVote } from '#shared/wire/codec/record.ts';
import { open, settled } from '../journal/support.ts';

const ballot = { ...BALLOT_ZERO, round: 1, proposer: 1, incarnation: '1'.repeat(16), kind: CLASSIC } as const;
const vote = (log: string, first: number, value: string): Buffer =>
  encodeRecord({ kind: 'vote', log, ballot, first, batch: Batch.of([Buffer.from(value)]), watermark: 0 });

describe('old votes', () => {
  const LOGS = 100;
  const entries = Array.from({ length: 5 * LOGS }, (_, at) => vote(`l${at % LOGS}`, Math.floor(at / LOGS), `v${at}`));
  const loadOf = (id: number, last: number): Load => {
    return { id, log: `l${id}`, from: 0, to: 5, pieces: [{ first: id, last }] };
  };
  async function read(loads: readonly Load[]): Promise<{ visited: number; values: string[][] }> {
    let visited = 0;
    const journal = {
      fetchedWith: (position: number) => position,
      read(from: number, to: number, visit: (position: number, entry: Uint8Array) => boolean): Promise<void> {
        for (let at = from; at <= to; at++, visited++) visit(at, entries[at]!);
        return Promise.resolve();
      },
    };
    const found = await readLoads(journal, loads);
    const values = [...found.values()].map((votes) =>
      votes.map(({ batch }) => Buffer.from(batch.values()[0]!).toString()),
    );
    return { visited, values };
  }

  test('of logs that were written at the same time are found in one pass over the journal', async () => {
    const { visited, values } = await read(Array.from({ length: LOGS }, (_, id) => loadOf(id, 4 * LOGS + id)));
    expect(visited).toBe(entries.length);
    expect(values[7]).toEqual(['v7', 'v107', 'v207', 'v307', 'v407']);
  });

  test('outside the pieces of a load do not count, although another load reads them', async () => {
    expect((await read([loadOf(1, 101), loadOf(2, 402)])).values[0]).toEqual(['v1', 'v101']);
  });

  test('that lie apart in one record cost one read of that record, and other records are not read (R14)', async () => {
    const disk = new MemoryDisk();
    const { journal } = await open(disk, { segmentBytes: 2 ** 20, bytesMax: 2 ** 23, reserveBytes: 2 ** 20 });
    for (let slot = 0; slot < 3; slot++) {
      for (let id = 0; id < 1_000; id++) journal.append(vote(`l${id}`, slot, 'v'.repeat(50)));
      await settled();
    }
    let reads = 0;
    disk.gate = ({ kind }) => void (reads += Number(kind === 'read'));
    const loads = Array.from({ length: 20 }, (_, at) => 50 * at).map((id) => ({
      ...loadOf(id, id),
      pieces: [id, 2_000 + id].map((first) => ({ first, last: first })),
    }));
    const found = await readLoads(journal, loads);
    expect([...found.values()].map((votes) => votes.map(({ first }) => first))).toEqual(loads.map(() => [0, 2]));
    expect(reads).toBe(2);
  });

  describe('in a closed journal', () => {
    /** 1,000 logs are written in turn, so each vote is a piece. */
    function closed(value: string) {
      const journal = {
        first: 0,
        newest: 9_999,
        visited: 0,
        fetchedWith: (position: number) => position,
        read(from: number, to: number, visit: (position: number, entry: Uint8Array) => boolean): Promise<void> {
          for (let at = from; at <= to; at++, journal.visited++)
            if (!visit(at, vote(`l${at % 1_000}`, Math.floor(at / 1_000), value))) break;
          return Promise.resolve();
        },
      };
      const loads = new ClosedLoads(journal, Infinity);
      const slots = async (id: number, to: number): Promise<number[] | undefined> => {
        const pieces = Array.from({ length: to }, (_, from) => 1_000 * from + id).map((first) => ({
          first,
          last: first,
        }));
        const found = await loads.read([{ id, log: `l${id}`, from: 0, to, pieces }]);
        return found.get(id)?.map(({ first }) => first);
      };
      return { journal, slots };
    }
    const TEN = [0, 1, 2, 3, 4, 5, 6, 7, 8, 9];

    test('are read once, however many heirs ask for the logs one by one', async () => {
      const { journal, slots } = closed('v');
      for (const id of [3, 4, 3, 999]) expect(await slots(id, 10)).toEqual(TEN);
      expect(journal.visited).toBe(10_000);
    });

    test('are found also if it has inherited them since its end was read', async () => {
      const { journal, slots } = closed('v');
      await slots(3, 10);
      journal.newest = 10_999;
      expect(await slots(3, 11)).toEqual([...TEN, 10]);
    });

    test('are not kept if they are large', async () => {
      const { journal, slots } = closed('v'.repeat(2_000));
      await slots(3, 10);
      journal.visited = 0;
      expect(await slots(4, 10)).toEqual(TEN);
      expect(journal.visited).toBe(10);
    });
  });

  test('name their log, whatever its length and theirs', () => {
    for (const log of ['a', 'b'.repeat(127), 'c'.repeat(128)])
      for (const value of ['', 'x'.repeat(20_000)]) expect(logOfVote(vote(log, 3, value))).toBe(log);
    expect(logOfVote(encodeRecord({ kind: 'floor', log: 'a', floor: 1 }))).toBeUndefined();
  });

  test('are handed over from many small pieces at once, and from no more large ones than other loads take', () => {
    const endOf = (bytes: number, isShared: boolean): number => {
      const index = new VoteIndex();
      for (let slot = 0; slot < 20; slot++) index.add(10_000 * slot, slot, slot + 1, bytes, 0);
      return index.loadEnd(0, 20, isShared);
    };
    expect([endOf(64, false), endOf(64, true), endOf(300_000, true)]).toEqual([6, 20, 6]);
  });
});

describe('a member stores a configuration and its journal', () => {
  async function saves(isReserved: boolean): Promise<ConfigurationState['journals'][]> {
    const saved: ConfigurationState['journals'][] = [];
    const folder = {
      state: NO_CHANGE,
      open: () => Promise.resolve({}),
      save: ({ journals }: ConfigurationState) => Promise.resolve(void saved.push(journals)),
    };
    const journals = new Journals(folder as unknown as DataDirectory, {} as JournalsPorts);
    if (isReserved) await journals.reserve(2);
    await journals.save(journals.withReserved(NO_CHANGE, 2));
    await journals.begin(2, () => false);
    return saved;
  }
  const listed = [{ number: 2, isComplete: false }];

  test('in one write, if it made the journal before the choice', async () => {
    expect(await saves(true)).toEqual([listed]);
  });

  test('one after the other otherwise: the disk never names a journal that it lacks', async () => {
    expect(await saves(false)).toEqual([[], listed]);
  });
});

test('a learner tells a new stream of very many logs a part at a time, each with what it holds by then', () => {
  const logs = Array.from({ length: 5_000 }, (_, at) => ({ log: `l${at}`, held: 1 }));
  const told: { log: string; held: number }[] = [];
  const reports = new HeldReports({
    replica: { logs: () => logs },
    agreement: { agreed: () => 0 },
    acceptors: { all: [], send: (_: number, report: (typeof told)[number]) => told.push(report) },
    followed: { stoppedNames: () => [], find: () => undefined },
  } as never);
  reports.reportAll(0);
  expect(told).toHaveLength(2_000);
  logs.at(-1)!.held = 7;
  for (let tick = 0; tick < 3; tick++) reports.tick();
  expect(told.map(({ log, held }) => ({ log, held }))).toEqual(logs);
});
