/**
 * The session table of one log (R12). It deduplicates retries by deciding which of the log's entries take effect. The
 * table depends only on the entries applied so far, so all learners make the same decisions, and so does a leader that
 * applies the entries it sends.
 *
 * A command's sequence number is compared with its session's floor, the highest number that the client has
 * acknowledged:
 *
 *   number ≤ floor            refused as `below-window`: the client already has the response
 *   floor < number ≤ floor+W  applied the first time, and afterwards a `duplicate` of that first slot
 *   number > floor+W          refused as `above-window`
 *
 * W is `LIMITS.sessionWindow`. A command that takes effect raises the floor to the number that it acknowledges, and is
 * checked against that raised window. A refused entry changes nothing, not even the least-recently-used order.
 *
 * An ordered session also refuses a number while a lower one above the floor has not taken effect. A command with a
 * request id is deduplicated by that id as well (`requests.ts`).
 *
 * The table keeps a short checksum of each value beside its slot, so that `lookup` can tell a retry from a different
 * value under the same number. The checksum is not replicated state: `apply` ignores it, learners do not compare it,
 * and tables saved by older versions lack it.
 */
import { InvariantError, assert, assertNever } from '#shared/base/assert.ts';
import { LIMITS } from '#shared/base/limits.ts';
import { ByteReader, ByteWriter } from './bytes.ts';
import type { Command, Entry, OpenSession, Request, UnknownEntry } from './entry.ts';
import { Requests } from './requests.ts';
import { Session } from './session.ts';
import { NO_SUM, SUM_BYTES, sumOf } from './sum.ts';

/**
 * The reasons why an entry of a session has no effect.
 * - `session-unknown`: the session was never opened in this log, so the command never took effect.
 * - `session-expired`: the session has expired, so it is unknown whether the command took effect earlier.
 * - `below-window`: the client has acknowledged this sequence number; it may have taken effect.
 * - `above-window`: the sequence number is too far ahead; it did not take effect.
 * The other three refuse only this attempt, and imply nothing about other attempts with the same number.
 */
export const SESSION_REFUSALS = [
  'session-unknown',
  'session-expired',
  'below-window',
  'above-window',
  'out-of-order',
  'request-id-reused',
  'too-many-request-ids',
] as const;
export type SessionRefusal = (typeof SESSION_REFUSALS)[number];

/** What an entry did when it was applied. `duplicate` names the slot where the number took effect. */
export type Applied =
  | { readonly kind: 'no-op' }
  | { readonly kind: 'decree' }
  /** The session is open. If `session` is below this entry's slot, an earlier entry had already opened it. */
  | { readonly kind: 'opened'; readonly session: number }
  | { readonly kind: 'applied' }
  | { readonly kind: 'duplicate'; readonly slot: number }
  | { readonly kind: 'refused'; readonly reason: SessionRefusal };

/** The result of looking up a proposal that has not been applied yet. */
export type Known =
  | { readonly kind: 'new' }
  | { readonly kind: 'known'; readonly slot: number }
  /** A different value took effect under this sequence number, in `slot`. The proposed value never will. */
  | { readonly kind: 'taken'; readonly slot: number }
  /** A different value took effect under this request id, in `slot`. */
  | { readonly kind: 'id-taken'; readonly slot: number }
  | { readonly kind: 'refused'; readonly reason: Exclude<SessionRefusal, 'request-id-reused'> };

export interface SessionLimits {
  /** How far above its floor a session's sequence numbers may be. Default `LIMITS.sessionWindow`. */
  readonly window: number;
  /** Maximum number of open sessions in one log. Default `LIMITS.sessionsMax`. */
  readonly sessionsMax: number;
  /** Maximum number of remembered request ids in one log. Default `LIMITS.requestsMax`. */
  readonly requestsMax?: number;
}

/** The format version of an exported table. */
const VERSION = 4;
/** An export yields after writing this many sessions. */
const PAUSE_SESSIONS = 16;
/** An import yields after reading this many bytes. */
const PAUSE_BYTES = 128 * 1024;
const NO_OP: Applied = { kind: 'no-op' };
const DECREE: Applied = { kind: 'decree' };
const APPLIED: Applied = { kind: 'applied' };
const NEW: Known = { kind: 'new' };
const REFUSED = Object.fromEntries(SESSION_REFUSALS.map((reason) => [reason, { kind: 'refused', reason }])) as {
  readonly [Reason in SessionRefusal]: { readonly kind: 'refused'; readonly reason: Reason };
};

