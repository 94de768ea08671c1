/**
 * Inspects a stopped cluster's disks for store commands that the acceptors have chosen but that no learner has saved.
 */
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { dumpJournal } from '#shared/journal/index.ts';
import { decodeEntry } from '#shared/machine/entry.ts';
import { isStoreLog } from '#shared/machine/stores.ts';
import { formatBallot } from '#shared/paxos/ballot.ts';
import { readDirectoryDisk } from '#shared/process/disk.ts';
import { readReplica } from '#shared/replica/lmdb/open.ts';
import { UNSCANNED } from '#shared/replica/lmdb/scannable.ts';
import { decodeRecord } from '#shared/wire/codec/record.ts';
import { Command } from '#shared/wire/gen-store/synod/store/upgrade/v1/command.ts';

export interface Unapplied {
  /** The distinct versions of those commands, in ascending order. */
  readonly versions: readonly number[];
  /**
   * The number of votes without a majority. If there is one, what a restart recovers depends on which acceptors respond
   * first.
   */
  readonly undecided: number;
  /** For each learner, the first slot of each log that its disk lacks. */
  readonly positions: readonly ReadonlyMap<string, number>[];
}

interface Vote {
  readonly value: Uint8Array;
  readonly voters: Set<string>;
}

export async function unappliedIn(data: string): Promise<Unapplied> {
  const directoriesOf = (role: string): string[] =>
    readdirSync(data).flatMap((name) => (name.startsWith(`${role}-`) ? join(data, name) : []));
  const positions = await Promise.all(directoriesOf('learner').map(positionsIn));
  const acceptors = directoriesOf('acceptor');
  const votes = new Map<string, Vote>();
  for (const acceptor of acceptors)
    await dumpJournal(readDirectoryDisk(acceptor), (item) => {
      const record = item.kind === 'entry' ? decodeRecord(item.bytes) : undefined;
      if (record?.kind !== 'vote' || !isStoreLog(record.log)) return;
      for (const [at, value] of record.batch.values().entries()) {
        const slot = record.first + at;
        if (positions.some((next) => slot < (next.get(record.log) ?? 0))) continue;
        const key = `${record.log} ${slot} ${formatBallot(record.ballot)}`;
        const vote = votes.get(key) ?? { value: Uint8Array.from(value), voters: new Set() };
        votes.set(key, vote);
        vote.voters.add(acceptor);
      }
    });
  const chosen = [...votes.values()].filter(({ voters }) => voters.size > acceptors.length / 2);
  const versions = chosen.flatMap(({ value }) => {
    const entry = decodeEntry(value);
    return entry.kind === 'command' ? Command.decode(entry.payload).version : [];
  });
  return { versions: [...new Set(versions)].sort((a, b) => a - b), undecided: votes.size - chosen.length, positions };
}

async function positionsIn(directory: string): Promise<Map<string, number>> {
  const replica = await readReplica(directory, [UNSCANNED]);
  try {
    return new Map(Array.from(replica.logs(), ({ log, next }) => [log, next]));
  } finally {
    await replica.close();
  }
}
