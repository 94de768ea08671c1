/**
 * The oracle for the store. It runs a model on the requests in log order, compares each response with the model's state
 * at that slot, and checks that the order of slots agrees with the real-time order of the calls.
 */
import { Refusal } from '#shared/kv/errors.ts';
import { RangeRequest } from '#shared/wire/gen-store/etcd/rpc.ts';
import type { RangeResponse } from '#shared/wire/gen-store/etcd/rpc.ts';
import { plain } from '../../linear/store/judge.ts';
import type { Request, Result } from '../../linear/store/messages.ts';
import { StoreModel } from '../../linear/store/model.ts';
import type { Readable } from '../../linear/store/model.ts';
import { eventOf, whyNot } from '../../linear/store/watched.ts';
import type { WatchReply, Watch } from '../../linear/store/watched.ts';
import type { Applied, Effect, InspectedStore } from './inspect.ts';
import type { OldCommands } from './old-commands.ts';

/** One call of a client. */
export interface Call {
  readonly number: number;
  readonly at: number;
  /** The greatest slot that was known to any client when the call began. */
  readonly known: number;
  /** The greatest revision that the called learner had returned to any client when the call began. */
  readonly shown: number;
}

/** A read's response, and `next`, the number of slots that its learner had applied. */
export interface Read<Response = RangeResponse> {
  readonly next: number;
  /**
   * The current and compacted revisions that the learner had published. In the middle of a command, they are ahead of
   * `next`.
   */
  readonly readable: Readable;
  readonly response: Response | Refusal;
}

/**
 * The response to a write request. `revision` is left out for a lease renewal, whose response carries an earlier
 * revision.
 */
export type WriteResponse = Pick<Result, 'response'> & Partial<Pick<Result, 'revision'>>;

interface Logged {
  readonly slot: number;
  readonly result: Result;
}

export interface StoreOracleOptions {
  readonly now: () => number;
  readonly count: (what: string) => void;
  readonly violation: (text: string) => void;
  /** Maximum factor by which a node's clock runs fast or slow. */
  readonly drift: number;
  readonly oldCommands: OldCommands;
}

const ZERO = Uint8Array.of(0);
/** The learners' rows are compared once every this many slots. */
const COMPARED_SLOTS = 8;
/** The number of the first call. Learners put small numbers in the same field of their own requests. */
const FIRST_CALL = 1_000;
/** A clock jump may shorten a lease by at most this many milliseconds, or by a quarter of its TTL if that is more. */
const JUMP_MS = 1_000;
/** Total milliseconds of slack by which a lease may outlive its TTL. */
const LATE_MS = 8_000;

export class StoreOracle {
  readonly model = new StoreModel();
  readonly #options: StoreOracleOptions;
  readonly #calls: Call[] = [];
  /** By call number: the slot in which the request took effect, and the model's result. */
  readonly #logged = new Map<number, Logged>();
  /** Numbers of the calls that were refused as having no effect. They must never appear in the log. */
  readonly #never = new Set<number>();
  readonly #outcomes = new Map<number, string>();
  /** The hash of all the store's rows, by the number of applied slots. */
  readonly #rows = new Map<number, string>();
  /** The current and compacted revisions after each request and after each lease expiry. */
  readonly #readable: (Readable & { readonly slot: number })[] = [];
  /** The slot of the last command that the model has run. */
  #lastSlot = -1;
  /**
   * Deferred checks. A response sent in the middle of a command can be checked only after some learner has finished
   * that command.
   */
  readonly #deferred: { readonly isDue: () => boolean; readonly judge: () => void }[] = [];
  /** By lease id: the start time of the latest call that granted or renewed the lease. */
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

  /**
   * Checks a command that a learner has applied: against the model if this learner is the first, and otherwise against
   * the first learner.
   */
  applied(learner: string, slot: number, requests: readonly Applied[], store: InspectedStore): void {
    const outcome = shown(requests.map(({ effect }) => effect));
    const known = this.#outcomes.get(slot);
    if (known === undefined) {
      this.#outcomes.set(slot, outcome);
      this.#run(learner, slot, requests, store);
    } else if (known !== outcome)
      this.#violation(`R11: ${learner} answers the command of the store in slot ${slot} in another way than the first`);
    if (slot % COMPARED_SLOTS === 0) this.#compare(learner, slot + 1, store);
  }

