/** A learner's data directory, locked by this process, and the replica in it. Saves wait while the disk is full. */
import { createHash } from 'node:crypto';
import { statSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { Shortage } from '#shared/base/shortage.ts';
import { heapLimit } from '#shared/process/heap.ts';
import type { RolePorts } from '#shared/host/host.ts';
import { newId, realClock } from '#shared/process/clock.ts';
import { openDirectoryDisk } from '#shared/process/disk.ts';
import { spaceText } from '#shared/process/disk-error.ts';
import { DISPUTED } from '#shared/process/disputed.ts';
import type { Disputed } from '#shared/process/disputed.ts';
import { PersistentList } from '#shared/process/persistent-list.ts';
import { requireComplete } from '#shared/process/files.ts';
import { lockDirectory } from '#shared/process/directory-lock.ts';
import { watchFile } from '#shared/process/watched.ts';
import type { DirectoryLock } from '#shared/process/directory-lock.ts';
import { openReplica } from '#shared/replica/lmdb/open.ts';
import type { MachineOf } from '#shared/machine/state-machine.ts';
import type { RowDisk } from '#shared/replica/disk.ts';
import { Replica } from '#shared/replica/replica.ts';
import type { LearnerConfig } from '../config.ts';
import { SavedVersions } from './versions.ts';

export interface DataPorts extends Pick<RolePorts, 'log' | 'onFatal'> {
  /** For tests: a replica to use instead of the one in the data directory. */
  readonly replica?: Replica;
  /** An in-memory disk for the replica. If it is given, no data directory is used. */
  readonly rows?: RowDisk;
}

/** Why saves are blocked, or undefined while the disk has space. */
interface Full {
  why: string | undefined;
}

export class Data {
  readonly replica: Replica;
  readonly versions: SavedVersions;
  readonly disputed: PersistentList<Disputed>;
  readonly #lock: DirectoryLock;
  readonly #file: string | undefined;
  readonly #full: Full;
  readonly #shortage: Shortage;

  private constructor(
    replica: Replica,
    lock: DirectoryLock,
    file: string | undefined,
    full: Full,
    {
      directory,
      log,
      versions,
    }: { readonly directory?: string; readonly log: DataPorts['log']; readonly versions: SavedVersions },
  ) {
    this.replica = replica;
    this.versions = versions;
    this.disputed = new PersistentList(directory, DISPUTED, log);
    this.#lock = lock;
    this.#file = file;
    this.#full = full;
    this.#shortage = new Shortage('disk space for large logs and stores', log, realClock);
  }

  /**
   * Creates or opens the data directory, locks it, and opens the replica, unless `ports` supplies one. Rejects if any
   * of these steps fails.
   */
  static async open({ cluster, id, data }: LearnerConfig, machineOf: MachineOf, ports: DataPorts): Promise<Data> {
    const { log, onFatal, replica: given, rows } = ports;
    const identity = { cluster, learner: String(id), disk: newId() };
    if (rows !== undefined) {
      const replica = await Replica.open(rows, { identity, machineOf, newHash: () => createHash('sha256') });
      const noLock = { release: () => Promise.resolve() };
      return new Data(
        replica,
        noLock,
        undefined,
        { why: undefined },
        { log, versions: new SavedVersions(undefined, log) },
      );
    }
    requireComplete(data);
    await openDirectoryDisk(data);
    const onGone = (reason: string): void => {
      onFatal(reason, undefined);
    };
    const lock = await lockDirectory(data, onGone);
    const full: Full = { why: undefined };
    const onFull = (why: string | undefined): void => {
      full.why = why;
      if (why === undefined) log.info({}, 'the disk has space again: what waited is saved');
      else log.error({}, `${why}; nothing is saved until there is more`);
    };
    const file = given === undefined ? join(data, 'data.mdb') : undefined;
    let unwatch = (): void => undefined;
    const watch = (): void => {
      unwatch();
      if (file !== undefined) unwatch = watchFile(file, onGone);
    };
    try {
      // Check the versions first: opening the replica writes to it, which a build that is too old must not do.
      const versions = new SavedVersions(data, log);
      versions.requireKnownCommands();
      const onUnnamed = (number: number): void => {
        const what = `log number ${number} of the learner's replica is damaged, and even its name cannot be read`;
        log.error({ number }, `${what}: it is learned again from the beginning, unless an earlier start has done so`);
      };
      const replica =
        given ??
        (await openReplica({
          directory: data,
          identity,
          machineOf,
          onFull,
          onUnnamed,
          onReplaced: watch,
          commandBytesMax: Math.max(heapLimit(), COMMAND_BYTES_MIN),
        }));
      watch();
      return new Data(replica, { release: () => lock.release().finally(() => unwatch()) }, file, full, {
        directory: data,
        log,
        versions,
      });
    } catch (error) {
      await lock.release();
      throw error;
    }
  }

  /**
   * Logs a warning when the disk becomes nearly full. It may never become completely full, because large logs are
   * paused from then on. Call this periodically.
   */
  checkSpace(): void {
    if (!this.replica.isNearlyFull || this.#file === undefined) return this.#shortage.end();
    this.#shortage.begin({
      cause: `the disk is nearly full: ${spaceText(dirname(this.#file))}`,
      neededBytes: this.replica.space.reserve,
      advice: 'give it more space, or drop values (synodctl log trim, keep or end)',
    });
  }

  /** A message that explains why saves are blocked, or undefined while the disk has space. */
  get full(): string | undefined {
    return this.#full.why;
  }

  /** The explanation for a client whose chosen slots were not applied in time. */
  get lateBecause(): string {
    return this.full ?? 'they are being applied';
  }

  /**
   * The size of the replica's file in bytes. It is 0 if `stat` fails, so that the rest of a status can still be
   * reported.
   */
  get bytes(): number {
    try {
      return this.#file === undefined ? 0 : statSync(this.#file).size;
    } catch {
      return 0;
    }
  }

  async close(): Promise<void> {
    // On a full disk, skip closing the replica, whose final save would block. The next start learns the unsaved values
    // again.
    if (this.full === undefined) await this.replica.close();
    await this.versions.close();
    await this.disputed.close();
    await this.#lock.release();
  }
}

/** The lower bound on a state machine command's memory limit. It equals the heap of the smallest deployment. */
const COMMAND_BYTES_MIN = 320 * 1024 * 1024;
