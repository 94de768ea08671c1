/**
 * The list of a cluster's stores other than the default store. It is a state machine, so that all learners serve the
 * same stores.
 *
 *   {"create":"orders","quota":1073741824}    creates an empty store
 *   {"create":"tests","port":10}              the same, reusing the port offset of a deleted store
 *   {"create":"shop","owner":"ann"}           the same, but private; "ca" gives it its own certificate authority
 *   {"set":"orders","keepRevisions":1000}     sets its limits; omitted ones fall back to the learners' settings
 *   {"delete":"orders"}                       permanently deletes the store and its keys
 *
 * Each command may name the state that its sender saw (`seen.ts`). The machine also accepts the commands of
 * `cluster-facts.ts`.
 *
 * Each store has a number, which names its log and is never reused. Its port is derived from that number, so clients of
 * a deleted store do not reach a new one by accident. A store that reuses the name or the port of a deleted one starts
 * above that store's revisions. Clients that watched the old store then get an error, instead of waiting for the new
 * store to reach their revision.
 */
import { LIMITS, RESERVED_LOG_PREFIX } from '#shared/base/limits.ts';
import { SynodError } from '#shared/base/errors.ts';
import { parseFacts, readFacts, updateFacts } from './cluster-facts.ts';
import type { ClusterFacts } from './cluster-facts.ts';
import { decodeJson, encodeJson, encodeText, parseObject, refusal, requireFields, wholeNumber } from './json.ts';
import { nextChangeCount, refuseIfStale, parseSeen } from './seen.ts';
import type { Late, Seen } from './seen.ts';
import type { ReadableRows, StateMachine, WritableRows } from './state-machine.ts';

/** The prefix of every store's log. It cannot collide with a user's state machine, whose name has no dot. */
export const STORE_LOG_PREFIX = `${RESERVED_LOG_PREFIX}machine.store.`;

export function isStoreLog(log: string): boolean {
  return log.startsWith(STORE_LOG_PREFIX);
}

/** The store that every cluster has. It cannot be deleted, and the settings of the learners are its limits. */
export const DEFAULT_STORE: StoreEntry = { name: 'default', number: 1, port: 0, from: 1 };

/** The longest time for which earlier revisions can be kept: a year, in milliseconds. */
export const KEEP_MS_MAX = 365 * 24 * 3_600_000;

/** Limits of one store that override the learners' settings. */
export interface StoreLimits {
  /** Maximum bytes of keys and values. */
  readonly quota?: number | undefined;
  /** How long earlier revisions stay readable, in milliseconds. */
  readonly keepMs?: number | undefined;
  readonly keepRevisions?: number | undefined;
  /** Maximum writes per second at each learner. */
  readonly rate?: number | undefined;
}

/** A store is private if either of these fields is set. */
export interface StorePrivacy {
  /** The user who has the role root from the start. A store with an owner cannot have authentication disabled. */
  readonly owner?: string | undefined;
  /**
   * The certificate authorities of the store's clients, in PEM. A `set` command replaces them only if it has this
   * field.
   */
  readonly ca?: string | undefined;
}

export function isPrivate({ owner, ca }: StorePrivacy): boolean {
  return owner !== undefined || ca !== undefined;
}

export interface StoreEntry extends StoreLimits, StorePrivacy {
  readonly name: string;
  readonly number: number;
  /** The offset of the store's port from the default store's port, at every learner. */
  readonly port: number;
  /** The store's first revision. */
  readonly from: number;
  /** The machine's change counter (`seen.ts`) when the store was created or its limits were last set. */
  readonly changed?: number | undefined;
}

/**
 * The learner that proposes a command fills in two fields. `used` is the highest number that a store may have had, if
 * that exceeds the last one that this machine knows. `revision` is an upper bound on the revisions of the deleted
 * store.
 *
 * Stored commands without `version` follow older rules: a new store gets the lowest free port, and the name of a
 * deleted store is not recorded.
 */
export type StoresCommand = Seen & { readonly version?: number } & (
    | ({ readonly create: string; readonly used?: number; readonly port?: number } & StoreLimits & StorePrivacy)
    | ({ readonly set: string } & StoreLimits & Pick<StorePrivacy, 'ca'>)
    | { readonly delete: string; readonly revision?: number }
  );

export type StoresResult = { readonly store: StoreEntry } | { readonly refused: string } | Late;

/** The response to the machine's only query, {}. `last` is the greatest number that a store ever had. */
export interface StoresList extends ClusterFacts {
  readonly stores: readonly StoreEntry[];
  readonly last: number;
  /** The machine's change counter, which a client passes as "seen" in its next command. */
  readonly changes: number;
}

/**
 * The distance between the ports of consecutive stores. It leaves room for learners on one host to use adjacent ports.
 */
