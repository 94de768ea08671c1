/**
 * An acceptor's simulated disk. It can be slow or full, fail a sync, or crash its process in mid-write, and it shows
 * the oracle what is durable.
 */
import { journalOf } from '#shared/journal/parts.ts';
import { NO_CHANGE, type ConfigurationState } from '#shared/membership/successor.ts';
import { decodeConfigurationState } from '#shared/wire/codec/configuration.ts';
import type { Prng } from '../support/prng.ts';
import { diskError, MemoryDisk, type DiskOp } from '../../services/local/embedded/memory-disk.ts';
import { mayDelete } from './changes/chain.ts';
import { DiskView } from './disk-view.ts';

/** What was done to a disk while its process was down; the next start must notice it. */
export type Damage = 'flipped' | 'swapped' | 'emptied' | 'yesterday';

/** The interface to the process that uses a disk. */
export interface DiskOwner {
  /** Calls back after `ms` virtual milliseconds, if this start of the process still lives. */
  readonly later: (ms: number, run: () => void) => void;
  readonly prng: Prng;
  readonly now: () => number;
  /** Mean duration of a sync, in milliseconds. */
  readonly syncMs: number;
  /** Crashes the process before the current disk operation has any effect. */
  readonly die: () => void;
  readonly violation: (text: string) => void;
  /** Called when the durable configuration state may have changed. */
  readonly onState: () => void;
}

export class SimDisk {
  memory = new MemoryDisk();
  /** The id from the disk's identity file, once the acceptor has read it. */
  id: string | undefined;
  /** The configuration state that would survive a power loss. */
  state: ConfigurationState = NO_CHANGE;
  /** A view of each journal, by configuration number. */
  readonly #views = new Map<number, DiskView>();
  damage: Damage | undefined;
  /** Factor by which syncs are slowed down. */
  slow = 1;
  /** While true, opening a file fails with EMFILE. */
  noFiles = false;
  /** The next sync fails, once. */
  failSync = false;
  /** Countdown of writing operations; the process crashes at the one that brings it to 0. */
  diesIn = Infinity;
  /**
   * If true, the process crashes just before the next sync of a journal write that spans several sectors, which can
   * tear the record.
   */
  diesTorn = false;
  /** The file whose sync failed, and when. */
  #failed: { readonly name: string; readonly at: number } | undefined;

  /** Connects the disk to a newly started process. */
  attach(owner: DiskOwner): void {
    this.#failed = undefined;
    const { memory } = this;
    this.#readDirectory();
    for (const view of this.#views.values()) view.rebuild(memory);
    memory.gate = (op) => this.#gate(op, owner);
    memory.fault = (op) => this.#fault(op, owner);
    memory.onDurable = (op) => {
      if (op.kind !== 'sync') this.#readDirectory();
      for (const view of this.#views.values()) {
        if (op.kind === 'sync') view.onSync(memory, op.name);
        else view.onDirectorySync(memory);
        if (view.broken !== undefined) owner.violation(view.broken);
      }
      if (op.kind !== 'sync') owner.onState();
    };
  }

  /** Returns the view of the journal of configuration `number`. */
  viewOf(number: number): DiskView {
    const view = this.#views.get(number) ?? new DiskView(number);
    this.#views.set(number, view);
    return view;
  }

  /** The numbers of the configurations that have a journal on this disk. */
  get journals(): number[] {
    return [...new Set([...this.memory.durableNames()].flatMap((name) => journalOf(name) ?? []))];
  }

  #readDirectory(): void {
    const bytes = this.memory.durableOf('configurations');
    this.state = bytes === undefined ? NO_CHANGE : decodeConfigurationState(Buffer.from(bytes.subarray(4)));
    for (const number of this.journals) this.viewOf(number);
    for (const number of this.#views.keys()) if (mayDelete(this.state, number)) this.#views.delete(number);
  }

  /**
   * Simulates the end of the process. A kill preserves all writes; a power loss preserves synced data and a random part
   * of the rest.
   */
  end(how: 'kill' | 'power', prng: Prng): void {
    this.memory = how === 'kill' ? this.memory.kill() : this.memory.crash(prng);
    this.diesIn = Infinity;
    this.diesTorn = false;
    // The process's file descriptors are released when it ends.
    this.noFiles = false;
  }

  #gate(op: DiskOp, owner: DiskOwner): Promise<void> | undefined {
    if (this.#diesAt(op)) {
      owner.die();
      return new Promise(() => undefined);
    }
    // R4: after a failed sync, the process must exit at once. It may neither retry that file nor write anything at a
    // later time.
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
