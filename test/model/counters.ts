/**
 * Explores every short history of one learner's replica with the counters state machine. The replica applies slots,
 * pauses in a long command, saves, drops old entries, crashes, loses a row, and copies from other learners. A state is
 * recreated by replaying the actions that led to it.
 */
import { Batch } from '#shared/base/batch.ts';
import { SynodError, messageOf } from '#shared/base/errors.ts';
import { counters } from '#shared/machine/counters.ts';
import { encodeEntry } from '#shared/machine/entry.ts';
import type { Entry } from '#shared/machine/entry.ts';
import { decodeJson, encodeJson } from '#shared/machine/json.ts';
import type { CopiedRow, CopyHeader } from '#shared/replica/copies.ts';
import { KINDS } from '#shared/replica/keys.ts';
import type { Replica } from '#shared/replica/replica.ts';
import { MemoryDisk, openMemoryReplica } from '../../services/local/embedded/memory-replica.ts';
import { canonical } from './canonical.ts';
import { onResult } from '../support/replica.ts';

const LOG = 'counters';
const CLIENT = '1'.repeat(32);
const BALLOT = { round: 1, proposer: 1, incarnation: '1'.repeat(16), kind: 1 } as const;
const IDENTITY = { cluster: 'c', learner: '1', disk: 'd' };
/** Slots between two digests; small, so that this short log has several. */
const BLOCK = 2;

function command(sequence: number, payload: object): Entry {
  return { kind: 'command', client: CLIENT, session: 0, sequence, acknowledged: 0, payload: encodeJson(payload) };
}

/** The log's entries, each with the expected counters after it and the expected result of its command. */
const SLOTS: readonly { readonly entry: Entry; readonly after: object; readonly result?: object }[] = [
  { entry: { kind: 'open-session', client: CLIENT }, after: {} },
  { entry: command(1, { add: 'a' }), after: { a: 1 }, result: { done: true, value: 1 } },
  // A retry of the previous command that was chosen a second time.
  { entry: command(1, { add: 'a' }), after: { a: 1 } },
  { entry: command(2, { set: 'a', to: 5, from: 3 }), after: { a: 1 }, result: { done: false, value: 1 } },
  { entry: command(3, { add: 'b', by: 2 }), after: { a: 1, b: 2 }, result: { done: true, value: 2 } },
  { entry: command(4, { clear: '' }), after: {}, result: { done: true, value: 2 } },
];

type Action =
  | { readonly kind: 'apply' | 'save' | 'drop' | 'sweep' | 'check' | 'restart' | 'lose a row' }
  /** With `half`, the copy is abandoned after half of its rows. */
  | { readonly kind: 'copy'; readonly from: number; readonly half: boolean };

/** A copy of the log as another learner would send it. */
interface Source {
  readonly header: CopyHeader;
  readonly rows: readonly CopiedRow[];
}

const openStore = (disk: MemoryDisk): Promise<Replica> =>
  openMemoryReplica(disk, {
    identity: IDENTITY,
    machineOf: () => counters(1),
    checkpoints: { slots: BLOCK },
    saveSlots: 3,
  });

function* applying(store: Replica, slot: number): Generator<void, void> {
  const { entry } = SLOTS[slot] as (typeof SLOTS)[0];
  yield* store.apply({ log: LOG, first: slot, ballot: BALLOT, batch: Batch.of([encodeEntry(entry)]) });
}

/** A replica under test, with what has happened to it so far. */
class Learner {
  readonly marks = new Set<string>();
  readonly #sources: readonly Source[];
  readonly #disk = new MemoryDisk();
  #store!: Replica;
  #running: Generator<void, void> | undefined;
  #restarts = 0;
  #copies = 0;
  #isDamaged = false;
  /** The slots whose results were reported since the last restart. */
  #results = new Set<number>();

  constructor(sources: readonly Source[]) {
    this.#sources = sources;
  }

  async start(): Promise<void> {
    this.#store = await openStore(this.#disk);
    this.#running = undefined;
    this.#results = new Set();
    onResult(this.#store, (_log, slot, _command, result) => {
      const wanted = JSON.stringify(SLOTS[slot]?.result);
      const given = JSON.stringify(decodeJson(result));
      if (given !== wanted) throw new Error(`slot ${slot} has the result ${given}, not ${wanted}`);
      if (this.#results.has(slot)) throw new Error(`the result of slot ${slot} was given twice`);
      this.#results.add(slot);
    });
  }

