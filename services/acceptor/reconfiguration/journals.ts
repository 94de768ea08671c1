/**
 * Maintains the stored configuration state, and creates and deletes the journal of each configuration (R17). Changes to
 * the data directory run one at a time.
 */
import { messageOf, SynodError } from '#shared/base/errors.ts';
import type { ConfigurationState } from '#shared/membership/successor.ts';
import type { Clock } from '#shared/base/clock.ts';
import { isShortage } from '#shared/base/disk.ts';
import { Shortage } from '#shared/base/shortage.ts';
import type { Log } from '#shared/base/log.ts';
import type { DataDirectory, Opened } from './epoch.ts';
import { sleep } from '#shared/base/retry.ts';

export interface JournalsPorts {
  readonly clock: Clock;
  readonly log: Log;
  /** The process must end at once (R4). */
  readonly onFatal: (reason: string, error: unknown) => void;
}

/** Delay before retrying a write that failed for lack of space, in milliseconds. */
const AGAIN_MS = 250;

export class Journals {
  /** The state that is durable on disk. */
  state: ConfigurationState;
  /** Why the data directory cannot be changed now; undefined if it can. */
  trouble: string | undefined;
  readonly #data: DataDirectory;
  readonly #ports: JournalsPorts;
  readonly #shortage: Shortage;
  /** A journal that was created in advance, before its configuration was chosen. */
  #reserved: { readonly number: number; readonly opened: Promise<Opened>; isOpen?: true } | undefined;
  #last: Promise<unknown> = Promise.resolve();
  /** The write that is under way, or the last one. */
  #running: Promise<unknown> = Promise.resolve();
  #isClosed = false;

  constructor(data: DataDirectory, ports: JournalsPorts) {
    this.state = data.state;
    this.#data = data;
    this.#ports = ports;
    this.#shortage = new Shortage('disk space or descriptors for the configuration', ports.log, ports.clock);
  }

  /** Runs `work` after all work that was queued earlier. `save` may only be called from such work. */
  enqueue<T>(work: () => Promise<T>): Promise<T> {
    const result = this.#last.then(() => (this.#isClosed ? new Promise<never>(() => undefined) : work()));
    this.#last = result.catch(() => undefined);
    return result;
  }

  /**
   * Like `enqueue`, but rejects after `ms`, although the work may still run later. An acceptor's calls to itself need
   * this, because they have no gRPC deadline.
   */
  enqueueWithin<T>(ms: number, work: () => Promise<T>): Promise<T> {
    return new Promise((resolve, reject) => {
      const cancel = this.#ports.clock.after(ms, () => {
        reject(new SynodError('DEADLINE_EXCEEDED', this.trouble ?? 'its disk is too slow', 'unknown'));
      });
      this.enqueue(work).finally(cancel).then(resolve, reject);
    });
  }

  /** Durably replaces the state. Waits while the disk is full; any other failure ends the process. */
  async save(state: ConfigurationState): Promise<void> {
    await this.#untilDone(() => this.#data.save(state));
    this.state = state;
  }

  /**
   * Deletes the journals that the state does not list. Like `save`, it waits if the process is out of file descriptors.
   */
  async sweep(): Promise<void> {
    // Close an obsolete reserved journal first. The state does not list it, so it is deleted too, and `begin` would
    // otherwise keep using its deleted files.
    await this.release((this.state.history.at(-1)?.number ?? 0) - 1);
    await this.#untilDone(() => this.#data.sweep(this.state));
  }

  /** Whether the acceptor has all logs of this configuration. In the first, there was nothing to copy. */
  isComplete(number: number): boolean {
    return number === 1 || this.state.journals.some((journal) => journal.number === number && journal.isComplete);
  }

  /**
   * Creates the journal for a configuration that may be chosen next. Rejects if the disk has no space; any other
   * failure ends the process.
   */
  async reserve(number: number): Promise<void> {
    await this.#open(number).catch((error: unknown) => {
      if (!lacksSpace(error))
        this.#ports.onFatal('the journal for the next configuration could not be made (R4)', error);
      throw error;
    });
  }

  async #open(number: number): Promise<void> {
    const before = this.#reserved;
    if (before?.number !== number)
      this.#reserved = { number, opened: closeReserved(before).then(() => this.#data.open(number, true)) };
    const reserved = this.#reserved;
    try {
      await reserved?.opened;
      if (reserved !== undefined) reserved.isOpen = true;
    } catch (error) {
      if (this.#reserved === reserved) this.#reserved = undefined;
      throw error;
    }
  }

  /**
   * Adds this configuration's journal to `state` if it is already reserved and open. That saves `begin` a second write,
   * during which clients would be waiting.
   */
  withReserved(state: ConfigurationState, number: number): ConfigurationState {
    return this.#reserved?.number === number && this.#reserved.isOpen === true ? withJournal(state, number) : state;
  }

  /**
   * Opens or creates the journal of a chosen configuration, and records it in the stored state. Waits while the disk is
   * full, and returns undefined if the journal becomes obsolete meanwhile.
   */
  async begin(number: number, isObsolete: () => boolean): Promise<Opened | undefined> {
    const opened = await this.#untilDone(async () => {
      if (this.trouble !== undefined && isObsolete()) return undefined;
      await this.#open(number);
      return this.#reserved?.opened;
    });
    if (opened === undefined) return undefined;
    if (!this.state.journals.some((journal) => journal.number === number))
      await this.save(withJournal(this.state, number));
    this.#reserved = undefined;
    return opened;
  }

  /** Closes the reserved journal, unless its configuration is newer than `number`. */
  async release(number: number): Promise<void> {
    const reserved = this.#reserved;
    if (reserved === undefined || reserved.number > number) return;
    this.#reserved = undefined;
    await closeReserved(reserved);
  }

  /** Waits for the write in progress, and starts no further work. */
  async close(): Promise<void> {
    this.#isClosed = true;
    await this.#running;
    await this.release(Infinity);
  }

  async #untilDone<T>(work: () => Promise<T>): Promise<T> {
    const { clock, onFatal } = this.#ports;
    while (!this.#isClosed) {
      try {
        const running = work();
        this.#running = running.catch(() => undefined);
        const result = await running;
        this.trouble = undefined;
        this.#shortage.end();
        return result;
      } catch (error) {
        if (!lacksSpace(error)) {
          onFatal('the configuration could not be stored (R4)', error);
          break;
        }
        this.#shortage.begin({ cause: messageOf(error) });
        this.trouble = `the configuration cannot be stored: ${messageOf(error)}`;
      }
      await sleep(clock, AGAIN_MS);
    }
    // The process is ending. Never resolve, so that nothing that depends on the missing write can run.
    return new Promise(() => undefined);
  }
}

function lacksSpace(error: unknown): boolean {
  return isShortage(error) || isShortage((error as Error).cause);
}

function withJournal(state: ConfigurationState, number: number): ConfigurationState {
  return { ...state, journals: [...state.journals, { number, isComplete: false }] };
}

async function closeReserved(reserved: { readonly opened: Promise<Opened> } | undefined): Promise<void> {
  const opened = await reserved?.opened.catch(() => undefined);
  await opened?.journal.close();
}
