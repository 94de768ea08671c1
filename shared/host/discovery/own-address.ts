/**
 * Detects a second process with this member's id. The rightful owner of an id is the process at the address that the
 * member list gives for it.
 *
 * The other members cannot decide this: they could only prefer the process that contacted them first, and that changes
 * with a restart. Comparing the address with `--listen` does not work either, because a DNS name, a published port or a
 * proxy may lie in between. So the process calls the listed address and checks who responds.
 */
import { messageOf } from '#shared/base/errors.ts';
import type { Clock } from '#shared/base/clock.ts';
import type { Log } from '#shared/base/log.ts';
import { readHeader } from '#shared/wire/codec/header.ts';
import type { Header } from '#shared/wire/codec/header.ts';
import type { MemberStatus } from './arrival.ts';
import { DEFAULT_TIMING } from '#shared/base/timing.ts';
import type { Timing } from '#shared/base/timing.ts';

export interface OwnAddressOptions {
  readonly header: Header;
  /** Returns the address that is currently listed for this member's id. */
  readonly address: () => string | undefined;
  /** Calls `Status` on whichever process is at `address`. */
  readonly status: (address: string, timeoutMs: number) => Promise<MemberStatus>;
  /** Ends this process. Called if another process with the same id runs at the listed address. */
  readonly refuse: (reason: string) => void;
  readonly clock: Clock;
  readonly timing?: Timing;
  readonly log: Log;
}

export class OwnAddress {
  readonly #options: OwnAddressOptions;
  readonly #timing: Timing;
  #cancel = (): void => undefined;
  #isStopped = false;

  constructor(options: OwnAddressOptions) {
    this.#options = options;
    this.#timing = options.timing ?? DEFAULT_TIMING;
  }

  /**
   * Polls the address until a process with this id responds. A missing response proves nothing, because some networks
   * do not let a process reach its own public address.
   */
  start(): void {
    void this.#poll();
  }

  stop(): void {
    this.#isStopped = true;
    this.#cancel();
  }

  /** Checks the address once, and schedules another check if no process with this id responded. Never rejects. */
  async #poll(): Promise<void> {
    const { header, refuse, clock } = this.#options;
    const { role, id, incarnation } = header;
    const address = this.#options.address();
    const there = address === undefined ? undefined : await this.#whoIsAt(address);
    if (this.#isStopped) return;
    if (there?.role !== role || there.id !== id)
      this.#cancel = clock.after(this.#timing.tickMs, () => {
        this.start();
      });
    else if (there.incarnation !== incarnation)
      refuse(
        `${role} ${id} runs already at ${String(address)}, the address that --${role}s gives for it: two processes have the same --id. ` +
          'Give this one its own --id, or stop the other one first',
      );
  }

  async #whoIsAt(address: string): Promise<Header | undefined> {
    try {
      const { header, process } = await this.#options.status(address, this.#timing.callMs / 2);
      // A process that is shutting down is no conflict: this process is its replacement.
      return process?.failedChecks?.includes('running') === true ? undefined : readHeader(header);
    } catch (error) {
      this.#options.log.debug({ address, error: messageOf(error) }, 'nobody answers at the address of this member');
      return undefined;
    }
  }
}
