/**
 * Which of two processes with one id is meant: the one at the address that the list of members gives for that id.
 *
 * Other members can only prefer the start that they heard first, and a restart changes which one that is. Nor can a process tell from its
 * own `--listen`, because a name, a published port or a proxy may lie between. So it calls that address and sees who answers.
 */
import { messageOf } from '../../base/errors.ts';
import type { Clock } from '../../base/clock.ts';
import type { Log } from '../../base/log.ts';
import { readHeader } from '../../wire/codec/header.ts';
import type { Header } from '../../wire/codec/header.ts';
import type { Said } from './arrival.ts';
import { DEFAULT_TIMING } from '../../base/timing.ts';
import type { Timing } from '../../base/timing.ts';

export interface OwnAddressOptions {
  readonly header: Header;
  /** The address for this id, as it is known now. */
  readonly address: () => string | undefined;
  /** The `Status` of whoever is there. */
  readonly status: (address: string, timeoutMs: number) => Promise<Said>;
  /** Another process runs there, so this one must end. */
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

  /** Asks until this start or another one answers. Silence proves nothing: not every network lets a process reach itself. */
  start(): void {
    void this.#look();
  }

  stop(): void {
    this.#isStopped = true;
    this.#cancel();
  }

  /** Never rejects. */
  async #look(): Promise<void> {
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
      // One that is stopping makes way for this start.
      return process?.failedChecks?.includes('running') === true ? undefined : readHeader(header);
    } catch (error) {
      this.#options.log.debug({ address, error: messageOf(error) }, 'nobody answers at the address of this member');
      return undefined;
    }
  }
}
