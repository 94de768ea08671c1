/** The logs whose state is in memory: all that are in use, as far as their session tables fit. */
import { Sessions } from '../machine/sessions.ts';
import type { SessionLimits } from '../machine/sessions.ts';
import type { MachineOf } from '../machine/state-machine.ts';
import type { RowBuffer } from './buffer.ts';
import { SESSIONS_DAMAGED } from './contents.ts';
import { Damage } from './damage.ts';
import { DIGEST_OF_NOTHING, DigestChain } from './digest.ts';
import type { Hash } from './digest.ts';
import { inPages } from './disk-check.ts';
import { storedBatches } from './entries.ts';
import { writeState } from './head.ts';
import type { LogEntry } from './head.ts';
import { LogState, rehash } from './log-state.ts';
import { MachineState } from './machine-state.ts';
import type { StoredBatch } from './record.ts';
import { keys } from './rows.ts';
import type { Change } from './rows.ts';

export interface LoadedLogsOptions {
  readonly rows: RowBuffer;
  readonly machineOf: MachineOf;
  readonly commandBytesMax?: number | undefined;
  readonly newHash: () => Hash;
  readonly checkpointSlots: number;
  readonly sessions: SessionLimits | undefined;
  /** Memory for session tables, without the largest one. */
  readonly bytesMax: number;
}

interface Loaded {
  readonly state: LogState;
  /** Memory of its session table when it was last measured. */
  bytes: number;
}

type Loading = Generator<void, LogState>;

/** A small table does not wait for a large one. It is that of a log with no more slots, or one that takes no more bytes of memory. */
const SMALL = { slots: 10_000, bytes: 1024 * 1024 };
/** About what a session takes of memory: for itself, and for each byte of its row. */
const MEMORY = { session: 400, rowByte: 2.4 };
/** Bytes of stored entries that are read again between two pauses. */
const STEP_BYTES = 2 * 1024 * 1024;
/** Small tables of plain logs that are being loaded at a time. Their memory is not counted yet, and even a small one may take 4 MiB. */
const LOADS_MAX = 4;
/** Session rows are written after so many bytes of entries at the latest, so that a load does not keep its place for long. */
export const REPLAYED_BYTES = 16 * 1024 * 1024;

export class LoadedLogs {
  /** See `LoadedLogsOptions`. */
  bytesMax: number;
  readonly #options: LoadedLogsOptions;
  /** In the order of their last use. */
  readonly #logs = new Map<LogEntry, Loaded>();
  #last: Loaded | undefined;
  #bytes = 0;
  /** The one with the largest table; undefined until it is looked for again. */
  #largest: Loaded | undefined;
  /** The logs that are being loaded in steps. */
  readonly #loading = new Map<LogEntry, Loading>();
  /** The one of them whose table may be large. One at a time, because its memory is not counted yet. */
  #large: LogEntry | undefined;
  /** The last large one, until it is used: its caller may still pause, because another one did the last step. */
  #fresh: LogEntry | undefined;
  /** The loads that count towards `LOADS_MAX`, and their steps so far. */
  readonly #placed = new Set<LogEntry>();
  #steps = 0;
  /** Whether tables that are not in memory are small. They do not change until they are loaded. */
  readonly #areSmall = new WeakMap<LogEntry, boolean>();
  /** The digests at the ends of logs that gave way to others and are slow to load. They do not change until these are loaded, either. */
  readonly #endDigests = new WeakMap<LogEntry, Uint8Array>();

  constructor(options: LoadedLogsOptions) {
    this.#options = options;
    this.bytesMax = options.bytesMax;
  }

