/**
 * An heir joins neighbouring votes into one record, and each record takes some of its heap. A faulty source could hand over millions of
 * votes with holes between them, which fit into a journal but not into the heap, also at every later start (R14).
 */
import { LIMITS } from '../../base/limits.ts';
import type { Acceptor } from '../../paxos/acceptor/acceptor.ts';
import type { Weight } from '../../paxos/acceptor/vote-index.ts';
import type { AcceptorRecord } from '../../paxos/messages.ts';

/** The size of a journal limits the number of records with so many bytes well enough. */
const RECORD_BYTES = 4_096;
/** Small records that any log may have, so that a faulty one does not keep out the others. They take less of the heap than the log itself. */
const FREE = 16;

type Kept = Pick<Acceptor, 'names' | 'kept'>;

export class ScatteredVotes {
  readonly #machine: Kept;
  /** Of the logs that have more than are free. */
  readonly #byLog = new Map<string, number>();
  #all = 0;

  constructor(machine: Kept) {
    this.#machine = machine;
    this.recount();
  }

  /** Call it when a log may have been ended or trimmed. */
  recount(): void {
    this.#byLog.clear();
    this.#all = 0;
    for (const log of this.#machine.names) this.count(log);
  }

  /** Call it when records of this log were stored. */
  count(log: string): void {
    const small = smallIn(this.#machine.kept(log));
    this.#all -= this.#byLog.get(log) ?? 0;
    this.#byLog.delete(log);
    if (small <= FREE) return;
    this.#all += small;
    this.#byLog.set(log, small);
  }

  /** Why these records of a log may not be inherited; undefined if they may. */
  whyNot(log: string, records: readonly AcceptorRecord[]): string | undefined {
    if (this.#all < LIMITS.scatteredVotesMax) return undefined;
    const sizes = records.flatMap((record) => (record.kind === 'vote' ? [record.batch.bytes.length] : []));
    const kept = this.#machine.kept(log);
    const small = smallIn({ records: kept.records + sizes.length, bytes: sizes.reduce((a, b) => a + b, kept.bytes) });
    if (sizes.length === 0 || small <= FREE) return undefined;
    return `it has ${String(small)} or more votes with holes between them, and the limit for all logs is ${String(LIMITS.scatteredVotesMax)}`;
  }
}

function smallIn({ records, bytes }: Weight): number {
  return records - Math.floor(bytes / RECORD_BYTES);
}
