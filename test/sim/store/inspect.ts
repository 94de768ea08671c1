/**
 * Gives the oracle the internals of a store that clients cannot query. No other file of the simulator depends on a
 * store's internal structure.
 */
import { createHash } from 'node:crypto';
import { Answer } from '#shared/kv/answer.ts';
import type { Outcome } from '#shared/kv/apply.ts';
import { decodeChange } from '#shared/kv/command.ts';
import type { Change } from '#shared/kv/command.ts';
import { Refusal } from '#shared/kv/errors.ts';
import type { Event } from '#shared/kv/events.ts';
import { unpackIds } from '#shared/kv/leases.ts';
import { Reader } from '#shared/kv/reader.ts';
import { END_OF_ROWS } from '#shared/kv/rows.ts';
import type { StoreState } from '#shared/kv/state.ts';
import { atOnce, Pace } from '#shared/kv/steps.ts';
import { RangeResponse } from '#shared/wire/gen-store/etcd/rpc.ts';
import type { RangeRequest } from '#shared/wire/gen-store/etcd/rpc.ts';
import type { Request } from '../../linear/store/messages.ts';
import { text } from '../../linear/store/model.ts';

let isPausingOften = (): boolean => false;
const { isPauseAfter } = Pace.prototype;
Pace.prototype.isPauseAfter = function (this: Pace, bytes, rows): boolean {
  return isPauseAfter.call(this, bytes, rows) || isPausingOften();
};

/**
 * A store normally pauses a command only after hundreds of keys, but a plan has six. While `condition` holds, all
 * stores in this process pause at every opportunity, so that reads, saves, copies and crashes fall inside commands.
 * This is global, so a process must run one plan at a time.
 */
export function pauseOftenWhile(condition: () => boolean): void {
  isPausingOften = condition;
}

/**
 * The part of a request's result that every learner computes. Only the learner that answers the client builds the full
 * response.
 */
export interface Effect {
  readonly error: string;
  /** The revision of the store after the request; undefined for a refusal. */
  readonly revision: number | undefined;
  readonly changedKeys: number;
  /** Whether the comparisons of a transaction held. */
  readonly succeeded: boolean | undefined;
  /** The TTL of a renewed lease. */
  readonly ttl: number | undefined;
}

export interface Applied {
  /** The number of the client's call, which the simulator carries in the request's `authRevision` field. */
  readonly call: number;
  readonly request: Request;
  readonly effect: Effect;
}

export function listRequests({ requests, results }: Outcome): Applied[] {
  return requests.map((request, at) => {
    const result = results[at] ?? new Refusal('request is too large');
    const [error, done] = result instanceof Refusal ? [result.text] : ['', result];
    const { revision, changes: changedKeys = 0, branch, ttls } = done ?? {};
    const effect = { error, revision, changedKeys, succeeded: branch?.succeeded, ttl: ttls?.[0] };
    return { call: Number(request.authRevision), request: toEtcd(decodeChange(request)), effect };
  });
}

function toEtcd(change: Change): Request {
  // A simulated client renews one lease on each stream.
  if (change.$case === 'renew') return { $case: 'leaseKeepAlive', value: { ID: unpackIds(change.value)[0] as bigint } };
  return change as Request;
}

/** A store between two commands. */
export class InspectedStore {
  readonly #state: StoreState;

  constructor(state: StoreState) {
    this.#state = state;
  }

  get revision(): number {
    return this.#state.head.revision;
  }

  leases(): Set<bigint> {
    return new Set(Array.from(this.#state.live.leases.all(), ({ id }) => id));
  }

  /** Evaluates a range request. The response has no header. */
  range(request: RangeRequest): RangeResponse {
    const answer = new Answer();
    const fields = atOnce(answer.range(Reader.at(this.#state), request));
    return RangeResponse.decode(answer.finish(new Uint8Array(0), fields) as Buffer);
  }

  /** The stored events of these revisions, both included, in the format of `eventOf`. */
  events(from: number, to: number): string[] {
    return this.#events(from, to).map(({ revision, key, version, value, lease }) =>
      version === 0 ? `${revision} ${text(key)}` : `${revision} ${text(key)}=${text(value)} ${version} ${lease}`,
    );
  }

  firstKeyChangedIn(revision: number): string | undefined {
    const [event] = this.#events(revision, revision);
    return event && text(event.key);
  }

  hashRows(): string {
    const hash = createHash('sha256');
    for (const { key, value } of this.#state.rows.range(new Uint8Array(0), END_OF_ROWS)) hash.update(key).update(value);
    return hash.digest('hex');
  }

  #events(from: number, to: number): Event[] {
    return [...this.#state.live.events.between({ revision: from, sub: 0 }, { revision: to + 1, sub: 0 })];
  }
}
