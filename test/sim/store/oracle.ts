/**
 * Judges a store by what its learners applied and what its clients were told. The log gives the order: each answer is compared with the model
 * at its place there, and the places with the times of the calls.
 */
import { createHash } from 'node:crypto';
import type { ReadableRows } from '../../../shared/machine/state-machine.ts';
import { Refusal } from '../../../shared/kv/errors.ts';
import { readHead } from '../../../shared/kv/head.ts';
import { numberAt } from '../../../shared/base/bytes.ts';
import { leasesOf } from '../../../shared/kv/leases.ts';
import { eventsOfMark } from '../../../shared/kv/marked-events.ts';
import { isBefore, marksOf, placeAfter } from '../../../shared/kv/marks.ts';
import { range, revisionHeader } from '../../../shared/kv/range.ts';
import { eventAt, keyValue } from '../../../shared/kv/reading.ts';
import { idIn, readEvent, rowKeys } from '../../../shared/kv/rows.ts';
import type { Event } from '../../../shared/kv/rows.ts';
import { atOnce } from '../../../shared/kv/steps.ts';
import { RangeRequest, RangeResponse } from '../../../shared/wire/gen-store/etcd/rpc.ts';
import { Command, Outcome, Result } from '../../../shared/wire/gen-store/synod/store/v1/store.ts';
import type { Request } from '../../../shared/wire/gen-store/synod/store/v1/store.ts';
import { StoreModel, text } from '../../linear/store/model.ts';
import type { Readable } from '../../linear/store/model.ts';
import { eventOf, whyNot } from '../../linear/store/watched.ts';
import type { Heard, Watch } from '../../linear/store/watched.ts';

/** One call of a client. */
export interface Call {
  readonly number: number;
  readonly at: number;
  /** The greatest slot that was known to any client when the call began. */
  readonly known: number;
  /** The greatest revision that its learner had shown by then. */
  readonly shown: number;
}

/** What a read gave, and how much of the log it had seen. */
export interface Read<Response = RangeResponse> {
  readonly next: number;
  readonly response: Response | Refusal;
}

/** What the answer to a change said. That to a renewal names an earlier revision. */
export type Told = Pick<Result, 'response'> & Partial<Pick<Result, 'revision'>>;

interface Logged {
  readonly slot: number;
  readonly result: Result;
}

export interface StoreOracleOptions {
  readonly now: () => number;
  readonly count: (what: string) => void;
  readonly violation: (text: string) => void;
  /** Clocks run up to so many times as fast or as slow. */
  readonly drift: number;
}

const ZERO = Uint8Array.of(0);
/** The rows of learners are compared after every so many slots. */
const COMPARED_SLOTS = 8;
/** Numbers of calls begin here: learners use small ones in their own requests. */
const FIRST_CALL = 1_000;
/** A clock that jumps costs a lease so much at most, or a quarter of its time. Milliseconds. */
const JUMP_MS = 1_000;
/** What a lease may live beyond its time, in all. Milliseconds. */
const LATE_MS = 8_000;

export class StoreOracle {
  readonly model = new StoreModel();
  readonly #options: StoreOracleOptions;
  readonly #calls: Call[] = [];
  /** By call: where its request took effect, and how. */
  readonly #logged = new Map<number, Logged>();
  /** Calls that were refused, and never had an effect. */
  readonly #never = new Set<number>();
  readonly #outcomes = new Map<number, string>();
  /** By the number of slots that are applied: the fingerprint of all rows. */
  readonly #rows = new Map<number, string>();
  /** What could be read after each command. */
  readonly #readable: (Readable & { readonly slot: number })[] = [];
  /** When somebody last asked for more time for a lease, and got it. */
  readonly #renewed = new Map<bigint, number>();
  readonly #jumps: number[] = [];
  readonly #shown = new Map<string, number>();
  #known = -1;
  /** The greatest revision that clients have heard of. */
  heard = 1;

  constructor(options: StoreOracleOptions) {
    this.#options = options;
  }

  // ── learners ───────────────────────────────────────────────────────────────────────────────────────────────────────────

  /** A learner applied a command. */
  applied(learner: string, slot: number, payload: Uint8Array, outcome: Uint8Array, rows: ReadableRows): void {
    const known = this.#outcomes.get(slot);
    if (known === undefined) {
      this.#outcomes.set(slot, text(outcome));
      this.#run(learner, slot, Command.decode(payload), Outcome.decode(outcome), rows);
    } else if (known !== text(outcome))
      this.#violation(`R11: ${learner} answers the command of the store in slot ${slot} in another way than the first`);
    if (slot % COMPARED_SLOTS === 0) this.#compare(learner, slot + 1, rows);
  }

