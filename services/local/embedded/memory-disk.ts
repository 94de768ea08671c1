/**
 * An in-memory disk that models durability. For each file it tracks both the bytes that a process reads and the bytes
 * that would survive a power loss.
 *
 * Operations take effect when they are called, promises settle in microtasks, and randomness comes from a seeded
 * generator, so runs are reproducible. The simulator, the journal's tests, and embedded clusters without a data
 * directory keep their journals on it.
 */
import type { Disk, DiskFile, OpenMode } from '#shared/base/disk.ts';

const SECTOR = 512;

/** A seeded random number generator. */
interface Prng {
  chance(probability: number): boolean;
  pick<T>(items: readonly T[]): T;
}

export interface DiskOp {
  readonly kind:
    'list' | 'open' | 'rename' | 'remove' | 'sync-folder' | 'size' | 'read' | 'write' | 'sync' | 'truncate' | 'close';
  readonly name: string;
  /** The index of this operation among all operations on the disk, from 0. */
  readonly number: number;
}

interface Inode {
  /** The contents that a process reads. */
  current: Uint8Array;
  /** The contents that survive a power loss. */
  durable: Uint8Array;
  /**
   * The sectors that the next sync will make durable. A failed sync clears this set, as real kernels do, so those
   * writes stay readable but never become durable.
   */
  dirty: Set<number>;
}

type NameOp =
  | { readonly kind: 'link'; readonly name: string; readonly inode: Inode }
  | { readonly kind: 'rename'; readonly from: string; readonly to: string; readonly inode: Inode }
  | { readonly kind: 'unlink'; readonly name: string };

type Names = Map<string, Inode>;

export class MemoryDisk implements Disk {
  /**
   * A hook for injecting faults: returns the error with which an operation should fail, or undefined. A failed write
   * still writes half of its bytes.
   */
  fault: (op: DiskOp) => Error | undefined = () => undefined;
  /** A hook that is called before each operation. If it returns a promise, the operation waits for it. */
  gate: (op: DiskOp) => Promise<void> | undefined = () => undefined;
  /** A hook that is called after each successful sync of a file or of the directory. */
  onDurable: (op: DiskOp) => void = () => undefined;
  /** Maximum total size of all files in bytes. A write beyond it fails with ENOSPC. */
  capacity = Infinity;
  /**
   * The index of the operation at which the simulated process dies. If that operation is a write, it still takes
   * effect. Later operations do nothing, and no promise settles from then on.
   */
  diesAt = Infinity;
  /** The number of operations so far. */
  operations = 0;

  #names: Names;
  #durableNames: Names;
  #pending: NameOp[] = [];
  #dead = false;
  readonly #mayCrash: boolean;

  /**
   * With `mayCrash: false`, no durable copy of the files is kept. That halves the memory, but `crash` cannot be used.
   */
  constructor({ mayCrash = true } = {}) {
    this.#mayCrash = mayCrash;
    this.#names = new Map();
    this.#durableNames = new Map();
  }

  get dead(): boolean {
    return this.#dead;
  }

  /**
   * Simulates killing the process. The machine keeps running, so unsynced writes stay readable. Returns the disk to use
   * for the next start.
   */
  kill(): MemoryDisk {
    this.#dead = true;
    const next = new MemoryDisk();
    next.capacity = this.capacity;
    next.#names = this.#names;
    next.#durableNames = this.#durableNames;
    next.#pending = this.#pending;
    return next;
  }

