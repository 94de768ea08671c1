/**
 * Read-only access to the disk of a stopped learner, for a restore. It tolerates damage at which the learner refuses to
 * start, because this may be the only copy of the data.
 */
import { briefPart } from '#shared/base/bytes.ts';
import type { Row } from '#shared/machine/state-machine.ts';
import { isIntact } from '../checksums.ts';
import type { DiskSnapshot } from '../disk.ts';
import { CONTENT_KINDS, keys, KINDS, logInKey, PREFIX_BYTES } from '../keys.ts';
import { DAMAGED } from '../rows.ts';
import { sealerFor } from '../upgrade/checksums.ts';
import { LmdbDisk } from './disk.ts';

export class OfflineDisk extends LmdbDisk {
  /** False for a file of format 1, whose rows get their checksums computed as they are read. */
  readonly hasChecksums: boolean;
  readonly #scans: boolean;
  #seal = (row: Row): Row => row;
  #progressRows: Map<number, Row> | undefined;

  /**
   * With `scans`, the logs are found by reading the whole file. A range query would end at a corrupt key and miss the
   * logs after it.
   */
  constructor(directory: string, scans: boolean) {
    super({ directory, isReadOnly: true });
    const seal = sealerFor(this);
    this.hasChecksums = seal === undefined;
    this.#seal = seal ?? this.#seal;
    this.#scans = scans;
  }

  override get(key: Uint8Array): Uint8Array | undefined {
    // Use the result of the scan: a lookup might find another row whose key was corrupted into this one.
    if (key[0] === KINDS.progress && this.#progressRows !== undefined)
      return this.#progressRows.get(logInKey(key))?.value;
    const value = super.get(key);
    return value && this.#seal({ key, value }).value;
  }

  override range(from: Uint8Array, below: Uint8Array): Iterable<Row> {
    const isListOfLogs = from[0] === KINDS.progress && below[0] === KINDS.progress + 1;
    if (this.#scans && isListOfLogs) return (this.#progressRows ??= findProgressRows(this.all())).values();
    return Iterator.from(super.range(from, below)).map(this.#seal);
  }

  override all(): Iterable<Row> {
    return Iterator.from(super.all()).map(this.#seal);
  }

  /** Nothing writes to the file, so it can serve as its own snapshot. */
  override snapshot(): DiskSnapshot {
    return { get: this.get.bind(this), range: this.range.bind(this), isTooCostly: () => false, close: () => undefined };
  }

  /** Discards the changes. Opening a replica writes some housekeeping rows, which only a running learner needs. */
  override commit(): Promise<void> {
    return Promise.resolve();
  }
}

/**
 * Collects each log's progress row. A log gets the value `DAMAGED` if it has two such rows, or has other rows but no
 * intact one.
 */
function findProgressRows(rows: Iterable<Row>): Map<number, Row> {
  const sound = new Map<number, Uint8Array>();
  const [numbers, discarded] = [new Set<number>(), new Set<number>()];
  for (const { key, value } of rows) {
    if (key.length < PREFIX_BYTES) continue;
    const [kind, number, isSound] = [key[0] as number, logInKey(key), isIntact(key, value)];
    if (kind === KINDS.progress && isSound)
      sound.set(number, sound.has(number) ? DAMAGED : briefPart(value, 0, value.length));
    if (kind === KINDS.leftover && isSound) discarded.add(number);
    if (kind === KINDS.progress ? key.length === PREFIX_BYTES : isSound && CONTENT_KINDS.includes(kind))
      numbers.add(number);
  }
  const logs = [...numbers].filter((number) => sound.has(number) || !discarded.has(number));
  logs.sort((a, b) => a - b);
  return new Map(logs.map((number) => [number, { key: keys.progress(number), value: sound.get(number) ?? DAMAGED }]));
}
