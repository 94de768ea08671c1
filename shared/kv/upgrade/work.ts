/**
 * The work budget of an old command. A short request can be slow to apply, and only the rows show that. So every row
 * access is counted, and a request that exceeds its budget is deferred (refused) before it changes anything. The
 * proposing learner then sent it again, in a command marked as costly.
 *
 * One unit is a sequential read of a small row, about a microsecond. These costs determine the effect of a command, so
 * they must not change.
 */
import type { WritableRows } from '#shared/machine/state-machine.ts';
import type { Budget, Request } from '#shared/wire/gen-store/synod/store/upgrade/v1/command.ts';
import { countOps } from '../checks.ts';
import { Refusal } from '../errors.ts';
import { KIND } from './rows.ts';

const LOOKUP = 10;
const WRITE = 5;
/** The cost of deleting one key, which changes four rows. */
const DELETION = 4 * WRITE;
/**
 * The bytes that can be read for one unit. Rows of users and roles cost more, because they are also decoded and sorted.
 */
const BYTES = 256;
const RIGHTS_BYTES = 16;
/** The cost of copying a value into a response, as a multiple of the cost of reading it. */
const COPIES = 1;
/**
 * The units that a request adds to the budget, once for itself and once for each operation. This covers single keys
 * with small values.
 */
const ALLOWANCE = 40;
/**
 * The units that a lease renewal adds to the budget. Deferring one could let the lease expire, so this also covers
 * checking about 2 KB of permissions.
 */
const RENEWAL_ALLOWANCE = 240;

function allowanceOf({ request }: Request): number {
  if (request?.$case === 'leaseKeepAlive') return RENEWAL_ALLOWANCE;
  return ALLOWANCE * (1 + (request?.$case === 'txn' ? countOps(request.value) : 1));
}

/** The work budget of one caller within a command. */
interface Account {
  /** The part of the command's `spare` budget that this caller has not used yet. */
  spare: number;
  /**
   * The units left for the caller's current request. It can be negative after a large row, whose size is known only
   * once it has been read.
   */
  left: number;
}

/** Counts the work of one command, and defers requests that exceed their budget. */
export class Work {
  /**
   * The store's rows, wrapped so that accesses are counted. A read throws a Refusal if it exceeds the request's budget.
   */
  readonly rows: WritableRows;
  /** The total units that all requests have spent on reads, even if there is no budget. */
  read = 0;
  readonly #budget: Budget | undefined;
  readonly #accounts = new Map<number, Account>();
  #account: Account = { spare: Infinity, left: Infinity };
  #mayDefer = false;

  /** Without a budget, nothing is deferred. */
  constructor(rows: WritableRows, budget: Budget | undefined) {
    this.#budget = budget;
    this.rows = this.#counted(rows);
  }

  /**
   * Starts charging work to the request at index `at` of the command. Returns false if it must be deferred because its
   * caller is over budget.
   */
  begin(request: Request, at: number): boolean {
    if (this.#budget === undefined) return true;
    const { spare, callers, costly } = this.#budget;
    const caller = callers[at] ?? 0;
    const account = this.#accounts.get(caller) ?? { spare, left: spare };
    this.#accounts.set(caller, account);
    this.#account = account;
    // A request's allowance pays off its caller's debt, but unused allowance is not carried over to later requests.
    account.spare = Math.min(account.spare, Math.max(0, account.left));
    account.left = Math.min(account.left, account.spare) + (costly ? 0 : allowanceOf(request));
    this.#mayDefer = !costly || at > 0;
    return account.left >= 0;
  }

  /**
   * Throws a Refusal if the budget does not cover the work that the request will do after its first change, when it
   * cannot be deferred any more.
   */
  expect(bytes: number, deleted: number, ownRows: number): void {
    const reading = Math.floor(bytes / BYTES);
    this.#require(reading * (1 + COPIES) + deleted * DELETION + ownRows);
    // Charge only the copying now. The reads and writes are charged when they happen.
    this.#account.left -= reading * COPIES;
  }

  /** Throws a Refusal if too little is left to read a value of this size. */
  expectValue(bytes: number): void {
    this.#require(Math.floor(bytes / BYTES));
  }

  /** Marks the current request as committed, so that it is not deferred even if it exceeds its budget. */
  commit(): void {
    this.#mayDefer = false;
  }

  #require(units: number): void {
    if (this.#mayDefer && this.#account.left < units) throw new Refusal('too many requests');
  }

  #counted(rows: WritableRows): WritableRows {
    const read = (units: number, key: Uint8Array, bytes = 0): void => {
      const isRights = key[0] === KIND.user || key[0] === KIND.role;
      const cost = units + Math.floor((key.length + bytes) / (isRights ? RIGHTS_BYTES : BYTES));
      this.#account.left -= cost;
      this.read += cost;
      this.#require(0);
    };
    const write = (): void => {
      this.commit();
      this.#account.left -= WRITE;
    };
    return {
      get: (key) => {
        const value = rows.get(key);
        read(LOOKUP, key, value?.length);
        return value;
      },
      isTimeToPause: () => rows.isTimeToPause?.() === true,
      *range(from, below) {
        read(LOOKUP, from);
        for (const row of rows.range(from, below)) {
          read(1, row.key, row.value.length);
          yield row;
        }
      },
      set: (key, value) => {
        write();
        rows.set(key, value);
      },
      delete: (key) => {
        write();
        rows.delete(key);
      },
    };
  }
}
