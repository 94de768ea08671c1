/** Writers and readers at the learners of a store, which record what was acknowledged and when, and check that record at the end. */
import { setTimeout as sleep } from 'node:timers/promises';
import { errorReader } from '#shared/client/errors.ts';
import { securedBy } from '#shared/client/tls.ts';
import type { TlsFiles } from '#shared/client/tls.ts';
import { connect } from '#shared/rpc/connection.ts';
import type { KeyValue } from '#shared/wire/gen-store/etcd/kv.ts';
import { PutRequest, RangeRequest } from '#shared/wire/gen-store/etcd/rpc.ts';
import { ask } from '../chaos/store/calls.ts';
import { check } from '../linear/check.ts';
import type { Model, Recorded } from '../linear/check.ts';
import type { StoreRequest, CallResult } from '../linear/store/history.ts';
import { eventually, HANGS_MS } from './until.ts';

/** A connection to the store at one learner. */
export interface StoreLink {
  call(request: StoreRequest, timeoutMs: number): Promise<CallResult>;
  close(): void;
}

export function connectToStore(address: string, tls?: TlsFiles): StoreLink {
  const connection = connect(address, { fromStatus: errorReader(address), secured: securedBy(tls) });
  return {
    async call(request, timeoutMs) {
      const result = await ask(connection, request, { timeoutMs }, (text) =>
        process.stderr.write(`${address}: ${text}\n`),
      );
      if (result.kind === 'failure') connection.renewIfStuck();
      return result;
    },
    close: () => connection.close(),
  };
}

/** The timeout of a call. It is short so that, after a fault, the next call shows promptly when writes work again. */
const CALL_MS = 1_000;
/**
 * The pause between a client's calls. All simulated hosts share one machine, and clients without a pause would starve
 * the members of CPU.
 */
const PAUSE_MS = 100;
/** The keys that all clients overwrite and read. There are only two, so that a stale read is likely to be detected. */
const REGISTERS = ['register/a', 'register/b'];

/** A put of a value that no other put has, or a get with its result. A missing key reads as the empty text. */
interface RegisterOp {
  readonly kind: 'put' | 'get';
  readonly key: string;
  readonly value: string;
}

const REGISTER: Model<string, RegisterOp> = {
  initial: '',
  key: (state) => state,
  rank: ({ kind }) => (kind === 'get' ? 0 : 1),
  step: (state, { kind, value }) => (kind === 'put' || value === state ? [value] : []),
};

interface AcknowledgedPut {
  readonly learner: number;
  readonly key: string;
  readonly revision: number;
  readonly calledMs: number;
  readonly returnedMs: number;
}

interface Client {
  readonly link: StoreLink;
  readonly stop: () => Promise<unknown>;
}

/** The writers and readers of a test, with their history. All times come from `performance.now()`. */
export class StoreClients {
  readonly #clients = new Map<number, Client>();
  readonly #acknowledged: AcknowledgedPut[] = [];
  readonly #history: Recorded<RegisterOp>[] = [];
  #count = 0;