export class Sessions {
  /**
   * Whether to record a checksum of each command. Stores need none: only learners propose to them, and a learner never
   * reuses a sequence number.
   */
  recordsChecksums = true;
  /** Called with the client id and the session number when a session expires. */
  onExpired: (client: string, number: number) => void = () => undefined;
  /** The log's request ids. Only `apply` and the code that loads a table may change them. */
  readonly requests = new Requests();

  readonly #limits: SessionLimits;
  #next = 0;
  /** The greatest number of an expired session, −1 if none has expired. */
  #expired = -1;
  readonly #open = new Map<string, Session>();
  /**
   * The ends of the least-recently-used list. It is sorted by `used`, which is unique, because a slot uses only one
   * session.
   */
  #oldest: Session | undefined = undefined;
  #newest: Session | undefined = undefined;
  /** The sums of the hashes of all sessions. They reflect the entries below the slot `#marked`. */
  #mark0 = 0;
  #mark1 = 0;
  #marked = 0;
  #bytes = 0;
  /**
   * One callback for each running export. It serializes a session at once, unless that export has done so, and is
   * called before the session changes.
   */
  readonly #exports = new Set<(session: Session) => void>();

  constructor(limits: SessionLimits = LIMITS_OF_A_LOG) {
    this.#limits = limits;
  }

  /** All slots below this one are applied. */
  get next(): number {
    return this.#next;
  }

  /** Number of open sessions. */
  get size(): number {
    return this.#open.size;
  }

  /** Approximate memory of the table in bytes. */
  get bytes(): number {
    return 500 + this.#bytes + this.requests.bytes;
  }

  /** The greatest number of an expired session, or −1 if none has expired. This is part of the replicated state. */
  get expired(): number {
    return this.#expired;
  }