export const PORT_STEP = 10;
/** The largest port offset. The members of a local etcd cluster conventionally use ports 20,000 apart. */
export const PORT_OFFSET_MAX = 20_000 - PORT_STEP;
export const STORES_VERSION = 4;
const STORES_MAX = 1_000;
const NO_PORT = 'every port was used before: name that of a deleted store whose clients are gone, with --port-offset';
const NAME = /^[a-z][a-z0-9-]{0,62}$/;
/** An owner's name follows the same rule as a name in one of the cluster's certificates. */
const OWNER = /^[A-Za-z0-9._-]{1,48}$/;
/**
 * Maximum length of a store's "ca", so that the list of all stores fits into one message. It has room for two
 * certificates with 4,096-bit RSA keys.
 */
const CA_LENGTH_MAX = 3_900;
export const LIMIT_FIELDS = ['quota', 'keepMs', 'keepRevisions', 'rate'] as const;

/**
 * What the machine remembers of deleted stores and earlier commands. It is stored under `PAST_KEY`, which is no store's
 * name.
 */
interface Past {
  /** The greatest number that a store ever had. */
  readonly last: number;
  /**
   * Upper bounds on the revisions of deleted stores: `revision` for those whose names were not recorded, `named` for
   * the rest.
   */
  readonly revision: number;
  readonly named?: number;
  /**
   * `changes` is the machine's change counter (`seen.ts`), and `deleted` is its value when a store was last deleted.
   */
  readonly changes?: number | undefined;
  readonly deleted?: number | undefined;
}
const PAST_KEY = encodeText('~');

/** The key of the row that holds the highest revision that any deleted store of this name reached. */
const deletedKey = (name: string): Uint8Array => encodeText(`~${name}`);

export const stores: StateMachine = {
  // Version 5 adds the commands of `cluster-facts.ts`. Commands for stores still carry STORES_VERSION.
  version: 5,

  check(bytes) {
    requireFields(
      bytes,
      ['create', 'port', ...LIMIT_FIELDS, 'owner', 'ca', 'seen'],
      ['set', ...LIMIT_FIELDS, 'ca', 'seen'],
      ['delete', 'seen'],
      ['backup'],
    );
    const facts = parseFacts(bytes);
    if (facts !== undefined) return encodeJson(facts);
    const command = readCommand(bytes);
    return encodeJson({ ...command, seen: command.seen ?? null, version: STORES_VERSION });
  },

  apply(bytes, rows) {
    const facts = parseFacts(bytes);
    if (facts !== undefined) return encodeJson(updateFacts(rows, facts));
    const command = readCommand(bytes);
    const before = readPast(rows);
    const changes = nextChangeCount(command, before.changes);
    const past = { ...before, changes };
    if ('create' in command) return encodeJson(create(command, rows, past));
    const name = 'set' in command ? command.set : command.delete;
    const store = readEntry(rows, name);
    if (name === DEFAULT_STORE.name)
      return refuse('the default store cannot be deleted, and its limits are the settings of the learners');
    if (store === undefined) return refuse(`there is no store "${name}"`);
    const late = refuseIfStale(command, store.changed, `store "${name}" was created or changed`);
    if (late !== undefined) return encodeJson(late);
    if ('set' in command) {
      const { number, port, from, owner } = store;
      const ca = command.ca ?? store.ca;
      if (changes !== undefined) rows.set(PAST_KEY, encodeJson(past));
      return encodeJson(
        write(rows, { name, number, port, from, ...parseLimits(command), owner, ca, changed: changes }),
      );
    }
    rows.delete(encodeText(name));
    const { revision = 0, version } = command;
    const field = version === undefined ? 'revision' : 'named';
    if (version !== undefined) rows.set(deletedKey(name), encodeJson({ revision: Math.max(revision, store.from) }));
    rows.set(PAST_KEY, encodeJson({ ...past, [field]: Math.max(past[field] ?? 0, revision), deleted: changes }));
    return encodeJson({ store } satisfies StoresResult);
  },

  read(bytes, rows) {
    requireFields(bytes);
    const { last, changes = 0 } = readPast(rows);
    return encodeJson({ stores: [...readEntries(rows)], last, changes, ...readFacts(rows) } satisfies StoresList);
  },
};

function create(command: Extract<StoresCommand, { create: string }>, rows: WritableRows, past: Past): StoresResult {
  const { create: name, used = 0 } = command;
  if (name === DEFAULT_STORE.name || readEntry(rows, name) !== undefined)
    return { refused: `there is a store "${name}" already` };
  // Refuse if any store was deleted since the sender read the list. It may have had this name, and a delayed "create"
  // must not bring it back.
  const late = refuseIfStale(command, past.deleted, 'a store was deleted');
  if (late !== undefined) return late;
  const names = new Map([...readEntries(rows)].map((each) => [each.port, each.name]));
  if (names.size >= STORES_MAX)
    return { refused: `there are ${String(STORES_MAX)} stores (the limit): delete one first` };
  const number = Math.max(past.last, used) + 1;
  const unused = portOf(number);
  const port = command.version === undefined ? lowestFreePort(names) : (command.port ?? unused);
  const refused = command.port === undefined && port > PORT_OFFSET_MAX ? NO_PORT : whyNotAt(port, unused, names);
  if (refused !== undefined) return { refused };
  rows.set(PAST_KEY, encodeJson({ ...past, last: number }));
  const ofName = rows.get(deletedKey(name));
  const seenByName = ofName === undefined ? 0 : (decodeJson(ofName) as { revision: number }).revision;
  const seenAtPort = port === unused ? 0 : (past.named ?? 0);
  const from = Math.min(Math.max(past.revision, seenByName, seenAtPort) + 1, LIMITS.firstRevisionMax);
  const { owner, ca } = command;
  return write(rows, { name, number, port, from, ...parseLimits(command), owner, ca, changed: past.changes });
}