  /** Starts a writer and a reader at a learner. They go on through all failures. */
  add(learner: number, link: StoreLink): void {
    let isStopped = false;
    const repeat = async (step: (register: string) => Promise<void>): Promise<void> => {
      for (let turn = 0; !isStopped; turn++) {
        await step(REGISTERS[turn % REGISTERS.length] as string);
        await sleep(PAUSE_MS);
      }
    };
    const loops = Promise.all([
      repeat((register) => this.#write(learner, link, register)),
      repeat((register) => this.#read(link, register)),
    ]);
    const stop = (): Promise<unknown> => {
      isStopped = true;
      return loops;
    };
    this.#clients.set(learner, { link, stop });
  }

  /** Stops the clients of a learner that will not come back. What was acknowledged to them still counts. */
  async remove(learner: number): Promise<void> {
    const client = this.#clients.get(learner);
    this.#clients.delete(learner);
    await client?.stop();
    client?.link.close();
  }

  /** Waits until each of these learners has acknowledged ten puts that were sent after this call. */
  async waitForWrites(learners: readonly number[] = [...this.#clients.keys()]): Promise<void> {
    const sinceMs = performance.now();
    for (const learner of learners)
      await eventually(`learner ${learner} acknowledges writes`, () => this.countWrites(learner, sinceMs) >= 10);
  }

  /** The number of puts that were sent to a learner after a time, and that it has acknowledged. */
  countWrites(learner: number, sinceMs: number): number {
    return this.#acknowledged.filter((put) => put.learner === learner && put.calledMs >= sinceMs).length;
  }

  /** The longest time, from `sinceMs` until now, in which no learner acknowledged a put. */
  longestGapMs(sinceMs: number): number {
    const times = this.#acknowledged.map(({ returnedMs }) => returnedMs).filter((ms) => ms > sinceMs);
    return [...times, performance.now()].reduce((most, ms, at) => Math.max(most, ms - (times[at - 1] ?? sinceMs)), 0);
  }

  /**
   * Stops the clients, and returns what is wrong: acknowledged puts that a learner lacks, and keys whose history is not
   * linearizable. Each learner that was added and not removed must be able to answer.
   */
  async stopAndVerify(): Promise<string[]> {
    await Promise.all(this.#clients.values().map(({ stop }) => stop()));
    if (this.#clients.size === 0 || this.#acknowledged.length === 0) return ['there is no learner or no put to check'];
    const faults: string[] = [];
    for (const [learner, { link }] of this.#clients) faults.push(...(await this.#findLost(learner, link)));
    return [...faults, ...REGISTERS.flatMap((key) => this.#checkRegister(key))];
  }

  async close(): Promise<void> {
    await Promise.all([...this.#clients.keys()].map((learner) => this.remove(learner)));
  }

  /** Puts a key that is never overwritten, so that its loss shows at the end, and then overwrites a register. */
  async #write(learner: number, link: StoreLink, register: string): Promise<void> {
    const value = String(++this.#count);
    for (const key of [`once/${value}`, register]) {
      const request = PutRequest.fromPartial({ key: Buffer.from(key), value: Buffer.from(value) });
      const calledMs = performance.now();
      const result = await link.call({ $case: 'put', value: request }, CALL_MS);
      const returnedMs = performance.now();
      const op = { kind: 'put', key, value } as const;
      if (result.kind === 'answer') {
        this.#acknowledged.push({ learner, key, revision: result.revision, calledMs, returnedMs });
        this.#history.push({ op, calledMs, returnedMs });
      } else if (result.kind === 'failure' && result.outcome === 'unknown')
        this.#history.push({ op, calledMs, returnedMs: undefined });
    }
  }

  async #read(link: StoreLink, key: string): Promise<void> {
    const calledMs = performance.now();
    const found = await range(link, { key: Buffer.from(key) }, CALL_MS);
    if (found === undefined) return;
    const op = { kind: 'get', key, value: Buffer.from(found[0]?.value ?? []).toString() } as const;
    this.#history.push({ op, calledMs, returnedMs: performance.now() });
  }

  async #findLost(learner: number, link: StoreLink): Promise<string[]> {
    const all = { key: Buffer.from('once/'), rangeEnd: Buffer.from('once0'), keysOnly: true };
    const found = await eventually(`learner ${learner} lists the keys`, () => range(link, all, HANGS_MS / 10));
    const revisions = new Map(found.map(({ key, modRevision }) => [Buffer.from(key).toString(), Number(modRevision)]));
    const lost = this.#acknowledged.filter(
      ({ key, revision }) => !REGISTERS.includes(key) && revisions.get(key) !== revision,
    );
    return lost.length === 0
      ? []
      : [`learner ${learner} has lost ${lost.length} acknowledged puts, first ${JSON.stringify(lost[0])}`];
  }

  #checkRegister(key: string): string[] {
    const history = this.#history.filter(({ op }) => op.key === key);
    const read = new Set(history.flatMap(({ op }) => (op.kind === 'get' ? op.value : [])));
    // A put with an unknown outcome that nobody has read may never have happened. Leaving it out keeps the search small.
    const verdict = check(
      REGISTER,
      history.filter(({ op, returnedMs }) => returnedMs !== undefined || read.has(op.value)),
    );
    return verdict.kind === 'linearizable' ? [] : [`${key} is not linearizable: ${JSON.stringify(verdict)}`];
  }
}

/** Returns undefined if the call fails. */
async function range(link: StoreLink, given: Partial<RangeRequest>, ms: number): Promise<KeyValue[] | undefined> {
  const result = await link.call({ $case: 'range', value: RangeRequest.fromPartial(given) }, ms);
  return result.kind === 'answer' && result.response?.$case === 'range' ? result.response.value.kvs : undefined;
}