  offers(): Action[] {
    const { next } = this.#progress;
    const actions: Action[] = [{ kind: 'save' }, { kind: 'drop' }, { kind: 'sweep' }];
    if (this.#running !== undefined || (next < SLOTS.length && !this.#isStopped)) actions.push({ kind: 'apply' });
    if (this.#restarts === 0) actions.push({ kind: 'restart' });
    if (this.#isDamaged) actions.push({ kind: 'check' });
    else actions.push({ kind: 'lose a row' });
    // A learner copies a log only while it is not applying a slot of that log.
    if (this.#running === undefined && this.#copies === 0)
      for (const from of this.#sources.keys())
        if ((this.#sources[from]?.header.next ?? 0) > next || this.#isStopped)
          actions.push({ kind: 'copy', from, half: false }, { kind: 'copy', from, half: true });
    return actions;
  }

  async do(action: Action): Promise<void> {
    const store = this.#store;
    switch (action.kind) {
      case 'apply':
        this.#running ??= applying(store, this.#progress.next);
        if (this.#running.next().done === true) this.#running = undefined;
        else this.marks.add('a long command pauses');
        return;
      case 'save':
        await store.save();
        return;
      case 'drop':
        store.retain(LOG, { below: this.#progress.next });
        return;
      case 'sweep':
        store.sweep(1);
        return;
      case 'check':
        for (const _pause of store.check());
        return;
      case 'restart':
        this.#restarts++;
        return this.#restart();
      case 'lose a row':
        return this.#loseRow();
      case 'copy':
        this.#copy(this.#sources[action.from] as Source, action.half);
    }
  }

  async #restart(): Promise<void> {
    const { held } = this.#progress;
    this.#disk.crash();
    await this.start();
    if (!this.#isStopped && this.#progress.next < held)
      throw new Error(`slots below ${held} were durable, and the log ends at ${this.#progress.next} after a restart`);
  }

  async #loseRow(): Promise<void> {
    this.#isDamaged = true;
    let isDone = false;
    this.#disk.damage((key, value) => {
      if (isDone || key[0] !== KINDS.machine) return value;
      isDone = true;
      return new Uint8Array(0);
    });
    await this.#restart();
  }

  #copy({ header, rows }: Source, half: boolean): void {
    const wasStopped = this.#isStopped;
    this.#copies++;
    let copy;
    try {
      copy = this.#store.copyIn(header);
    } catch (error) {
      if (error instanceof SynodError && error.code === 'OUT_OF_RANGE') return;
      throw error;
    }
    copy.add(half ? rows.slice(0, rows.length / 2) : rows);
    if (half) return this.#store.abandon(copy);
    for (const _pause of this.#store.complete(copy));
    this.#store.adopt(copy);
    this.marks.add(wasStopped ? 'a copy mends a damaged log' : 'a copy is taken');
  }

  get #progress() {
    return this.#store.progress(LOG) ?? { first: 0, next: 0, held: 0 };
  }

  get #isStopped(): boolean {
    return [...this.#store.stopped()].length > 0;
  }

  /**
   * Throws if the replica's state is wrong. `digests` are the reference digests, by slot, of a learner that applied
   * every slot.
   */
  judge(digests: readonly (Uint8Array | undefined)[]): void {
    const { first, next } = this.#progress;
    if (first > 0) this.marks.add('entries are dropped');
    if (this.#isStopped && !this.#isDamaged) throw new Error([...this.#store.stopped()][0]?.reason);
    const canCompare = !this.#isStopped && this.#running === undefined;
    if (canCompare) {
      try {
        this.#compare(first, next, digests);
      } catch (error) {
        // An error is expected if this read has just detected the injected damage.
        if (!this.#isDamaged || [...this.#store.stopped()].length === 0) throw error;
      }
    }
    if (this.#isStopped) this.marks.add('damage is found');
    else if (next === SLOTS.length) this.marks.add('the end is reached');
  }

  #compare(first: number, next: number, digests: readonly (Uint8Array | undefined)[]): void {
    const { counters: found } = decodeJson(this.#store.ask(LOG, encodeJson({ list: '' }))) as {
      counters: { name: string; value: number }[];
    };
    const given = JSON.stringify(Object.fromEntries(found.map(({ name, value }) => [name, value])));
    const wanted = JSON.stringify(SLOTS[next - 1]?.after ?? {});
    // After a row was lost, the counters may be wrong until the next integrity check notices it.
    if (given !== wanted && !this.#isDamaged)
      throw new Error(`before slot ${next} the counters are ${given}, not ${wanted}`);
    const entries = this.#store.read(LOG, first, { slots: 100, bytes: 1e9 });
    if (entries.length !== next - first)
      throw new Error(`${entries.length} entries of [${first}, ${next}) can be read`);
    const digest = this.#store.digestAt(LOG, next);
    if (next > 0 && !this.#isStopped && hex(digest) !== hex(digests[next]))
      throw new Error(`the digest at slot ${next} is not that of the others`);
  }

  /** Returns a key for the state: two learners with equal keys behave the same from here on. */
  key(): string {
    const rows: string[] = [];
    this.#disk.damage((key, value) => {
      rows.push(`${hex(key)}=${hex(value)}`);
      return value;
    });
    return [this.#restarts, this.#copies, this.#isDamaged, rows.join(), canonical(this.#store)].join(' ');
  }
}

const hex = (bytes: Uint8Array | undefined): string => (bytes === undefined ? '' : Buffer.from(bytes).toString('hex'));

export interface StoreReport {
  readonly states: number;
  readonly depth: number;
  readonly moves: number;
  /** The coverage events reached, each with the number of actions after which it first happened. */
  readonly met: ReadonlyMap<string, number>;
  readonly violation: { readonly complaint: string; readonly trace: readonly string[] } | undefined;
}

/** Coverage events that the search must reach to be meaningful. */
export const SOMETIMES = [
  'a long command pauses',
  'entries are dropped',
  'a copy is taken',
  'damage is found',
  'a copy mends a damaged log',
  'the end is reached',
];

/**
 * Builds the reference data: the digest after each slot, and two copies that other learners could send, an early one
 * with all entries and a final one with old entries dropped.
 */
async function others(): Promise<{ sources: Source[]; digests: (Uint8Array | undefined)[] }> {
  const sources: Source[] = [];
  const digests: (Uint8Array | undefined)[] = [undefined];
  const store = await openStore(new MemoryDisk());
  for (let slot = 0; slot < SLOTS.length; slot++) {
    for (const _pause of applying(store, slot));
    await store.save();
    digests.push(store.digestAt(LOG, slot + 1));
    if (slot !== 3 && slot !== SLOTS.length - 1) continue;
    const copy = store.copyOut(LOG);
    sources.push({ header: copy.header, rows: [...copy.rows()] });
    copy.close();
    if (slot === 3) store.retain(LOG, { below: slot });
  }
  return { sources, digests };
}

/** Explores every history of at most `actionsMax` actions. */
export async function searchStores(actionsMax: number): Promise<StoreReport> {
  const { sources, digests } = await others();
  const seen = new Set<string>();
  const met = new Map<string, number>();
  let [moves, depth] = [0, 0];
  let layer: (readonly Action[])[] = [[]];
  let violation: StoreReport['violation'];
  for (; depth <= actionsMax && violation === undefined; depth++) {
    const next: (readonly Action[])[] = [];
    for (const path of layer) {
      const learner = new Learner(sources);
      try {
        await learner.start();
        for (const action of path) await learner.do(action);
        learner.judge(digests);
      } catch (error) {
        violation = { complaint: messageOf(error), trace: path.map((action) => JSON.stringify(action)) };
        break;
      }
      for (const mark of learner.marks) if (!met.has(mark)) met.set(mark, depth);
      moves++;
      const key = learner.key();
      if (seen.has(key)) continue;
      seen.add(key);
      for (const action of learner.offers()) next.push([...path, action]);
    }
    layer = next;
  }
  return { states: seen.size, depth: depth - 1, moves, met, violation };
}