/**
 * Returns the default port offset of the store with this number. No store with a lower number can have had that offset.
 */
export function portOf(number: number): number {
  return (number - DEFAULT_STORE.number) * PORT_STEP;
}

export function lowestFreePort(taken: Pick<ReadonlySet<number>, 'has'>): number {
  let port = PORT_STEP;
  while (taken.has(port)) port += PORT_STEP;
  return port;
}

/**
 * Returns why a new store cannot have this port offset, or undefined if it can. `names` maps offsets to existing
 * stores.
 */
function whyNotAt(port: number, unused: number, names: ReadonlyMap<number, string>): string | undefined {
  const [owner, most] = [names.get(port), Math.min(unused, PORT_OFFSET_MAX)];
  if (owner !== undefined) return `store "${owner}" has the port offset ${port}`;
  if (port % PORT_STEP === 0 && port <= most) return undefined;
  return `the port offset must be a multiple of ${String(PORT_STEP)}, up to ${most}`;
}

function write(rows: WritableRows, store: StoreEntry): StoresResult {
  rows.set(encodeText(store.name), encodeJson(store));
  return { store };
}

function refuse(refused: string): Uint8Array {
  return encodeJson({ refused } satisfies StoresResult);
}

function readEntry(rows: ReadableRows, name: string): StoreEntry | undefined {
  const row = rows.get(encodeText(name));
  return row === undefined ? undefined : (decodeJson(row) as StoreEntry);
}

function* readEntries(rows: ReadableRows): Iterable<StoreEntry> {
  for (const { value } of rows.range(encodeText('a'), PAST_KEY)) yield decodeJson(value) as StoreEntry;
}

/** The greatest number that a store ever had. */
export function lastStoreIn(rows: ReadableRows): number {
  return readPast(rows).last;
}

function readPast(rows: ReadableRows): Past {
  const row = rows.get(PAST_KEY);
  return row === undefined ? { last: DEFAULT_STORE.number, revision: 0 } : (decodeJson(row) as Past);
}

function readCommand(bytes: Uint8Array): StoresCommand {
  const given = parseObject(bytes);
  const version = wholeNumber(given['version'], STORES_VERSION);
  const common = { ...parseSeen(given), ...(version === undefined ? {} : { version }) };
  const { create: created, set, delete: deleted, revision } = given;
  if (typeof created === 'string') {
    const used = wholeNumber(given['used'], 0);
    const port = wholeNumber(given['port'], PORT_STEP);
    const numbers = { ...(used === undefined ? {} : { used }), ...(port === undefined ? {} : { port }) };
    return { create: checkName(created), ...numbers, ...parseLimits(given), ...parsePrivacy(given), ...common };
  }
  if (typeof set === 'string') return { set: checkName(set), ...parseLimits(given), ...parsePrivacy(given), ...common };
  if (typeof deleted !== 'string') throw refusal(bytes, 'a command has a field "create", "set" or "delete"');
  const reached = wholeNumber(revision, 0);
  return { delete: checkName(deleted), ...(reached === undefined ? {} : { revision: reached }), ...common };
}

function parseLimits(given: Readonly<Record<string, unknown>> | StoreLimits): StoreLimits {
  const limits: Record<string, number> = {};
  for (const field of LIMIT_FIELDS) {
    const limit = wholeNumber((given as Readonly<Record<string, unknown>>)[field], 1);
    if (limit !== undefined) limits[field] = limit;
  }
  return limits;
}

function parsePrivacy({ owner, ca }: Readonly<Record<string, unknown>>): StorePrivacy {
  if (owner !== undefined && (typeof owner !== 'string' || !OWNER.test(owner)))
    throw new SynodError(
      'INVALID_ARGUMENT',
      'the owner of a store has 1 to 48 letters, digits, dots, dashes or underscores',
    );
  if (ca !== undefined && (typeof ca !== 'string' || ca === '' || ca.length > CA_LENGTH_MAX))
    throw new SynodError(
      'INVALID_ARGUMENT',
      `the authorities of a store are PEM of up to ${String(CA_LENGTH_MAX)} characters`,
    );
  return { ...(owner !== undefined && { owner }), ...(ca !== undefined && { ca }) };
}

function checkName(name: string): string {
  if (NAME.test(name)) return name;
  throw new SynodError(
    'INVALID_ARGUMENT',
    `${JSON.stringify(name.slice(0, 80))} cannot be the name of a store: it must have at most 63 lower-case letters, digits and dashes, and begin with a letter`,
  );
}
