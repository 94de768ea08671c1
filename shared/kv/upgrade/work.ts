/**
 * A short request may take long to apply, and only the rows can tell. So everything that requests do with rows is
 * counted, whatever their kind, and one that needs more than its command has for it is deferred before it changes
 * anything. The learner that had gathered it then sent it again, in a command for costly requests.
 *
 * The unit is a small row that is read in order, about a microsecond. The numbers decide results, so they belong to the
 * version of commands.
 */
import type { WritableRows } from '../../machine/state-machine.ts';
import type { Budget, Request } from '../../wire/gen-store/synod/store/upgrade/v1/command.ts';
import { countOps } from '../checks.ts';
import { Refusal } from '../errors.ts';
import { KIND } from './rows.ts';

const LOOKUP = 10;
const WRITE = 5;
/** A key that is deleted changes so many rows. */
const DELETION = 4 * WRITE;
/** Bytes that are read for one unit. Users and roles are decoded and sorted, too. */
const BYTES = 256;
const RIGHTS_BYTES = 16;
/** A value in an answer is copied, which takes as long as so many more reads. */
const COPIES = 1;
/** What a request brings along for itself and for each operation: enough for single keys with small values. */
const ALLOWANCE = 40;
/**
 * What a renewal brings along: a lease may end if it is deferred, so this covers the rights of a user with some 2 KB of
 * permissions, too.
 */
const RENEWAL_ALLOWANCE = 240;

function allowanceOf({ request }: Request): number {
  if (request?.$case === 'leaseKeepAlive') return RENEWAL_ALLOWANCE;
  return ALLOWANCE * (1 + (request?.$case === 'txn' ? countOps(request.value) : 1));
}

/** The work of one caller. */
interface Account {
  /** What its requests have not used of the spare work. */
  spare: number;
  /**
   * What its latest request has left; less than nothing after a large row, whose size is known only once it is read.
   */
  left: number;
}

/** The work of one command. */
export class Work {
  /** The rows of the command. Reading throws a Refusal if that puts the request off. */
  readonly rows: WritableRows;
  /** What all requests have read so far, with or without a budget. */
  read = 0;
  readonly #budget: Budget | undefined;
  readonly #accounts = new Map<number, Account>();
  #account: Account = { spare: Infinity, left: Infinity };
  #mayPutOff = false;

  /** Without a budget, nothing is deferred. */
  constructor(rows: WritableRows, budget: Budget | undefined) {
    this.#budget = budget;
    this.rows = this.#counted(rows);
  }

  /** Whether the request at this place of the command may begin. If so, what follows is its work. */
  begin(request: Request, at: number): boolean {
    if (this.#budget === undefined) return true;
    const { spare, callers, costly } = this.#budget;
    const caller = callers[at] ?? 0;
    const account = this.#accounts.get(caller) ?? { spare, left: spare };
    this.#accounts.set(caller, account);
    this.#account = account;
    // What a request brings along pays for debts, but is not saved up for a costly one.
    account.spare = Math.min(account.spare, Math.max(0, account.left));
    account.left = Math.min(account.left, account.spare) + (costly ? 0 : allowanceOf(request));
    this.#mayPutOff = !costly || at > 0;
    return account.left >= 0;
  }

  /** Throws a Refusal if too little is left for what the request will do after its first change. */
  expect(bytes: number, deleted: number, ownRows: number): void {
    const reading = Math.floor(bytes / BYTES);
    this.#require(reading * (1 + COPIES) + deleted * DELETION + ownRows);
    // The rest is counted when it is done.
    this.#account.left -= reading * COPIES;
  }

  /** Throws a Refusal if too little is left to read a value of this size. */
  expectValue(bytes: number): void {
    this.#require(Math.floor(bytes / BYTES));
  }

  /** The request changes something, so it goes on to its end. */
  commit(): void {
    this.#mayPutOff = false;
  }

  #require(units: number): void {
    if (this.#mayPutOff && this.#account.left < units) throw new Refusal('too many requests');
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
