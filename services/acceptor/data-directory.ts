/**
 * Reads an acceptor's state back from its disk: disk identity, configurations, journals, votes and promises, rosters.
 */
import { messageOf, SynodError } from '#shared/base/errors.ts';
import {
  hasChanged,
  isObsolete,
  isDamagedUnusedJournal,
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
} from '#shared/journal/index.ts';
import type { JournalOptions, OpenedJournal, DiskIdentity } from '#shared/journal/index.ts';
import { JournalSpace, type SpaceLimits } from './space.ts';
import { replay } from './node.ts';
import type { DataDirectory, Opened } from './reconfiguration/epoch.ts';
import { Acceptor } from '#shared/paxos/acceptor/acceptor.ts';
import type { AcceptorOptions } from '#shared/paxos/acceptor/acceptor.ts';
import { provesTakingPart } from '#shared/paxos/acceptor/inheritance.ts';
import { diskErrorCode } from '#shared/base/disk.ts';
import type { Disk } from '#shared/base/disk.ts';
import { decodeRecord, encodeRecord } from '#shared/wire/codec/record.ts';

export interface RestoreOptions {
  readonly cluster: string;
  readonly configuration: string;
  /** The acceptor's id. */
  readonly id: number;
  readonly segmentBytes: number;
  /**
   * `bytesMax` limits the journal's size. `reserveBytes` is extra space above it, so that trimming and writes in
   * progress can finish.
   */
  readonly bytesMax: number;
  readonly reserveBytes: number;
  readonly machine: Partial<AcceptorOptions>;
  readonly space?: Partial<SpaceLimits>;
}

export interface RestorePorts {
  /** Generates the id of a new disk: 32 hex digits. */
  readonly newId: () => string;
  readonly onOpened: (opened: OpenedJournal) => void;
  /** Called when the unused journal that was prepared for this configuration is damaged, and is being recreated. */
  readonly onDamagedReserve?: (configuration: number) => void;
  /** Called when one copy of the disk identity is damaged or missing, and the disk has no space to repair it. */
  readonly onUnrepaired?: () => void;
  /** Called when a write or sync of the journal has failed. Such a failure is never retried (R4). */
  readonly onJournalFailed: (error: Error) => void;
}

/**
 * Reads the disk identity and the stored configurations. Throws the errors of `openDiskIdentity` and
 * `readConfigurations`. The returned `open` throws those of `openJournal`, `replay` and `readRoster`.
 */
export async function openDataDirectory(
  disk: Disk,
  options: RestoreOptions,
  ports: RestorePorts,
): Promise<DataDirectory> {
  const { cluster, id } = options;
  const state = await readConfigurations(disk);
  const isChanged = state.history.length > 0;
  // If the last process was killed, the `configurations` file may be visible but not yet durable. Sync it before
  // relying on it to mark the disk identity and delete journals.
  if (isChanged) await disk.syncDirectory();
  // R17: after a reconfiguration, the settings may no longer describe the first configuration. So take its id from the
  // disk instead of checking the disk against the settings.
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
          // This journal is for a configuration that is about to be chosen. Finish preallocating now, because after the
          // switch clients would have to wait for those syncs.
          else await prepared;
        });
      return open().catch(async (error: unknown) => {
        if (number === 1 || !(error instanceof SynodError) || error.code !== 'DATA_LOSS') throw error;
        if (!create || !(await isDamagedUnusedJournal(disk, saved, number)))
          throw new SynodError(error.code, withFileNames(error.message, number), error.outcome, error.cause);
        // The damaged journal was prepared for a change that never happened, so it holds no votes and can be recreated.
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
 * Runs a write of the disk identity, which a start may have to finish after a crash. If the disk is full, deletes the
 * preallocated blank segments and tries once more.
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

/**
 * Opens the journal of one configuration and replays it into a new state machine. `onBegun` is called once the journal
 * exists on disk, before the replay.
 */
async function openEpoch(
  disk: Disk,
  options: RestoreOptions & Pick<JournalOptions, 'identity' | 'create'> & { readonly number: number },
  ports: RestorePorts,
  onBegun: (opened: OpenedJournal) => Promise<void>,
): Promise<Opened> {
  let machine: Acceptor | undefined;
  const opened = await openJournal(partOf(disk, options.number), {
    ...options,
    // The journal calls this for a snapshot of the state, which it writes at the head of each new segment.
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
