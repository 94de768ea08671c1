/** What a learner's disk knows of the acceptors: their roster and their starts (R5), and the newest configuration (R17). */
import type { Configuration } from '../membership/configuration.ts';
import type { Disks, Remembered } from '../membership/introduction.ts';
import type { RowBuffer } from './buffer.ts';
import { readAcceptors, readLater, readRoster, writeAcceptor, writeLater, writeRoster } from './head.ts';
import { keys } from './rows.ts';
import type { Rows } from './rows.ts';

export class KnownAcceptors {
  readonly #buffer: RowBuffer;
  readonly #assertSound: () => void;
  readonly #acceptors: Map<number, Remembered>;
  /** Kept once they are known: a row that is damaged later would count as none, and the acceptors would refuse this learner. */
  #roster: Disks | undefined;
  #later: Configuration | undefined;

  /** `assertSound`: throws if the store has failed. */
  constructor(rows: Rows, buffer: RowBuffer, assertSound: () => void) {
    this.#buffer = buffer;
    this.#assertSound = assertSound;
    this.#acceptors = readAcceptors(rows);
  }

  /** Replaces the record about an acceptor; `remember` decides about its contents (R5). Durable after the store's next `save`. */
  remember(acceptor: number, memory: Remembered): void {
    this.#assertSound();
    this.#acceptors.set(acceptor, memory);
    const { key, value } = writeAcceptor(acceptor, memory);
    this.#buffer.put(key, value);
  }

  remembered(acceptor: number): Remembered | undefined {
    return this.#acceptors.get(acceptor);
  }

  /** The roster that the logs were learned from (R5); undefined before the first welcome. */
  roster(): Disks | undefined {
    return (this.#roster ??= readRoster(this.#buffer));
  }

  /** Durable no later than anything that is applied after this call. */
  keepRoster(disks: Disks): void {
    this.#buffer.put(keys.roster(), writeRoster(disks));
    this.#roster = disks;
  }

  /** The newest configuration; undefined while that is the first (R17). */
  later(): Configuration | undefined {
    return (this.#later ??= readLater(this.#buffer));
  }

  /** Durable no later than anything that is applied after this call. Acceptors count their starts anew in each configuration. */
  keepLater(configuration: Configuration): void {
    for (const acceptor of this.#acceptors.keys()) this.#buffer.put(keys.acceptor(acceptor), undefined);
    this.#acceptors.clear();
    this.#buffer.put(keys.configuration(), writeLater(configuration));
    this.#later = configuration;
  }
}
