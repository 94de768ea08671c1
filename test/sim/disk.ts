/** An acceptor's disk in virtual time: it is slow, full, fails once, dies with its process, and is looked at from outside. */
import { journalOf } from '../../shared/journal/parts.ts';
import { NO_CHANGE, type ConfigurationState } from '../../shared/membership/successor.ts';
import { decodeConfigurationState } from '../../shared/wire/codec/configuration.ts';
import type { Prng } from '../support/prng.ts';
import { diskError, MemoryDisk, type DiskOp } from '../../services/local/embedded/memory-disk.ts';
import { mayDelete } from './changes/chain.ts';
import { DiskView } from './disk-view.ts';

/** What was done to a disk while its process was down; the next start must notice it. */
export type Damage = 'flipped' | 'swapped' | 'emptied' | 'yesterday';

/** What a disk asks of the process that uses it. */
export interface DiskOwner {
  /** Calls back after `ms` virtual milliseconds, if this start of the process still lives. */
  readonly later: (ms: number, run: () => void) => void;
  readonly prng: Prng;
  readonly now: () => number;
  /** Mean milliseconds of a sync. */
  readonly syncMs: number;
  /** The process dies here: nothing of this operation happens. */
  readonly die: () => void;
  readonly violation: (text: string) => void;
  /** What is durable of configurations may have changed. */
  readonly onState: () => void;
}

export class SimDisk {
  memory = new MemoryDisk();
  /** The id in its disk identity, once that was read. */
  id: string | undefined;
  /** What a loss of power would leave of its configurations. */
  state: ConfigurationState = NO_CHANGE;
  /** Its journals, by the number of their configuration. */
  readonly #views = new Map<number, DiskView>();
  damage: Damage | undefined;
  /** Syncs take this many times as long. */
  slow = 1;
  /** The process has as many files open as it may: no other can be opened. */
  noFiles = false;
  /** The next sync fails, once. */
  failSync = false;
  /** The process dies at this operation from now, counted from 1; only operations that write count. */
  diesIn = Infinity;
  /** It dies at the next record of several sectors, before its sync. */
  diesTorn = false;
  /** The file whose sync failed, and when. */
  #failed: { readonly name: string; readonly at: number } | undefined;

  /** A process begins to use the disk. */
  attach(owner: DiskOwner): void {
    this.#failed = undefined;
    const { memory } = this;
    this.#readFolder();
    for (const view of this.#views.values()) view.rebuild(memory);
    memory.gate = (op) => this.#gate(op, owner);
    memory.fault = (op) => this.#fault(op, owner);
    memory.onDurable = (op) => {
      if (op.kind !== 'sync') this.#readFolder();
      for (const view of this.#views.values()) {
        if (op.kind === 'sync') view.onSync(memory, op.name);
        else view.onFolder(memory);
        if (view.broken !== undefined) owner.violation(view.broken);
      }
      if (op.kind !== 'sync') owner.onState();
    };
  }

  /** The journal of the configuration with this number. */
  viewOf(number: number): DiskView {
    const view = this.#views.get(number) ?? new DiskView(number);
    this.#views.set(number, view);
    return view;
  }

  /** The numbers of the configurations of which it has a journal. */
  get journals(): number[] {
    return [...new Set([...this.memory.durableNames()].flatMap((name) => journalOf(name) ?? []))];
  }

  #readFolder(): void {
    const bytes = this.memory.durableOf('configurations');
    this.state = bytes === undefined ? NO_CHANGE : decodeConfigurationState(Buffer.from(bytes.subarray(4)));
    for (const number of this.journals) this.viewOf(number);
    for (const number of this.#views.keys()) if (mayDelete(this.state, number)) this.#views.delete(number);
  }

  /** The process ends: by a kill, which leaves what was written, or with the power, which leaves what was synced and some more. */
  end(how: 'kill' | 'power', prng: Prng): void {
    this.memory = how === 'kill' ? this.memory.kill() : this.memory.crash(prng);
    this.diesIn = Infinity;
    this.diesTorn = false;
    // What a process had open ends with it.
    this.noFiles = false;
  }

  #gate(op: DiskOp, owner: DiskOwner): Promise<void> | undefined {
    if (this.#diesAt(op)) {
      owner.die();
      return new Promise(() => undefined);
    }
    // R4: what failed is never tried again, and the process is gone before anything else happens.
    const failed = this.#failed;
    if (failed !== undefined && (op.kind === 'write' || op.kind === 'sync'))
      if (failed.name === op.name || owner.now() > failed.at)
        owner.violation(`R4: ${op.kind} of ${op.name} after a sync of ${failed.name} had failed`);
    const ms =
      op.kind === 'sync' || op.kind === 'sync-folder'
        ? owner.prng.next() * 2 * owner.syncMs * this.slow
        : op.kind === 'read'
          ? owner.prng.next() * owner.syncMs * 0.2
          : 0;
    if (ms === 0) return undefined;
    return new Promise((done) => {
      owner.later(ms, done);
    });
  }

  #diesAt(op: DiskOp): boolean {
    const writes = op.kind === 'write' || op.kind === 'sync' || op.kind === 'sync-folder' || op.kind === 'rename';
    if (writes && --this.diesIn <= 0) return true;
    if (!this.diesTorn || op.kind !== 'sync') return false;
    const segment = op.name.replace('.tmp', '.seg');
    return this.viewOf(journalOf(segment) ?? 1).holds(segment) && this.memory.dirtySectors(segment) > 1;
  }

  #fault(op: DiskOp, owner: DiskOwner): Error | undefined {
    if (this.noFiles && op.kind === 'open') return diskError('EMFILE', 'too many open files');
    if (!this.failSync || op.kind !== 'sync') return undefined;
    this.failSync = false;
    this.#failed = { name: op.name, at: owner.now() };
    return diskError('EIO', 'the sync failed');
  }
}