  /**
   * Applies the entry of the next slot. Throws an InvariantError for any other slot (R11: in order, without gaps) and for an entry of an
   * unknown kind, which must not be skipped.
   */
  apply(slot: number, entry: Entry | UnknownEntry): Applied {
    assert(slot === this.#next, 'R11', () => `slot ${slot} is applied where ${this.#next} is next`);
    switch (entry.kind) {
      case 'no-op':
        this.#next++;
        return NO_OP;
      case 'decree':
        this.#next++;
        return DECREE;
      case 'open-session':
        this.#next++;
        return this.#openSession(slot, entry);
      case 'command':
        this.#next++;
        return this.#command(slot, entry);
      case 'unknown':
        throw new InvariantError(
          `R11: slot ${slot} holds an entry of kind ${entry.number}, which this version does not know; it is never skipped`,
        );
      default:
        return assertNever(entry);
    }
  }

  /**
   * Predicts what `apply` would decide for a proposal, without changing the table. `acknowledged` is the number that
   * the proposal would acknowledge. The result can be `taken` only if `value` is given.
   */
  lookup(
    client: string,
    session: number,
    sequence: number,
    acknowledged = 0,
    value?: Uint8Array,
    request?: Request,
  ): Known {
    const found = this.#find(client, session);
    if (found === undefined) return REFUSED[this.#missing(session)];
    const slot = found.slotOf(sequence);
    if (slot >= 0) return { kind: isOther(found.sumOf(sequence), value) ? 'taken' : 'known', slot };
    const refusal = this.#outside(found, sequence, acknowledged);
    if (refusal !== undefined) return REFUSED[refusal];
    return request === undefined ? NEW : this.#lookupRequest(request);
  }

  /** The number of the client's open session, undefined if it has none. */
  sessionOf(client: string): number | undefined {
    return this.#open.get(client)?.number;
  }

  /**
   * Returns the client ids of all sessions used in or after `slot`, latest first. Every change to a session counts as a
   * use.
   */
  usedSince(slot: number): string[] {
    const clients: string[] = [];
    for (let s = this.#newest; s !== undefined && s.used >= slot; s = s.older) clients.push(s.client);
    return clients;
  }

  /**
   * A fingerprint of 64 bits, not cryptographic, for the digest of the log. The cost depends
   * only on what changed since the last call.
   */
  fingerprint(): Uint8Array {
    for (let s = this.#newest; s !== undefined && s.used >= this.#marked; s = s.older) {
      this.#addMarks(-s.mark0, -s.mark1);
      s.updateHash();
      this.#addMarks(s.mark0, s.mark1);
    }
    this.#marked = this.#next;
    const out = new DataView(new ArrayBuffer(this.requests.size === 0 ? 28 : 32));
    if (this.requests.size > 0) out.setUint32(28, this.requests.sum);
    out.setUint32(0, this.#mark0);
    out.setUint32(4, this.#mark1);
    out.setUint32(8, this.#open.size);
    out.setFloat64(12, this.#expired);
    out.setFloat64(20, this.#next);
    return new Uint8Array(out.buffer);
  }

  /**
   * Serializes the whole table. Equal tables give equal bytes, provided that they have all their checksums. Entries may
   * be applied while the generator yields: the result is a snapshot as of its first step. Run it to its end.
   */
  *export(): Generator<void, Uint8Array> {
    const head = new ByteWriter()
      .varint(VERSION)
      .varint(this.#next)
      .varint(this.#expired + 1)
      .varint(this.size);
    const rows: Uint8Array[] = [head.done()];
    const sums: Uint8Array[] = [];
    const requests = this.requests.export();
    const unwritten = new Map<Session, number>();
    for (let s = this.#oldest; s !== undefined; s = s.newer) unwritten.set(s, unwritten.size);
    const write = (session: Session): void => {
      const at = unwritten.get(session);
      if (at === undefined) return;
      unwritten.delete(session);
      const to = new ByteWriter();
      session.write(to);
      to.varint(Number(session.isOrdered));
      const { length } = to.done();
      session.writeSums(to);
      rows[1 + at] = to.done().subarray(0, length);
      sums[at] = to.done().subarray(length);
    };
    this.#exports.add(write);
    try {
      for (const session of unwritten.keys()) {
        write(session);
        if (unwritten.size % PAUSE_SESSIONS === 0) yield;
      }
    } finally {
      this.#exports.delete(write);
    }
    return yield* joinedInSteps([...rows, ...sums, requests]);
  }

  /** Reads the output of `export`. Throws INVALID_ARGUMENT if the bytes are damaged or of another version. */
  static import(bytes: Uint8Array, limits: SessionLimits = LIMITS_OF_A_LOG): Sessions {
    const steps = Sessions.importInSteps(bytes, limits);
    let step = steps.next();
    while (step.done !== true) step = steps.next();
    return step.value;
  }

  /** Like `import`, but yields now and then. */
  static *importInSteps(
    bytes: Uint8Array,
    limits: SessionLimits = LIMITS_OF_A_LOG,
  ): Generator<void, Sessions, undefined> {
    const from = new ByteReader(bytes, 'a session table');
    let pausedAt = 0;
    function* pause(): Generator<void, void> {
      if (from.at - pausedAt < PAUSE_BYTES) return;
      pausedAt = from.at;
      yield;
    }
    const version = from.varint();
    if (version !== VERSION) throw from.fault(`has format ${version}; this version of Synod reads ${String(VERSION)}`);
    const next = from.varint();
    const expired = from.varint() - 1;
    const rows: Session[] = [];
    const count = from.varint();
    if (count > limits.sessionsMax) throw from.fault(`has ${count} sessions; the limit is ${limits.sessionsMax}`);
    let numbers = 0;
    while (rows.length < count) {
      const row = Session.read(from, limits.window);
      row.isOrdered = from.varint() === 1;
      numbers += row.size;
      if (numbers > next) throw from.fault(`has ${numbers} numbers that took effect in only ${next} slots`);
      rows.push(row);
      yield* pause();
    }
    for (const row of rows) {
      row.readSums(from);
      yield* pause();
    }
    const table = Sessions.#of(next, expired, rows, limits);
    yield* table.requests.import(from.rest());
    return table;
  }

  /** Serializes the client's session as a row. Returns undefined if the client has no open session. */
  exportSession(client: string): Uint8Array | undefined {
    const session = this.#open.get(client);
    if (session === undefined) return undefined;
    const to = new ByteWriter();
    session.write(to);
    // The stored row format has unused padding here.
    to.raw(new Uint8Array(SUM_BYTES * session.size));
    session.writeSums(to);
    if (session.isOrdered) to.varint(1);
    return to.done().slice();
  }

  /**
   * Rebuilds a table from rows that `exportSession` wrote after all slots below `next` were applied. The rows may come
   * in any order. Yields now and then.
   */
  static *fromRowsInSteps(
    next: number,
    expired: number,
    rows: Iterable<Uint8Array>,
    limits: SessionLimits = LIMITS_OF_A_LOG,
  ): Generator<void, Sessions, undefined> {
    const sessions: Session[] = [];
    let bytes = 0;
    for (const row of rows) {
      const from = new ByteReader(row, 'a session');
      const session = Session.read(from, limits.window);
      // Rows written by Synod 0.1.0 end here, without padding and checksums.
      if (!from.ended) from.raw(SUM_BYTES * session.size);
      if (!from.ended) session.readSums(from);
      session.isOrdered = !from.ended;
      if (sessions.push(session) > limits.sessionsMax)
        throw from.fault(`is one more than the ${limits.sessionsMax} that a log can have`);
      bytes += row.length;
      if (bytes < PAUSE_BYTES) continue;
      bytes = 0;
      yield;
    }
    sessions.sort((a, b) => a.used - b.used);
    return Sessions.#of(next, expired, sessions, limits);
  }

  static #of(next: number, expired: number, rows: readonly Session[], limits: SessionLimits): Sessions {
    const table = new Sessions(limits);
    table.#next = next;
    table.#expired = expired;
    for (const row of rows) {
      const inOrder = row.used > (table.#newest?.used ?? -1) && row.used < next;
      if (!inOrder || table.#open.has(row.client))
        throw new ByteReader(new Uint8Array(0), 'a session table').fault(
          `holds the session of client ${row.client}, used in slot ${row.used}, twice or out of order`,
        );
      table.#open.set(row.client, row);
      table.#append(row);
      table.#bytes += row.bytes;
    }
    return table;
  }

  #openSession(slot: number, { client, isOrdered }: OpenSession): Applied {
    const open = this.#open.get(client);
    if (open !== undefined) {
      // Opening is idempotent while the session is open: a retry gets the number of the first opening.
      this.#use(open, slot);
      return { kind: 'opened', session: open.number };
    }
    if (this.#open.size >= this.#limits.sessionsMax) this.#expireOldest();
    const session = new Session(client, slot, slot);
    session.isOrdered = isOrdered === true;
    this.#open.set(client, session);
    this.#append(session);
    this.#bytes += session.bytes;
    return { kind: 'opened', session: slot };
  }

  #command(slot: number, command: Command): Applied {
    const { sequence, acknowledged, request } = command;
    const session = this.#find(command.client, command.session);
    if (session === undefined) return REFUSED[this.#missing(command.session)];
    const first = session.slotOf(sequence);
    if (first >= 0) {
      this.#use(session, slot);
      return { kind: 'duplicate', slot: first };
    }
    const refusal = this.#outside(session, sequence, acknowledged);
    if (refusal !== undefined) return REFUSED[refusal];
    const repeated = request && this.#applyRequest(slot, request);
    if (repeated !== undefined) return repeated;
    this.#use(session, slot);
    this.#bytes -= session.bytes;
    session.raise(floorAfter(session, sequence, acknowledged));
    session.record(sequence, slot, this.recordsChecksums ? sumOf(command.payload) : NO_SUM);
    this.#bytes += session.bytes;
    return APPLIED;
  }

  #lookupRequest({ tag, forgetBelow }: Request): Known {
    const earlier = this.requests.find(tag);
    if (earlier !== undefined) return { kind: earlier.isSameValue ? 'known' : 'id-taken', slot: earlier.slot };
    const isFull = this.requests.sizeFrom(forgetBelow) >= (this.#limits.requestsMax ?? LIMITS.requestsMax);
    return isFull ? REFUSED['too-many-request-ids'] : NEW;
  }

  /**
   * Records a new request id and returns undefined. If the command must not take effect, returns its outcome instead.
   */
  #applyRequest(slot: number, request: Request): Applied | undefined {
    const known = this.#lookupRequest(request);
    if (known.kind === 'known') return { kind: 'duplicate', slot: known.slot };
    if (known.kind !== 'new') return known.kind === 'refused' ? known : REFUSED['request-id-reused'];
    this.requests.forget(request.forgetBelow);
    this.requests.add(request.tag, slot);
    return undefined;
  }

  /** Finds a session by client id and session number. A later session of the same client does not match. */
  #find(client: string, number: number): Session | undefined {
    const session = this.#open.get(client);
    return session?.number === number ? session : undefined;
  }

  /**
   * Classifies a session number that is not in the table. One above all expired numbers was never opened; any other may
   * have expired.
   */
  #missing(number: number): 'session-expired' | 'session-unknown' {
    return number <= this.#expired ? 'session-expired' : 'session-unknown';
  }

  #outside(
    session: Session,
    sequence: number,
    acknowledged: number,
  ): 'below-window' | 'above-window' | 'out-of-order' | undefined {
    if (sequence <= session.floor) return 'below-window';
    const floor = floorAfter(session, sequence, acknowledged);
    if (sequence > LIMITS.sequenceMax || sequence > floor + this.#limits.window) return 'above-window';
    if (session.isOrdered && sequence > Math.max(floor, session.floor + session.size) + 1) return 'out-of-order';
    return undefined;
  }

  #expireOldest(): void {
    const oldest = this.#oldest;
    if (oldest === undefined) return;
    this.#detach(oldest);
    this.#open.delete(oldest.client);
    this.#bytes -= oldest.bytes;
    this.#addMarks(-oldest.mark0, -oldest.mark1);
    this.#expired = Math.max(this.#expired, oldest.number);
    this.onExpired(oldest.client, oldest.number);
  }

  /**
   * Marks a session as most recently used. Call this before changing it, so that running exports serialize its old
   * state.
   */
  #use(session: Session, slot: number): void {
    for (const write of this.#exports) write(session);
    session.used = slot;
    if (this.#newest === session) return;
    this.#detach(session);
    this.#append(session);
  }

  #append(session: Session): void {
    session.older = this.#newest;
    session.newer = undefined;
    if (this.#newest === undefined) this.#oldest = session;
    else this.#newest.newer = session;
    this.#newest = session;
  }

  #detach(session: Session): void {
    if (session.older === undefined) this.#oldest = session.newer;
    else session.older.newer = session.newer;
    if (session.newer === undefined) this.#newest = session.older;
    else session.newer.older = session.older;
  }

  #addMarks(mark0: number, mark1: number): void {
    this.#mark0 = (this.#mark0 + mark0) >>> 0;
    this.#mark1 = (this.#mark1 + mark1) >>> 0;
  }
}

const LIMITS_OF_A_LOG: SessionLimits = { window: LIMITS.sessionWindow, sessionsMax: LIMITS.sessionsMax };

function* joinedInSteps(pieces: readonly Uint8Array[]): Generator<void, Uint8Array> {
  const all = new Uint8Array(pieces.reduce((sum, { length }) => sum + length, 0));
  let at = 0;
  for (const [count, piece] of pieces.entries()) {
    all.set(piece, at);
    at += piece.length;
    if (count % PAUSE_SESSIONS === PAUSE_SESSIONS - 1) yield;
  }
  return all;
}

/** Whether `value` certainly differs from the value whose checksum is `sum`. False if either is missing. */
function isOther(sum: number, value: Uint8Array | undefined): boolean {
  return value !== undefined && sum !== NO_SUM && sum !== sumOf(value);
}

/**
 * Returns the session's floor after `sequence` takes effect. The floor never falls, and stays below `sequence`, whose
 * response the client still awaits.
 */
function floorAfter(session: Session, sequence: number, acknowledged: number): number {
  return Math.max(session.floor, Math.min(acknowledged, sequence - 1));
}