  /** All rows of a learner, which has applied the slots below `next`. */
  #compare(learner: string, next: number, rows: ReadableRows): void {
    const hash = createHash('sha256');
    for (const { key, value } of rows.range(new Uint8Array(0))) hash.update(key).update(value);
    const digest = hash.digest('hex');
    const known = this.#rows.get(next);
    if (known === undefined) this.#rows.set(next, digest);
    else if (known !== digest) this.#violation(`R11: ${learner} has other rows of the store after ${next} slots`);
  }

  /** At the end: everything that can be read is there, and nothing else. */
  finish(learner: string, next: number, rows: ReadableRows): void {
    this.#compare(learner, next, rows);
    const { model } = this;
    // Another one is ahead by the last command.
    if (next <= (this.#readable.at(-1)?.slot ?? -1)) return;
    const all = RangeRequest.fromPartial({ key: ZERO, rangeEnd: ZERO });
    const keys = atOnce(range(rows, readHead(rows), all));
    const from = Math.max(1, model.compacted);
    const events = eventsOf(rows, from, model.revision).map(heardOf);
    const expected = model.changes(from, model.revision).map(eventOf);
    if (!isSameRange(keys, model.range(all, model)) || JSON.stringify(events) !== JSON.stringify(expected))
      this.#violation(`${learner} has other keys or events of the store in the end than there should be`);
  }

  #run(learner: string, slot: number, { requests }: Command, { results }: Outcome, rows: ReadableRows): void {
    for (const [at, given] of requests.entries()) {
      const [request, result] = asOneRenewal(given, results[at] && withPrevious(results[at], rows));
      const expected = this.model.run(request);
      if (result === undefined || !isSame(result, expected))
        this.#violation(
          `${learner} answers a ${String(request.request?.$case)} of the store in slot ${slot} with ${shown(result)}, not with ${shown(expected)}`,
        );
      this.#log(slot, request, result ?? expected);
    }
    this.#end(learner, slot, rows);
    const { revision, compacted } = this.model;
    this.#readable.push({ slot, revision, compacted });
  }

  #log(slot: number, { authRevision, request }: Request, result: Result): void {
    const call = this.#calls[Number(authRevision) - FIRST_CALL];
    if (call === undefined) return;
    const before = this.#logged.get(call.number);
    if (before !== undefined)
      this.#violation(`R12: a request took effect in slots ${before.slot} and ${slot} of the store`);
    if (this.#never.has(call.number))
      this.#violation(`R15: a request was refused with outcome none and took effect in slot ${slot} of the store`);
    this.#logged.set(call.number, { slot, result });
    const { response } = result;
    if (response?.$case === 'leaseGrant') this.#renewed.set(response.value.ID, call.at);
    if (response?.$case === 'leaseKeepAlive')
      this.#renewed.set(response.value.ID, Math.max(call.at, this.#renewed.get(response.value.ID) ?? 0));
    if (request?.$case === 'leaseRevoke' && result.error === '') this.#options.count('lease revoked');
  }

  /** Leases that the command ended, each with its keys at a revision of its own. */
  #end(learner: string, slot: number, rows: ReadableRows): void {
    const { model } = this;
    const { revision } = readHead(rows);
    const left = new Set(atOnce(leasesOf(rows, (_, { deadline }) => deadline)));
    const end = (lease: bigint): void => {
      this.#mayEnd(lease);
      model.end(lease);
    };
    while (model.revision < revision) {
      const lease = leaseAt(model, model.revision + 1, rows);
      if (lease === undefined || lease === 0n || left.has(lease))
        return this.#violation(
          `${learner} has changed a key in revision ${model.revision + 1} of the store, which nobody asked for`,
        );
      end(lease);
    }
    for (const lease of [...model.leases.keys()]) if (!left.has(lease)) end(lease);
    if (model.revision !== revision || left.size !== model.leases.size)
      this.#violation(
        `after slot ${slot}, ${learner} has revision ${revision} of the store and ${left.size} leases; there should be ${model.revision} and ${model.leases.size}`,
      );
  }

  /** No lease ends early, whoever measured its time. */
  #mayEnd(lease: bigint): void {
    const { now, drift, count } = this.#options;
    count('lease over');
    const since = this.#renewed.get(lease) ?? 0;
    const ttlMs = Number(this.model.leases.get(lease) ?? 0n) * 1_000;
    const jumps = this.#jumps.filter((at) => at >= since).length;
    const least = ttlMs / drift - jumps * Math.max(JUMP_MS, ttlMs / 4);
    const lived = now() - since;
    if (lived < least - 1)
      this.#violation(
        `a lease of ${ttlMs} ms ended ${lived.toFixed(0)} ms after somebody had asked for it, or for more time`,
      );
  }

  /** The clock of a learner jumped. */
  jumped(): void {
    this.#jumps.push(this.#options.now());
  }

  /** A lease that should have ended long ago. */
  get overdue(): bigint | undefined {
    const { now, drift } = this.#options;
    for (const [lease, ttl] of this.model.leases) {
      const lived = now() - (this.#renewed.get(lease) ?? 0);
      if (lived > Number(ttl) * 1_250 * drift + LATE_MS) return lease;
    }
    return undefined;
  }

  // ── clients ────────────────────────────────────────────────────────────────────────────────────────────────────────────

  /** A client calls a learner. */
  begin(learner: string): Call {
    const call = {
      number: FIRST_CALL + this.#calls.length,
      at: this.#options.now(),
      known: this.#known,
      shown: this.#shown.get(learner) ?? 1,
    };
    this.#calls.push(call);
    return call;
  }

  /** It was told the result of its request. */
  changed(learner: string, { number, known }: Call, result: Told | Refusal): void {
    const logged = this.#logged.get(number);
    // Some requests are refused by their form.
    if (logged === undefined && result instanceof Refusal && result.code === 'INVALID_ARGUMENT')
      return void this.#never.add(number);
    if (logged === undefined)
      return this.#violation(`${learner} answered a request that is in no command of the store`);
    const { slot, result: expected } = logged;
    const isRight =
      result instanceof Refusal
        ? expected.error === result.text
        : isSame(headless({ ...expected, error: '', ...result }), headless(expected));
    if (!isRight)
      this.#violation(`${learner} told a client another result than that of its request in slot ${slot} of the store`);
    if (slot <= known)
      this.#violation(
        `a request took effect in slot ${slot} of the store, and one in slot ${known} was answered before it began`,
      );
    this.#known = Math.max(this.#known, slot);
    this.#show(learner, Number(expected.revision));
    this.#options.count('store: answer');
  }

  /** It was told that its request had no effect and never will. */
  refused({ number }: Call): void {
    this.#never.add(number);
    if (this.#logged.has(number))
      this.#violation('R15: a request of the store took effect and was refused with outcome none');
  }

  read(learner: string, { known, shown: atLeast }: Call, request: RangeRequest, { next, response }: Read): void {
    const now = this.#readableAt(next);
    if (request.serializable && now.revision < atLeast)
      this.#violation(`${learner} shows revision ${now.revision} of the store, and has shown ${atLeast} before`);
    if (!request.serializable && next <= known)
      this.#violation(`R13: a read of the store misses slot ${known}, which a client knew before it began`);
    const expected = refusalOr(() => this.model.range(request, now));
    if (!isSameRange(withRevisionOnly(response), expected))
      this.#violation(
        `${learner} answers a read of the store after ${next} slots with ${shown(response)}, not with ${shown(expected)}`,
      );
    if (!request.serializable) this.#known = Math.max(this.#known, next - 1);
    this.#show(learner, now.revision);
    this.#options.count(response instanceof Refusal ? 'store: read refused' : 'store: read');
  }

  #show(learner: string, revision: number): void {
    this.#shown.set(learner, Math.max(revision, this.#shown.get(learner) ?? 1));
    this.heard = Math.max(this.heard, revision);
  }

  #readableAt(next: number): Readable {
    return this.#readable.findLast(({ slot }) => slot < next) ?? { revision: 1, compacted: -1 };
  }

  // ── watches ────────────────────────────────────────────────────────────────────────────────────────────────────────────

  /** A watch was told something. */
  watched(learner: string, watch: Watch, heard: Heard): void {
    const fault = whyNot(this.model, watch, heard);
    if (fault !== undefined) this.#violation(`${learner} ${fault}`);
    if (heard.kind === 'compacted') this.#options.count('watch: compacted');
    if (heard.kind === 'events') this.#options.count('watch: events');
    if (heard.kind === 'events' || heard.kind === 'progress') this.#show(learner, heard.revision);
  }

  #violation(what: string): void {
    this.#options.violation(what);
  }
}

