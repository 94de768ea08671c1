/**
 * The members and the alarms of a store are read whole, in one step. Clients are refused long before these lists reach the limits here,
 * but a faulty member can put anything into the log. Its command then stops that log, and since a stop is not a result, versions
 * of Synod cannot disagree about it (R11).
 */
import type { ReadableRows } from '../machine/state-machine.ts';
import { AlarmRequest_AlarmAction } from '../wire/gen-store/etcd/rpc.ts';
import type { Request, Result } from '../wire/gen-store/synod/store/v1/store.ts';
import { KIND, rowKeys } from './rows.ts';

const LIST_BYTES_MAX = 8 * 1024 * 1024;
/** What a row counts beyond its value. */
const ROW_BYTES = 8 * 1024;
/** In the answers of one command. A sound one has up to 1,024 requests, with about 100 alarms each. */
const ANSWERED_MAX = 500_000;
const PAUSE_ROWS = 10;

/** The list that a request can make longer. */
const LIST_OF: Readonly<Record<string, 'member' | 'alarm' | undefined>> = {
  publish: 'member',
  memberAdd: 'member',
  memberStart: 'member',
  memberUpdate: 'member',
  alarm: 'alarm',
  noSpace: 'alarm',
};

/** What one command does with the lists. */
export class Lists {
  readonly #rows: ReadableRows;
  #answered = 0;

  /** `rows`: not those that count work, because the count decides results. */
  constructor(rows: ReadableRows) {
    this.#rows = rows;
  }

  /** Call it after each request. Returns whether that took long enough for a pause. Throws if a limit is exceeded. */
  check({ request }: Request, { error, response }: Result): boolean {
    const kind = request === undefined ? undefined : LIST_OF[request.$case];
    if (kind === undefined) return false;
    const answered = response?.$case === 'alarm' ? response.value.alarms.length : 0;
    this.#answered += answered;
    if (this.#answered > ANSWERED_MAX)
      throw new Error(`the answers of a command of the store hold more than ${String(ANSWERED_MAX)} alarms`);
    // A list that an earlier version let grow can still be read and shortened.
    if (error !== '' || (request?.$case === 'alarm' && request.value.action !== AlarmRequest_AlarmAction.ACTIVATE))
      return answered > PAUSE_ROWS;
    let bytes = 0;
    for (const { value } of this.#rows.range(...rowKeys.all(KIND[kind]))) bytes += ROW_BYTES + value.length;
    if (bytes > LIST_BYTES_MAX)
      throw new Error(`a command makes the store's list of ${kind}s larger than ${String(LIST_BYTES_MAX)} bytes`);
    return bytes > PAUSE_ROWS * ROW_BYTES;
  }
}