  /**
   * Simulates a power loss: each unsynced sector and directory change survives at random. Returns the disk to use for
   * the next start.
   */
  crash(prng: Prng): MemoryDisk {
    this.#dead = true;
    const keep = prng.pick([0, 0.25, 0.5, 0.75, 1]);
    const names: Names = new Map(this.#durableNames);
    for (const op of this.#pending) if (prng.chance(keep)) applyName(names, op);
    const next = new MemoryDisk();
    next.capacity = this.capacity;
    const copies = new Map<Inode, Inode>();
    for (const [name, inode] of names) {
      let copy = copies.get(inode);
      if (copy === undefined) copies.set(inode, (copy = afterCrash(inode, prng, keep)));
      next.#names.set(name, copy);
      next.#durableNames.set(name, copy);
    }
    return next;
  }

  /** Returns a copy of the disk with all current contents made durable, for example for a test to corrupt. */
  clone(): MemoryDisk {
    const next = new MemoryDisk();
    for (const [name, inode] of this.#names) {
      const copy: Inode = { current: inode.current.slice(), durable: inode.current.slice(), dirty: new Set() };
      next.#names.set(name, copy);
      next.#durableNames.set(name, copy);
    }
    return next;
  }

  /** Returns the current bytes of a file, not a copy: modifying them modifies the file. */
  bytesOf(name: string): Uint8Array {
    return this.#inode(name).current;
  }

  /**
   * Returns the bytes of a file that are certain to survive a power loss, or undefined if its name is not durable. The
   * caller must not modify them.
   */
  durableOf(name: string): Uint8Array | undefined {
    return this.#durableNames.get(name)?.durable;
  }

  /** Returns the file names that are certain to survive a power loss. */
  durableNames(): Iterable<string> {
    return this.#durableNames.keys();
  }

  /** How many sectors of a file the next sync would make durable. */
  dirtySectors(name: string): number {
    return this.#names.get(name)?.dirty.size ?? 0;
  }

  /** The total size of all files in bytes. */
  get used(): number {
    let used = 0;
    for (const each of this.#names.values()) used += each.current.length;
    return used;
  }

  /**
   * Returns a copy of the disk with only its durable contents. A test can use it later as an outdated copy of the disk.
   */
  image(): MemoryDisk {
    const next = new MemoryDisk();
    for (const [name, inode] of this.#durableNames) next.put(name, inode.durable);
    return next;
  }

  /** Creates or replaces a file, and makes it durable immediately. */
  put(name: string, bytes: Uint8Array): void {
    const inode: Inode = { current: new Uint8Array(bytes), durable: new Uint8Array(bytes), dirty: new Set() };
    this.#names.set(name, inode);
    this.#durableNames.set(name, inode);
  }

  /** Removes a file, and makes the removal durable immediately. */
  drop(name: string): void {
    this.#names.delete(name);
    this.#durableNames.delete(name);
  }

  /** Frees the memory of all files, even if open handles still reference them. */
  wipe(): void {
    // Pending directory operations can still reference a removed file, until the directory is synced.
    const linked = this.#pending.flatMap((op) => (op.kind === 'unlink' ? [] : [op.inode]));
    for (const inode of [...this.#names.values(), ...this.#durableNames.values(), ...linked])
      inode.current = inode.durable = new Uint8Array(0);
  }

  list(): Promise<string[]> {
    return this.#run('list', '', () => [...this.#names.keys()].sort());
  }

  open(name: string, mode: OpenMode): Promise<DiskFile> {
    return this.#run('open', name, () => {
      let inode = this.#names.get(name);
      if (inode === undefined && mode === 'create') {
        inode = { current: new Uint8Array(0), durable: new Uint8Array(0), dirty: new Set() };
        this.#name({ kind: 'link', name, inode });
      }
      if (inode === undefined) throw diskError('ENOENT', `no file ${name}`);
      return this.#file(name, inode, mode);
    });
  }

  rename(from: string, to: string): Promise<void> {
    return this.#run('rename', to, () => {
      this.#name({ kind: 'rename', from, to, inode: this.#inode(from) });
    });
  }

  remove(name: string): Promise<void> {
    return this.#run('remove', name, () => {
      this.#inode(name);
      this.#name({ kind: 'unlink', name });
    });
  }