/** An event as it is stored, in the words of `eventOf`. */
function heardOf({ revision, key, version, value, lease }: Event): string {
  return version === 0 ? `${revision} ${text(key)}` : `${revision} ${text(key)}=${text(value)} ${version} ${lease}`;
}

/** The events of these revisions, whether they have rows or a mark stands for them. */
function eventsOf(rows: ReadableRows, from: number, to: number): Event[] {
  const marks = [...marksOf(rows, from, to)];
  const stored = rows.range(rowKeys.event({ revision: from, sub: 0 }), rowKeys.event({ revision: to + 1, sub: 0 }));
  const unmarked = [...stored]
    .map(({ value }) => readEvent(value))
    .filter((event) => marks.every((mark) => isBefore(event, mark) || !isBefore(event, placeAfter(mark))));
  return [...unmarked, ...marks]
    .sort((a, b) => (isBefore(a, b) ? -1 : 1))
    .flatMap((item) => ('key' in item ? [item] : [...eventsOfMark(rows, item, item)]))
    .filter((event) => event !== undefined);
}

/** With the values that deletions by marks leave out, as their learner reads them afterwards. All deletions of a plan ask for them. */
function withPrevious(given: Result, rows: ReadableRows): Result {
  const result = Result.decode(Result.encode(given).finish());
  const { response, revision } = result;
  const marks = [...marksOf(rows, Number(revision), Number(revision))];
  for (const each of response?.$case === 'txn' ? response.value.responses.map((op) => op.response) : [response]) {
    if (each?.$case !== 'deleteRange' && each?.$case !== 'responseDeleteRange') continue;
    const mark = each.value.deleted > 0n ? marks.shift() : undefined;
    for (const event of mark === undefined ? [] : eventsOfMark(rows, mark, mark)) {
      const previous = event === undefined ? undefined : eventAt(rows, event.before);
      if (previous !== undefined) each.value.prevKvs.push(keyValue(previous.key, previous, previous.value));
    }
  }
  return result;
}