  /** Checks that all learners have identical rows after applying the slots below `next`. */
  #compare(learner: string, next: number, store: InspectedStore): void {
    const digest = store.hashRows();
    const known = this.#rows.get(next);
    if (known === undefined) this.#rows.set(next, digest);
    else if (known !== digest) this.#violation(`R11: ${learner} has other rows of the store after ${next} slots`);
  }

  /** Checks at the end of a run that a learner's revision, keys and events equal the model's. */
  finish(learner: string, next: number, store: InspectedStore): void {
    this.#compare(learner, next, store);
    const { model } = this;
    // The model already includes a command that this learner has not applied, so the two cannot be compared.
    if (next <= this.#lastSlot) return;
    this.#runOld(next);
    const all = RangeRequest.fromPartial({ key: ZERO, rangeEnd: ZERO });
    const from = Math.max(1, model.compacted);
    const found = [store.revision, store.range(all), store.events(from, Number.MAX_SAFE_INTEGER - 1)];
    const keys = { ...model.range(all, model), header: undefined };
    if (shown(found) !== shown([model.revision, keys, model.changes(from, model.revision).map(eventOf)]))
      this.#violation(`${learner} has other keys or events of the store in the end than there should be`);
  }

  /** Whether any response is still waiting for a deferred check. */
  get hasDeferred(): boolean {
    return this.#deferred.length > 0;
  }

  #run(learner: string, slot: number, requests: readonly Applied[], store: InspectedStore): void {
    this.#runOld(slot);
    for (const { call, request, effect } of requests) {
      const expected = this.#runRequest(slot, call, request);
      if (shown(effect) !== shown(expected))
        this.#violation(
          `${learner} applies a ${request.$case} of the store in slot ${slot} with ${shown(effect)}, not with ${shown(expected)}`,
        );
    }
    this.#end(learner, slot, store);
    this.#lastSlot = slot;
    for (const { isDue, judge } of this.#deferred.splice(0)) this.#judgeWhen(isDue, judge);
  }

  /** Commands of version 9 take effect until the first newer one has converted the store, and have no effect after it. */
  #runOld(below: number): void {
    const isConverted = this.#lastSlot >= 0;
    for (const { slot, call, request } of this.#options.oldCommands.takeBelow(below)) {
      if (!isConverted) this.#runRequest(slot, call, request);
      this.#options.count(`store: old command ${isConverted ? 'after' : 'before'} the conversion`);
    }
  }

  #runRequest(slot: number, call: number, request: Request): Effect {
    const { model } = this;
    const before = model.revision;
    const result = model.run(request);
    this.#log(slot, call, request, result);
    this.#publish(slot);
    const { error, response } = result;
    return {
      error,
      revision: error === '' ? model.revision : undefined,
      changedKeys: request.$case === 'leaseRevoke' ? 0 : model.changes(before + 1, model.revision).length,
      succeeded: response?.$case === 'txn' ? response.value.succeeded : undefined,
      ttl: response?.$case === 'leaseKeepAlive' ? Number(response.value.TTL) : undefined,
    };
  }

  #publish(slot: number): void {
    const { revision, compacted } = this.model;
    this.#readable.push({ slot, revision, compacted });
  }

  #judgeWhen(isDue: () => boolean, judge: () => void): void {
    if (isDue()) judge();
    else this.#deferred.push({ isDue, judge });
  }

  #log(slot: number, number: number, request: Request, result: Result): void {
    const call = this.#calls[number - FIRST_CALL];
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
    if (request.$case === 'leaseRevoke' && result.error === '') this.#options.count('lease revoked');
  }

  /**
   * Expires in the model the leases that the learner expired in this command. Each lease's keys are deleted in a
   * revision of their own.
   */
  #end(learner: string, slot: number, store: InspectedStore): void {
    const { model } = this;
    const { revision } = store;
    const left = store.leases();
    const end = (lease: bigint): void => {
      this.#mayEnd(lease);
      model.end(lease);
      this.#publish(slot);
    };
    while (model.revision < revision) {
      const lease = model.keys.get(store.firstKeyChangedIn(model.revision + 1) ?? '')?.lease;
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

  /** Checks that a lease did not expire before its TTL, allowing for clock drift and clock jumps. */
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

  /** Records that a learner's clock has jumped. */
  jumped(): void {
    this.#jumps.push(this.#options.now());
  }

  /** The id of a lease that should have expired long ago, if there is one. */
  get overdue(): bigint | undefined {
    const { now, drift } = this.#options;
    for (const [lease, ttl] of this.model.leases) {
      const lived = now() - (this.#renewed.get(lease) ?? 0);
      if (lived > Number(ttl) * 1_250 * drift + LATE_MS) return lease;
    }
    return undefined;
  }

  // ── clients ────────────────────────────────────────────────────────────────────────────────────────────────────────────

  /** Records the start of a client's call to a learner. */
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

  /** Checks the response that a client received to a write request. */
  changed(learner: string, { number, known }: Call, result: WriteResponse | Refusal): void {
    const logged = this.#logged.get(number);
    // A malformed request is refused before it reaches the log.
    if (logged === undefined && result instanceof Refusal && result.code === 'INVALID_ARGUMENT')
      return void this.#never.add(number);
    if (logged === undefined)
      return this.#violation(`${learner} answered a request that is in no command of the store`);
    const { slot, result: expected } = logged;
    const isRight =
      result instanceof Refusal
        ? expected.error === result.text
        : shown(headless({ ...expected, error: '', ...result })) === shown(headless(expected));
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

  /** R15: records that a call was refused with outcome 'none', so its request must never take effect. */
  refused({ number }: Call): void {
    this.#never.add(number);
    if (this.#logged.has(number))
      this.#violation('R15: a request of the store took effect and was refused with outcome none');
  }

  read(learner: string, { known, shown: atLeast }: Call, request: RangeRequest, read: Read): void {
    const { next, readable, response } = read;
    const isAt = ({ revision, compacted }: Readable): boolean =>
      revision === readable.revision && compacted === readable.compacted;
    const isInCommand = !isAt(this.#readableAt(next));
    if (request.serializable && readable.revision < atLeast)
      this.#violation(`${learner} shows revision ${readable.revision} of the store, and has shown ${atLeast} before`);
    if (!request.serializable && next <= known)
      this.#violation(`R13: a read of the store misses slot ${known}, which a client knew before it began`);
    const judge = (): void => {
      if (isInCommand && !this.#readable.some((each) => each.slot === next && isAt(each)))
        return this.#violation(
          `${learner} shows ${shown(readable)} after ${next} slots, which the store never had there`,
        );
      const expected = refusalOr(() => this.model.range(request, readable));
      if (shown(response) !== shown(expected))
        this.#violation(
          `${learner} answers a read of the store after ${next} slots with ${shown(response)}, not with ${shown(expected)}`,
        );
    };
    this.#judgeWhen(() => !isInCommand || this.#lastSlot >= next, judge);
    if (!request.serializable) this.#known = Math.max(this.#known, isInCommand ? next : next - 1);
    this.#show(learner, readable.revision);
    if (isInCommand) this.#options.count('store: read within a command');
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

  /** Checks a response that a watch received. */
  watched(learner: string, watch: Watch, heard: WatchReply): void {
    const { model } = this;
    const judge = (): void => {
      const fault = whyNot(model, watch, heard);
      if (fault !== undefined) this.#violation(`${learner} ${fault}`);
    };
    this.#judgeWhen(() => heard.revision <= (heard.kind === 'compacted' ? model.compacted : model.revision), judge);
    if (heard.kind === 'compacted') this.#options.count('watch: compacted');
    if (heard.kind === 'events') this.#options.count('watch: events');
    if (heard.kind === 'events' || heard.kind === 'progress') this.#show(learner, heard.revision);
  }

  #violation(what: string): void {
    this.#options.violation(what);
  }
}

function refusalOr(range: () => RangeResponse): RangeResponse | Refusal {
  try {
    return range();
  } catch (error) {
    if (error instanceof Refusal) return error;
    throw error;
  }
}

/** Removes the response header before a comparison, because handlers add their own to the state machine's result. */
function headless(result: Result): Result {
  const { response } = result;
  return {
    ...result,
    response: response && ({ ...response, value: { ...response.value, header: undefined } } as never),
  };
}

/** Formats a message as JSON with sorted fields, so that equal messages give equal text. */
function shown(value: unknown): string {
  if (value instanceof Refusal) return value.text;
  return JSON.stringify(plain(value), (_, each: unknown) =>
    typeof each === 'object' && each !== null && !Array.isArray(each)
      ? Object.fromEntries(Object.entries(each).sort(([a], [b]) => (a < b ? -1 : 1)))
      : each,
  );
}
