/**
 * Builds histories of a correct store from sequential calls. Tests then corrupt them to verify that the checker
 * notices.
 */
import { requestOf, rangeOf } from '../../linear/store/requests.ts';
import type { StoreCall } from '../../linear/store/calls.ts';
import { newStoreHistory } from '../../linear/store/history.ts';
import type {
  TimedWatchReply,
  StoreHistory,
  StoreOperation,
  StoreRequest,
  CallResult,
} from '../../linear/store/history.ts';
import { isWithin, StoreModel } from '../../linear/store/model.ts';
import { eventOf } from '../../linear/store/watched.ts';

/** Milliseconds between two events of a history. */
const STEP_MS = 10;

export class Made {
  readonly history: StoreHistory = newStoreHistory();
  readonly #model = new StoreModel();
  #nowMs = 0;

  /** Performs and records one call. The optional second argument replaces the response that its client receives. */
  call(call: StoreCall, told?: CallResult): StoreOperation {
    const { operations } = this.history;
    const { revision } = this.#model;
    const request: StoreRequest =
      call.do === 'get'
        ? { $case: 'range', value: rangeOf(call, revision) }
        : requestOf(call, revision, String(operations.length));
    const calledMs = (this.#nowMs += STEP_MS);
    const answer = told ?? this.#answer(request);
    if (told !== undefined) this.#answer(request);
    const operation = { learner: 1, request, calledMs, returnedMs: (this.#nowMs += STEP_MS), told: answer };
    operations.push(operation);
    return operation;
  }

  pass(ms: number): void {
    this.#nowMs += ms;
  }

  /** Expires a lease. */
  end(lease: number): void {
    this.#model.end(BigInt(lease));
    this.#note();
  }

  /** Adds a watch that has received all events in its key range so far. */
  watch(key: string, end: string, learner = 1): void {
    const heard: TimedWatchReply[] = [];
    for (let revision = 2; revision <= this.#model.revision; revision++) {
      const events = this.#model.changes(revision, revision).filter((change) => isWithin(change.key, key, end));
      const each = { kind: 'events', events: events.map(eventOf), revision } as const;
      if (events.length > 0) heard.push({ learner, atMs: (this.#nowMs += STEP_MS), from: 1, heard: each });
    }
    const created = { learner, atMs: 0, from: 1, heard: { kind: 'created', revision: 1 } as const };
    this.history.watches.push({ name: `watch ${this.history.watches.length}`, key, end, heard: [created, ...heard] });
  }

  #answer(request: StoreRequest): CallResult {
    if (request.$case === 'lock' || request.$case === 'unlock') throw new Error('there are no locks here');
    const model = this.#model;
    if (request.$case === 'range') {
      const response = { $case: 'range', value: model.range(request.value, model) } as const;
      return { kind: 'answer', revision: model.revision, response };
    }
    const { error, revision, response } = model.run(request);
    this.#note();
    return error === '' ? { kind: 'answer', revision: Number(revision), response } : { kind: 'refusal', reason: error };
  }

  #note(): void {
    const { revision } = this.#model;
    if (revision > 1) this.history.changes.set(revision, this.#model.changes(revision, revision));
  }
}