  /** The state of a log, from memory or loaded from its rows. It becomes the one used last. Throws `Damage`. */
  of(entry: LogEntry): LogState {
    if (entry === this.#fresh) this.#fresh = undefined;
    const known = this.#logs.get(entry);
    if (known === undefined) return this.#add(entry, this.#loadAtOnce(entry));
    if (known === this.#last) return known.state;
    this.#logs.delete(entry);
    this.#logs.set(entry, (this.#last = known));
    return known.state;
  }

  /** Whether the session table of a log is known to be small. It is not loaded for this. */
  isSmall(entry: LogEntry): boolean {
    const bytes = this.peek(entry)?.sessions.bytes;
    if (bytes !== undefined) return bytes <= SMALL.bytes;
    if (entry.next <= SMALL.slots) return true;
    const isSmall = this.#areSmall.get(entry) ?? hasFewSessionRows(this.#options.rows, entry);
    this.#areSmall.set(entry, isSmall);
    return isSmall;
  }

  /** Whether `of` is quick without `prepare`. */
  #isAtHand(entry: LogEntry): boolean {
    return this.#logs.has(entry) || (entry.bytes <= STEP_BYTES && this.isSmall(entry));
  }

  /**
   * Loads a log with pauses, so that `of` finds it in memory. It throws nothing: `of` meets the same damage. Nobody changes the session rows
   * or the end of the log meanwhile, because that takes `of` or `drop`, which end this. `isWanted`: the entry is still that of a log.
   */
  *prepare(entry: LogEntry, isWanted: () => boolean): Generator<void, void> {
    if (this.#isAtHand(entry)) return;
    const isSmall = this.isSmall(entry);
    let own: Loading | undefined;
    const isOver = (): boolean => own !== undefined && own !== this.#loading.get(entry);
    while (isWanted() && !this.#logs.has(entry) && !isOver()) {
      // Whoever waits does the steps of the other log: its caller may have left.
      const next = isSmall ? entry : (this.#large ??= entry);
      const steps = this.#loading.get(next) ?? this.#load(next);
      this.#loading.set(next, steps);
      if (next === entry) own = steps;
      this.#step(next, steps);
      if (!isOver()) yield;
    }
  }

  /** A load that is no longer in `#loading` is done at once, and needs no place. */
  *#awaitPlace(entry: LogEntry): Generator<void, void> {
    while (this.#loading.has(entry)) {
      if (this.#placed.size < LOADS_MAX) return void this.#placed.add(entry);
      const before = this.#steps;
      yield;
      // Their callers may have left. Otherwise they do their own steps: a table that is done before its caller's turn may be dropped again.
      const [oldest] = this.#placed;
      if (this.#steps === before && oldest !== undefined) this.#step(oldest, this.#loading.get(oldest) as Loading);
    }
  }

  #step(entry: LogEntry, steps: Loading): void {
    try {
      const step = steps.next();
      if (this.#placed.has(entry)) this.#steps++;
      if (step.done !== true) return;
      if (entry === this.#large) this.#fresh = entry;
      this.#add(entry, step.value);
    } catch {
      // It is reported to whoever needs that log.
    }
    this.#endLoading(entry);
  }

  #loadAtOnce(entry: LogEntry): LogState {
    const steps = this.#endLoading(entry) ?? this.#load(entry);
    for (;;) {
      const step = steps.next();
      if (step.done === true) return step.value;
    }
  }

  /** Returns the steps that are left, if this log is being loaded. */
  #endLoading(entry: LogEntry): Loading | undefined {
    const steps = this.#loading.get(entry);
    this.#loading.delete(entry);
    this.#placed.delete(entry);
    if (entry === this.#large) this.#large = undefined;
    return steps;
  }

  #add(entry: LogEntry, state: LogState): LogState {
    this.#logs.set(entry, (this.#last = { state, bytes: 0 }));
    this.fit(entry);
    return state;
  }

  /** The digest at an applied checkpoint or at the end of a log; undefined elsewhere. Throws `Damage`. */
  digestAt(entry: LogEntry, slot: number): Uint8Array | undefined {
    const { rows, checkpointSlots: block } = this.#options;
    if (slot % block === 0) return readDigest(rows, entry, slot / block, block);
    if (slot !== entry.next) return undefined;
    if (!this.#logs.has(entry) && this.#endDigests.has(entry)) return this.#endDigests.get(entry);
    const state = this.of(entry);
    return state.next === slot ? state.digest() : undefined;
  }

  /** The state of a log if it is in memory. */
  peek(entry: LogEntry): LogState | undefined {
    return this.#logs.get(entry)?.state;
  }

  drop(entry: LogEntry): void {
    this.#endLoading(entry);
    this.#endDigests.delete(entry);
    const dropped = this.#logs.get(entry);
    if (dropped !== undefined) this.#areSmall.set(entry, dropped.bytes <= SMALL.bytes);
    this.#bytes -= dropped?.bytes ?? 0;
    this.#logs.delete(entry);
    if (dropped === this.#last) this.#last = undefined;
    if (dropped === this.#largest) this.#largest = undefined;
  }

  /**
   * The session table of a log may have grown. Drops the states that were unused the longest until the rest fits. The one used last stays,
   * and so does the largest: it may take seconds to load, and would go whenever something happens in another log.
   */
  fit(entry: LogEntry): void {
    const grown = this.#logs.get(entry);
    if (grown !== undefined) {
      const { bytes } = grown.state.sessions;
      this.#bytes += bytes - grown.bytes;
      grown.bytes = bytes;
      if (this.#largest !== undefined && bytes > this.#largest.bytes) this.#largest = grown;
    }
    if (this.#bytes <= this.bytesMax) return;
    const largest = (this.#largest ??= [...this.#logs.values()].reduce((a, b) => (b.bytes > a.bytes ? b : a)));
    let others = this.#logs.size - 1;
    for (const [each, loaded] of this.#logs) {
      if (this.#bytes - largest.bytes <= this.bytesMax || others-- === 0) return;
      if (!each.isBusy && loaded !== largest && each !== this.#fresh) this.#giveWay(each, loaded.state);
    }
  }

  /** The log may have been loaded for a comparison that is still to come, and that cannot pause to load it again. */
  #giveWay(entry: LogEntry, state: LogState): void {
    this.drop(entry);
    if (state.next === entry.next && !this.#isAtHand(entry)) this.#endDigests.set(entry, state.digest());
  }

  *#load(entry: LogEntry): Generator<void, LogState> {
    const { rows, machineOf, newHash, checkpointSlots: block, sessions: limits } = this.#options;
    const { name, number, next, saved, expired } = entry;
    const machine = machineOf(name);
    const hashed = next - (next % block);
    const fingerprint = (): Uint8Array => state.fingerprint();
    const chain = new DigestChain(
      { newHash, block, fingerprint },
      hashed,
      readDigest(rows, entry, hashed / block, block),
    );
    // This may read hundreds of megabytes, but keeps none of them. So it comes first, and takes no place.
    yield* readInSteps(rows, entry, hashed, (stored) => {
      rehash(chain, stored);
    });
    // Clients can make any number of plain logs, and a store must not wait for them.
    if (machine === undefined && entry !== this.#large) yield* this.#awaitPlace(entry);
    const sessions = yield* Sessions.fromRowsInSteps(saved, expired, sessionRows(rows, number), limits);
    if (sessions.size !== (entry.sessions ??= sessions.size)) throw new Damage(name, SESSIONS_DAMAGED);
    const state = new LogState({
      sessions,
      machine:
        machine === undefined ? undefined : new MachineState(machine, rows, entry, this.#options.commandBytesMax),
      chain,
    });
    yield* readInSteps(rows, entry, saved, (stored) => {
      state.replay(name, stored);
    });
    return state;
  }
}

/** Hands on the batches from slot `first` to the end of the log. No cursor of the store stays open during a pause. */
function* readInSteps(
  rows: RowBuffer,
  entry: LogEntry,
  first: number,
  take: (stored: StoredBatch) => void,
): Generator<void, void> {
  let from = first;
  // A function of its own: the variables of a paused generator could keep a batch in memory.
  const step = (): void => {
    let bytes = 0;
    for (const stored of storedBatches(rows, entry, from, entry.next)) {
      take(stored);
      from = stored.first + stored.batch.count;
      bytes += stored.batch.bytes.length;
      if (bytes >= STEP_BYTES) break;
    }
  };
  while (from < entry.next) {
    if (from > first) yield;
    step();
  }
}

/** Whether the rows of a log make a small session table. It reads no more of them than such a table has. */
function hasFewSessionRows(rows: RowBuffer, { number, next, saved }: LogEntry): boolean {
  let bytes = 0;
  try {
    for (const row of sessionRows(rows, number))
      if ((bytes += MEMORY.session + MEMORY.rowByte * row.length) > SMALL.bytes) return false;
  } catch {
    // The damage is reported to whoever needs the table.
    return false;
  }
  return next - saved <= SMALL.slots;
}

/** Page by page, so that no cursor of the store stays open during a pause. */
function* sessionRows(rows: RowBuffer, log: number): Iterable<Uint8Array> {
  for (const { value } of inPages(rows, ...keys.sessions(log))) yield value;
}

/** The digest over all slots below `k` blocks. Throws `Damage` if it is missing. */
function readDigest(rows: RowBuffer, { name, number, next }: LogEntry, k: number, block: number): Uint8Array {
  const digest = k === 0 ? DIGEST_OF_NOTHING : rows.get(keys.checkpoint(number, k));
  if (digest?.length === DIGEST_OF_NOTHING.length) return digest;
  throw new Damage(name, `has no digest of its first ${k} blocks, below its end`, next, (k + 1) * block);
}

/** Updates the session rows. Every change of a session counts as a use, so only sessions used since the last time need to be written. */
export function saveSessions(rows: RowBuffer, entry: LogEntry, state: LogState): void {
  // What can fail comes first: sessions that are saved without their progress look like damage.
  const changes: Change[] = [...state.expired].map((client) => ({
    key: keys.session(entry.number, client),
    value: undefined,
  }));
  for (const client of state.sessions.usedSince(state.saved))
    changes.push({ key: keys.session(entry.number, client), value: state.sessions.exportSession(client) });
  for (const { key, value } of changes) rows.put(key, value);
  state.expired.clear();
  state.saved = state.next;
  state.bytesSinceSaved = 0;
  entry.saved = state.saved;
  entry.expired = state.sessions.expired;
  entry.sessions = state.sessions.size;
  rows.put(keys.state(entry.number), writeState(entry));
}
