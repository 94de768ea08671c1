/** A store in the layout of 0.3.0, over rows in memory. */
import { atOnce } from '#shared/kv/steps.ts';
import { liveRows } from '#shared/kv/upgrade/banks.ts';
import { readHead } from '#shared/kv/upgrade/head.ts';
import { oldStoreMachine } from '#shared/kv/upgrade/machine.ts';
import { readRights } from '#shared/kv/upgrade/rights.ts';
import { MemoryRows } from '../../../support/store.ts';
import type { OldCommands } from './old-commands.ts';

export class OldTestStore {
  readonly rows = new MemoryRows();
  readonly #machine = oldStoreMachine(Infinity);

  /** Applies the next command of the stream, and returns it. */
  step(commands: OldCommands): Uint8Array {
    const command = commands.next({ ...readHead(this.rows), authRevision: readRights(liveRows(this.rows)).revision });
    atOnce(this.#machine.apply(command, this.rows) as Generator<void, Uint8Array>);
    return command;
  }
}