  syncDirectory(): Promise<void> {
    return this.#run('sync-folder', '', () => {
      for (const op of this.#pending.splice(0)) applyName(this.#durableNames, op);
    });
  }

  #inode(name: string): Inode {
    const inode = this.#names.get(name);
    if (inode === undefined) throw diskError('ENOENT', `no file ${name}`);
    return inode;
  }

  #name(op: NameOp): void {
    applyName(this.#names, op);
    this.#pending.push(op);
  }

  #file(name: string, inode: Inode, mode: OpenMode): DiskFile {
    let open = true;
    const run = <T>(kind: DiskOp['kind'], act: () => T, failed?: () => void): Promise<T> =>
      this.#run(
        kind,
        name,
        () => {
          if (!open) throw diskError('EBADF', `${name} is closed`);
          if (mode === 'read' && (kind === 'write' || kind === 'sync' || kind === 'truncate'))
            throw diskError('EBADF', `${name} is open for reading only`);
          return act();
        },
        failed,
      );
    return {
      size: () => run('size', () => inode.current.length),
      read: (offset, length) => run('read', () => inode.current.slice(offset, offset + length)),
      write: (offset, bytes) => {
        return run(
          'write',
          () => {
            this.#write(inode, offset, bytes);
          },
          () => {
            this.#write(inode, offset, bytes.subarray(0, bytes.length / 2));
          },
        );
      },
      sync: () =>
        run(
          'sync',
          () => {
            keepSectors(inode, [...inode.dirty]);
            inode.dirty.clear();
          },
          () => {
            inode.dirty.clear();
          },
        ),
      truncate: (size) =>
        run('truncate', () => {
          const bytes = new Uint8Array(size);
          bytes.set(inode.current.subarray(0, size));
          inode.current = bytes;
          // As a simplification, the new size is durable immediately. Unsynced bytes within that size are not.
          const durable = new Uint8Array(size);
          durable.set(inode.durable.subarray(0, size));
          inode.durable = durable;
        }),
      close: () =>
        run('close', () => {
          open = false;
        }),
    };
  }

  #write(inode: Inode, offset: number, bytes: Uint8Array): void {
    const end = offset + bytes.length;
    const grows = end - inode.current.length;
    if (grows > 0) {
      if (this.capacity !== Infinity && this.used + grows > this.capacity)
        throw diskError('ENOSPC', 'no space left on device');
      inode.current = grown(inode.current, end);
    }
    inode.current.set(bytes, offset);
    if (!this.#mayCrash) return;
    for (let sector = Math.floor(offset / SECTOR); sector * SECTOR < end; sector++) inode.dirty.add(sector);
  }

  async #run<T>(kind: DiskOp['kind'], name: string, act: () => T, failed?: () => void): Promise<T> {
    const op = { kind, name, number: this.operations++ };
    if (op.number >= this.diesAt) this.#dead = true;
    const wait = this.#dead ? undefined : this.gate(op);
    if (wait !== undefined) await wait;
    // Once the process is dead, no operation ever completes.
    if (this.#dead) {
      if (op.number === this.diesAt && kind === 'write') act();
      return new Promise<T>(() => undefined);
    }
    const error = this.fault(op);
    if (error === undefined) {
      const result = act();
      if (kind === 'sync' || kind === 'sync-folder') this.onDurable(op);
      return result;
    }
    failed?.();
    throw error;
  }
}

/** Creates an error with a `code`, like those of `node:fs`. */
export function diskError(code: string, message: string): Error {
  return Object.assign(new Error(`${code}: ${message}`), { code });
}

function applyName(names: Names, op: NameOp): void {
  switch (op.kind) {
    case 'link':
      names.set(op.name, op.inode);
      return;
    case 'rename':
      if (names.get(op.from) === op.inode) names.delete(op.from);
      names.set(op.to, op.inode);
      return;
    case 'unlink':
      names.delete(op.name);
      return;
  }
}

/**
 * Extends `bytes` with zeros to `size`. The buffer's capacity is doubled when needed, because a journal segment grows
 * in many small writes, and copying at each would take quadratic time.
 */
function grown(bytes: Uint8Array, size: number): Uint8Array {
  if (size <= bytes.buffer.byteLength) return new Uint8Array(bytes.buffer, 0, size);
  const larger = new Uint8Array(new ArrayBuffer(Math.max(size, 2 * bytes.length)), 0, size);
  larger.set(bytes);
  return larger;
}

function keepSectors(inode: Inode, sectors: readonly number[]): void {
  const last = sectors.reduce((most, sector) => Math.max(most, sector), -1);
  const end = Math.min((last + 1) * SECTOR, inode.current.length);
  if (inode.durable.length < end) inode.durable = grown(inode.durable, end);
  for (const sector of sectors) {
    const from = sector * SECTOR;
    const to = Math.min(from + SECTOR, inode.current.length);
    if (from < to) inode.durable.set(inode.current.subarray(from, to), from);
  }
}

function afterCrash(inode: Inode, prng: Prng, keep: number): Inode {
  const survivor: Inode = { current: inode.current, durable: inode.durable.slice(), dirty: new Set() };
  keepSectors(
    survivor,
    [...inode.dirty].filter(() => prng.chance(keep)),
  );
  return { current: survivor.durable.slice(), durable: survivor.durable, dirty: new Set() };
}
