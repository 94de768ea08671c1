/**
 * Reads an acceptor's state back from its disk: disk identity, configurations, journals, votes and promises, rosters.
 */
import { messageOf, SynodError } from '../../shared/base/errors.ts';
import {
  hasChanged,
  isObsolete,
  isSpoiledReserve,
  journalsOn,
  lostConfigurationsError,
  markBegun,
  markChanged,
  openJournal,
  openDiskIdentity,
  partOf,
  readConfigurations,
  readRoster,
  readDiskIdentity,
  removeBlanks,
  removePart,
  withFileNames,
  writeConfigurations,
  writeRoster,
} from '../../shared/journal/index.ts';
import type { JournalOptions, OpenedJournal, DiskIdentity } from '../../shared/journal/index.ts';
import { JournalSpace, type SpaceLimits } from './space.ts';
import { replay } from './node.ts';
import type { DataDirectory, Opened } from './reconfiguration/epoch.ts';
import { Acceptor } from '../../shared/paxos/acceptor/acceptor.ts';
import type { AcceptorOptions } from '../../shared/paxos/acceptor/acceptor.ts';
import { provesTakingPart } from '../../shared/paxos/acceptor/inheritance.ts';
import { diskErrorCode } from '../../shared/base/disk.ts';
import type { Disk } from '../../shared/base/disk.ts';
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
  readonly space?: Partial<SpaceLimits>;
}

export interface RestorePorts {
  /** Generates the id of a new disk: 32 hex digits. */
  readonly newId: () => string;
  readonly onOpened: (opened: OpenedJournal) => void;
  /** The journal that was made ready for this configuration is damaged, and is made anew. */
  readonly onDamagedReserve?: (configuration: number) => void;
  /** A copy of the disk identity was damaged or missing, and there is no space to write both again. */
  readonly onUnrepaired?: () => void;
  /** The journal cannot be written, now or later (R4). */
  readonly onJournalFailed: (error: Error) => void;
}

/**
 * Reads the disk identity, and what the disk knows of configurations. Errors are those of `openDiskIdentity` and
 * `readConfigurations`; those of `open` are from `openJournal`, `replay` and `readRoster`.
 */
export async function openDataDirectory(
  disk: Disk,
  options: RestoreOptions,
  ports: RestorePorts,
): Promise<DataDirectory> {
  const { cluster, id } = options;
  const state = await readConfigurations(disk);
  const isChanged = state.history.length > 0;
  // After a kill the file may not be durable yet, and the disk identity is marked and journals are deleted because of
  // it.
  if (isChanged) await disk.syncDirectory();
  // R17: a disk that knows a later configuration does not ask what the settings say of the first.
  const { configuration } = (isChanged ? await readDiskIdentity(disk) : undefined) ?? options;
  const owner = { cluster, configuration, role: 'acceptor', id };
  let diskIdentity = await withRoom(disk, () => openDiskIdentity(disk, owner, ports.newId, ports.onUnrepaired));
  if (hasChanged(diskIdentity) && !isChanged) throw lostConfigurationsError();
  if (isChanged) diskIdentity = await withRoom(disk, () => markChanged(disk, diskIdentity));
  let saved = state;
  return {
    disk: diskIdentity.disk,
    state,
    async open(number, mayBeNew) {
      const create = mayBeNew && (number > 1 || !diskIdentity.begun);
      const identity = { cluster, acceptor: id, disk: diskIdentity.disk };
      const open = (): Promise<Opened> =>
        openEpoch(disk, { ...options, number, identity, create }, ports, async ({ prepared }) => {
          if (number === 1) diskIdentity = await markBegun(disk, diskIdentity);
          // A later configuration is chosen next, and clients then wait for every sync.
          else await prepared;
        });
      return open().catch(async (error: unknown) => {
        if (number === 1 || !(error instanceof SynodError) || error.code !== 'DATA_LOSS') throw error;
        if (!create || !(await isSpoiledReserve(disk, saved, number)))
          throw new SynodError(error.code, withFileNames(error.message, number), error.outcome, error.cause);
        // It is left over from a change that did not happen.
        ports.onDamagedReserve?.(number);
        await removePart(disk, number);
        return open();
      });
    },
    async sweep(known) {
      for (const number of await journalsOn(disk)) if (isObsolete(known, number)) await removePart(disk, number);
    },
    async save(next) {
      await writeConfigurations(disk, next);
      saved = next;
      if (next.history.length > 0) diskIdentity = await markChanged(disk, diskIdentity);
    },
    saveRoster: (number, roster) => writeRoster(partOf(disk, number), roster),
  };
}

/**
 * A start may have to finish an interrupted write of the disk identity. On a full disk, this deletes the blank segments
 * and tries again.
 */
async function withRoom(disk: Disk, write: () => Promise<DiskIdentity>): Promise<DiskIdentity> {
  for (let isLast = false; ; isLast = true) {
    try {
      return await write();
    } catch (error) {
      if (diskErrorCode(error) !== 'ENOSPC' && diskErrorCode(error) !== 'EDQUOT') throw error;
      if (isLast)
        throw new SynodError(
          'RESOURCE_EXHAUSTED',
          `the disk is full, and this start must write identity.json (${messageOf(error)}). Free some space outside the data directory, and start the acceptor again`,
          'none',
          error,
        );
    }
    await removeBlanks(disk);
  }
}

/** `onBegun`: called when the journal exists. */
async function openEpoch(
  disk: Disk,
  options: RestoreOptions & Pick<JournalOptions, 'identity' | 'create'> & { readonly number: number },
  ports: RestorePorts,
  onBegun: (opened: OpenedJournal) => Promise<void>,
): Promise<Opened> {
  let machine: Acceptor | undefined;
  const opened = await openJournal(partOf(disk, options.number), {
    ...options,
    // The journal asks for the state when it begins a segment.
    head: () => (machine === undefined ? [] : Array.from(machine.state.head(), encodeRecord)),
    onFatal: ports.onJournalFailed,
  });
  const { journal, heads } = opened;
  try {
    ports.onOpened(opened);
    await onBegun(opened);
    const space = new JournalSpace(journal, { journalBytes: options.bytesMax, ...options.space });
    machine = new Acceptor(journal.newest + 1, { ...options.machine, space });
    let tookPart = false;
    await replay(machine, journal, heads, (bytes) => {
      const record = decodeRecord(bytes);
      tookPart ||= provesTakingPart(record);
      return record;
    });
    return { journal, machine, space, roster: await readRoster(disk, options.number, tookPart) };
  } catch (error) {
    await journal.close();
    throw error;
  }
}