/** The lease whose end deleted a key in this revision. */
function leaseAt(model: StoreModel, revision: number, rows: ReadableRows): bigint | undefined {
  const [event] = eventsOf(rows, revision, revision);
  return event === undefined ? undefined : model.keys.get(text(event.key))?.lease;
}

function refusalOr(range: () => RangeResponse): RangeResponse | Refusal {
  try {
    return range();
  } catch (error) {
    if (error instanceof Refusal) return error;
    throw error;
  }
}

/** Handlers put their own headers above what the state machine says. */
function headless(result: Result): Result {
  const { response } = result;
  return {
    ...result,
    response: response && ({ ...response, value: { ...response.value, header: undefined } } as never),
  };
}

function withRevisionOnly(response: RangeResponse | Refusal): RangeResponse | Refusal {
  if (response instanceof Refusal) return response;
  return { ...response, header: revisionHeader(Number(response.header?.revision)) };
}

function isSame(a: Result, b: Result): boolean {
  return text(Result.encode(a).finish()) === text(Result.encode(b).finish());
}

function isSameRange(a: RangeResponse | Refusal, b: RangeResponse | Refusal): boolean {
  if (a instanceof Refusal || b instanceof Refusal)
    return a instanceof Refusal && b instanceof Refusal && a.text === b.text;
  return text(RangeResponse.encode(a).finish()) === text(RangeResponse.encode(b).finish());
}

function shown(value: unknown): string {
  if (value instanceof Refusal) return value.text;
  return JSON.stringify(value, (_, each: unknown) =>
    typeof each === 'bigint' ? Number(each) : each instanceof Uint8Array ? text(each) : each,
  );
}

/** The model knows etcd's requests, and a simulated client renews one lease on each stream. */
function asOneRenewal(request: Request, result: Result | undefined): [Request, Result | undefined] {
  if (request.request?.$case !== 'renew' || result?.response?.$case !== 'renew') return [request, result];
  const [ID, TTL] = [idIn(request.request.value, 0), BigInt(numberAt(result.response.value.ttls, 0))];
  return [
    { ...request, request: { $case: 'leaseKeepAlive', value: { ID } } },
    { ...result, response: { $case: 'leaseKeepAlive', value: { header: undefined, ID, TTL } } },
  ];
}
