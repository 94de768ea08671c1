/** Reads an acceptor's state back from its disk: stamp, journal, votes and promises, roster. */
import { markBegun, openJournal, openStamp, readRoster } from '../../shared/journal/index.ts';
import type { OpenedJournal } from '../../shared/journal/index.ts';
import { replay } from '../../shared/node/acceptor/node.ts';
import { Acceptor } from '../../shared/paxos/acceptor/acceptor.ts';
import type { AcceptorOptions } from '../../shared/paxos/acceptor/acceptor.ts';
import type { RosterState } from '../../shared/paxos/membership/introduction.ts';
import type { Disk } from '../../shared/ports/disk.ts';
import type { Journal } from '../../shared/ports/journal.ts';
import { decodeRecord, encodeRecord } from '../../shared/wire/codec/record.ts';

export interface RestoreOptions {
  readonly cluster: string;
  readonly configuration: string;
  /** The acceptor's number. */
  readonly id: number;
  readonly segmentBytes: number;
  /** Limit of the journal, and the part of it that only trimming may use. */
  readonly bytesMax: number;
  readonly reserveBytes: number;
  readonly machine: Partial<AcceptorOptions>;
}

export interface RestorePorts {
  /** Generates the id of a new disk: 32 hex digits. */
  readonly newId: () => string;
  readonly onOpened: (opened: OpenedJournal) => void;
  /** The journal cannot be written, now or later (R4). */
  readonly onJournalFailed: (error: Error) => void;
}

/** What an acceptor's disk contained. */
export interface Restored {
  /** The id of the disk. */
  readonly disk: string;
  readonly journal: Journal;
  readonly machine: Acceptor;
  readonly roster: RosterState;
}

/** Reads the disk. Errors are those of `openStamp`, `openJournal`, `replay` and `readRoster`. */
export async function restore(disk: Disk, options: RestoreOptions, ports: RestorePorts): Promise<Restored> {
  const { cluster, configuration, id, segmentBytes, bytesMax, reserveBytes } = options;
  const stamp = await openStamp(disk, { cluster, configuration, role: 'acceptor', id }, ports.newId);
  let machine: Acceptor | undefined;
  const opened = await openJournal(disk, {
    identity: { cluster, acceptor: id, disk: stamp.disk },
    create: !stamp.begun,
    segmentBytes,
    bytesMax,
    reserveBytes,
    // The journal asks for the state when it begins a segment.
    head: () => (machine === undefined ? [] : Array.from(machine.head(), encodeRecord)),
    onFatal: ports.onJournalFailed,
  });
  const { journal, heads } = opened;
  try {
    ports.onOpened(opened);
    await markBegun(disk, stamp);
    machine = new Acceptor(journal.newest + 1, { journalBytes: bytesMax, ...options.machine });
    await replay(machine, journal, heads, decodeRecord);
    return { disk: stamp.disk, journal, machine, roster: await readRoster(disk) };
  } catch (error) {
    await journal.close();
    throw error;
  }
}
