/**
 * The stores of a cluster, beside the one that it always has: a state machine, so that all learners serve the same ones.
 *
 *   {"create":"orders","quota":1073741824}    a new store, empty
 *   {"set":"orders","keepRevisions":1000}     its limits; those that are not named are the settings of the learners
 *   {"delete":"orders"}                       its keys are gone for good
 *
 * A store has a number, which names its log and is never used again, and a port. A store that comes after a deleted one begins above the
 * revisions of that one: clients that watched the old store hear so, instead of waiting for revisions that were long ago.
 */
import { RESERVED_LOG_PREFIX } from '../base/limits.ts';
import { SynodError } from '../base/errors.ts';
import { decodeJson, encodeJson, encodeText, parseObject, refusal, requireFields, wholeNumber } from './json.ts';
import type { ReadableRows, StateMachine, WritableRows } from './state-machine.ts';

/** No state machine of a user has a dot in its name. */
export const STORE_LOG_PREFIX = `${RESERVED_LOG_PREFIX}machine.store.`;

export function isStoreLog(log: string): boolean {
  return log.startsWith(STORE_LOG_PREFIX);
}

/** The store that every cluster has. It cannot be deleted, and the settings of the learners are its limits. */
export const DEFAULT_STORE: StoreEntry = { name: 'default', number: 1, port: 0, from: 1 };

/** What a store may have, where that is not for the settings of the learners to say. */
export interface StoreLimits {
  /** Bytes of keys and values. */
  readonly quota?: number;
  /** How long earlier revisions can be read. Milliseconds. */
  readonly keepMs?: number;
  readonly keepRevisions?: number;
}

export interface StoreEntry extends StoreLimits {
  readonly name: string;
  readonly number: number;
  /** How far its port is above that of the default store, at every learner. */
  readonly port: number;
  /** Its first revision. */
  readonly from: number;
}

/**
 * Settled by the learner that proposes the command: `used`, the last number that a store may have had, where that is not the last one known
 * here; `revision`, beyond which the store did not get.
 */
export type StoresCommand =
  | ({ readonly create: string; readonly used?: number } & StoreLimits)
  | ({ readonly set: string } & StoreLimits)
  | { readonly delete: string; readonly revision?: number };

export type StoresResult = { readonly store: StoreEntry } | { readonly refused: string };

/** The answer to the only question, {}. `last`: the greatest number that a store ever had. */
export interface StoresList {
  readonly stores: readonly StoreEntry[];
  readonly last: number;
}

/** Between the ports of two stores, so that learners on one host can have adjacent ones. */
const PORT_STEP = 10;
const STORES_MAX = 1_000;
const NAME = /^[a-z][a-z0-9-]{0,62}$/;
const LIMIT_FIELDS = ['quota', 'keepMs', 'keepRevisions'] as const;

/** What is kept of deleted stores, under a key that is no name. */
interface Past {
  /** The greatest number of a store. */
  readonly last: number;
  /** No deleted store had a greater revision. */
  readonly revision: number;
}
const PAST_KEY = encodeText('~');

export const stores: StateMachine = {
  // Learners without it count as ones that understand version 1.
  version: 2,

  check(bytes, version) {
    requireFields(bytes, ['create', ...LIMIT_FIELDS], ['set', ...LIMIT_FIELDS], ['delete']);
    const command = readCommand(bytes);
    if (version < 2)
      throw new SynodError(
        'UNAVAILABLE',
        'stores cannot be changed yet: a learner runs an earlier version of Synod, or was not heard since this learner started. Update and start all learners first',
      );
    return encodeJson(command);
  },

  apply(bytes, rows) {
    const command = readCommand(bytes);
    const past = pastIn(rows);
    if ('create' in command) return encodeJson(create(command, rows, past));
    const name = 'set' in command ? command.set : command.delete;
    const store = entryIn(rows, name);
    if (name === DEFAULT_STORE.name)
      return refuse('the default store cannot be deleted, and its limits are the settings of the learners');
    if (store === undefined) return refuse(`there is no store "${name}"`);
    if ('set' in command) {
      const { number, port, from } = store;
      return encodeJson(write(rows, { name, number, port, from, ...limitsOf(command) }));
    }
    rows.delete(encodeText(name));
    rows.set(PAST_KEY, encodeJson({ ...past, revision: Math.max(past.revision, command.revision ?? 0) }));
    return encodeJson({ store } satisfies StoresResult);
  },

  read(bytes, rows) {
    requireFields(bytes);
    return encodeJson({ stores: [...entriesIn(rows)], last: pastIn(rows).last } satisfies StoresList);
  },
};

function create(command: Extract<StoresCommand, { create: string }>, rows: WritableRows, past: Past): StoresResult {
  const { create: name, used = 0 } = command;
  if (name === DEFAULT_STORE.name || entryIn(rows, name) !== undefined)
    return { refused: `there is a store "${name}" already` };
  const ports = new Set([...entriesIn(rows)].map(({ port }) => port));
  if (ports.size >= STORES_MAX)
    return { refused: `there are ${String(STORES_MAX)} stores (the limit): delete one first` };
  let port = PORT_STEP;
  while (ports.has(port)) port += PORT_STEP;
  const number = Math.max(past.last, used) + 1;
  rows.set(PAST_KEY, encodeJson({ ...past, last: number }));
  return write(rows, { name, number, port, from: past.revision + 1, ...limitsOf(command) });
}

function write(rows: WritableRows, store: StoreEntry): StoresResult {
  rows.set(encodeText(store.name), encodeJson(store));
  return { store };
}

function refuse(refused: string): Uint8Array {
  return encodeJson({ refused } satisfies StoresResult);
}

function entryIn(rows: ReadableRows, name: string): StoreEntry | undefined {
  const row = rows.get(encodeText(name));
  return row === undefined ? undefined : (decodeJson(row) as StoreEntry);
}

function* entriesIn(rows: ReadableRows): Iterable<StoreEntry> {
  for (const { value } of rows.range(encodeText('a'), PAST_KEY)) yield decodeJson(value) as StoreEntry;
}

function pastIn(rows: ReadableRows): Past {
  const row = rows.get(PAST_KEY);
  return row === undefined ? { last: DEFAULT_STORE.number, revision: 0 } : (decodeJson(row) as Past);
}

function readCommand(bytes: Uint8Array): StoresCommand {
  const given = parseObject(bytes);
  const { create: created, set, delete: deleted, revision } = given;
  if (typeof created === 'string') {
    const used = wholeNumber(given['used'], 0);
    return { create: checkName(created), ...(used === undefined ? {} : { used }), ...limitsOf(given) };
  }
  if (typeof set === 'string') return { set: checkName(set), ...limitsOf(given) };
  if (typeof deleted !== 'string') throw refusal(bytes, 'a command has a field "create", "set" or "delete"');
  const reached = wholeNumber(revision, 0);
  return { delete: checkName(deleted), ...(reached === undefined ? {} : { revision: reached }) };
}

function limitsOf(given: Readonly<Record<string, unknown>> | StoreLimits): StoreLimits {
  const limits: Record<string, number> = {};
  for (const field of LIMIT_FIELDS) {
    const limit = wholeNumber((given as Readonly<Record<string, unknown>>)[field], 1);
    if (limit !== undefined) limits[field] = limit;
  }
  return limits;
}

function checkName(name: string): string {
  if (NAME.test(name)) return name;
  throw new SynodError(
    'INVALID_ARGUMENT',
    `${JSON.stringify(name.slice(0, 80))} cannot be the name of a store: it has up to 63 lower-case letters, digits and dashes, and begins with a letter`,
  );
}
