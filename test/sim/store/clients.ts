/**
 * Simulated clients of the store. Each retries until it is answered; a change with an unknown outcome is sent again as
 * a new request.
 */
import { SynodError } from '#shared/base/errors.ts';
import { Refusal } from '#shared/kv/errors.ts';
import { isReadOnly } from '#shared/kv/txn.ts';
import type { RangeRequest, RangeResponse } from '#shared/wire/gen-store/etcd/rpc.ts';
import type { StoreCall } from '../../linear/store/calls.ts';
import { rangeOf, requestOf, revisionOf } from '../../linear/store/requests.ts';
import { nextOf } from '../../linear/store/watched.ts';
import type { WatchReply } from '../../linear/store/watched.ts';
import type { Prng } from '../../support/prng.ts';
import type { SimLearner } from '../learner.ts';
import type { World } from '../node.ts';
import type { Part } from '../plan.ts';
import type { SimStore } from './node.ts';
import { encodeOldCommand } from './old-commands.ts';
import type { Call, StoreOracle } from './oracle.ts';

/** The timeout of a call, and the maximum pause before a retry, in milliseconds. */
const ANSWER_MS = 2_000;
const AGAIN_MS = 200;
/** Milliseconds without a message after which a watch reconnects to a random learner. */
const SILENCE_MS = 1_200;

type WatchPart = Extract<Part, { readonly kind: 'store-watch' }>;

export class StoreClients {
  readonly #world: World;
  readonly #oracle: StoreOracle;
  readonly #prng: Prng;
  readonly #watches: StoreWatch[] = [];
  #open = 0;
  #oldPuts = 0;

  constructor(world: World, oracle: StoreOracle) {
    this.#world = world;
    this.#oracle = oracle;
    this.#prng = world.stream('store');
  }

  /** Describes what must still happen before the run may end; undefined when nothing is left. */
  get unfinished(): string | undefined {
    const { overdue, model } = this.#oracle;
    if (this.#open > 0) return `${this.#open} calls of the store are not answered`;
    if (this.#oracle.hasDeferred) return 'a client of the store has seen what no command has done';
    const late = this.#watches.find((watch) => watch.next <= model.revision);
    if (late !== undefined) return `a watch has had nothing from revision ${late.next} of ${model.revision} on`;
    return overdue === undefined ? undefined : `lease ${overdue} does not end`;
  }

  do(part: Extract<Part, { readonly kind: 'store' | 'store-watch' }>): void {
    const learner =
      this.#world.learners.find(({ id, refusesStore }) => id === part.learner && !refusesStore) ?? this.#another();
    if (part.kind === 'store' && part.isOld === true) this.#proposeOld(part.call, learner);
    else if (part.kind === 'store') {
      this.#open++;
      this.#ask(part.call, learner);
    } else this.#watches.push(new StoreWatch(this.#world, this.#oracle, part, learner));
  }

  #another(): SimLearner {
    return pickServer(this.#world, this.#prng);
  }

  #proposeOld(what: StoreCall, learner: SimLearner): void {
    if (what.do === 'get') return;
    const { number } = this.#oracle.begin(learner.name);
    // Before the upgrade no client has seen a revision, so the number of puts stands in for the current one.
    if (what.do === 'put') this.#oldPuts++;
    const command = encodeOldCommand(number, requestOf(what, this.#oldPuts, String(number)));
    learner.receive(() => {
      learner.withStore((store) => store.proposeOld(command).then(() => () => undefined));
    });
  }

  #ask(what: StoreCall, learner: SimLearner): void {
    const { network, schedule } = this.#world;
    const call = this.#oracle.begin(learner.name);
    let isOver = false;
    const again = (): void => {
      if (isOver) return;
      isOver = true;
      schedule.after(this.#prng.next() * AGAIN_MS, () => {
        this.#ask(what, this.#another());
      });
    };
    schedule.after(ANSWER_MS, again);
    const deliver = (): void => {
      learner.withStore((store) =>
        this.#send(what, call, learner.name, store).then(
          (judge) => () => {
            judge();
            if (!isOver) this.#open--;
            isOver = true;
          },
          (error: unknown) => () => {
            if (!(error instanceof SynodError)) throw error;
            if (what.do !== 'get' && error.outcome === 'none') this.#oracle.refused(call);
            again();
          },
        ),
      );
    };
    network.send(
      'client',
      learner.name,
      () => {
        learner.receive(deliver);
      },
      true,
    );
  }

  /** Sends a request to the store, and resolves with a function that has the oracle check the response. */
  async #send(what: StoreCall, call: Call, learner: string, store: SimStore): Promise<() => void> {
    const { heard } = this.#oracle;
    if (what.do === 'get') {
      const request = rangeOf(what, heard);
      const read = await store.read(request);
      return () => {
        this.#oracle.read(learner, call, request, read);
      };
    }
    const request = requestOf(what, heard, String(call.number));
    if (request.$case === 'txn' && isReadOnly(request.value)) {
      const { response, ...seen } = await store.readTxn(request.value);
      return () => {
        // A refusal does not say which of the transaction's ranges caused it, so it cannot be checked.
        if (response instanceof Refusal) return;
        for (const [at, { request: op }] of (response.succeeded
          ? request.value.success
          : request.value.failure
        ).entries()) {
          const read = { ...seen, response: response.responses[at]?.response?.value as RangeResponse };
          this.#oracle.read(learner, call, op?.value as RangeRequest, read);
        }
      };
    }
    const result = await store.change(call.number, request).catch((error: unknown) => {
      if (error instanceof Refusal) return error;
      throw error;
    });
    return () => {
      this.#oracle.changed(learner, call, result);
    };
  }
}

/** A watch that reconnects to a random learner after a silence, and resumes at the revision where it stopped. */
class StoreWatch {
  readonly #world: World;
  readonly #oracle: StoreOracle;
  readonly #prng: Prng;
  readonly #part: WatchPart;
  /**
   * The watch has received all events below this revision; 0 until a watch without a start revision has been created.
   */
  next: number;
  /** Number of the current stream. Messages from older streams are dropped. */
  #stream = 0;
  #heardAt = 0;
  #close = (): void => undefined;

  constructor(world: World, oracle: StoreOracle, part: WatchPart, learner: SimLearner) {
    this.#world = world;
    this.#oracle = oracle;
    this.#part = part;
    this.#prng = world.stream(`watch ${part.at}`);
    this.next = part.back === undefined ? 0 : revisionOf(part.back, oracle.heard);
    this.#begin(learner);
  }

  #begin(learner: SimLearner): void {
    const { network, schedule } = this.#world;
    this.#close();
    this.#close = () => undefined;
    this.#heardAt = schedule.now;
    const stream = ++this.#stream;
    const { next: from } = this;
    const hear = inOrder((heard: WatchReply) => {
      if (stream === this.#stream) this.#hear(learner.name, heard, from);
    });
    let told = 0;
    const tell = (heard: WatchReply): void => {
      const number = told++;
      network.send(learner.name, 'client', () => hear(number, heard), true);
    };
    const open = (store: SimStore): Promise<() => void> => {
      const close = store.watch({ ...this.#part, from }, tell);
      return Promise.resolve(() => {
        if (stream === this.#stream) this.#close = () => this.#call(learner, close);
        else close();
      });
    };
    this.#call(learner, () => {
      learner.withStore(open);
    });
    this.#listen(stream);
  }

  #call(learner: SimLearner, run: () => void): void {
    const deliver = (): void => {
      learner.receive(run);
    };
    this.#world.network.send('client', learner.name, deliver, true);
  }

  /** Reconnects the watch once it has received nothing for SILENCE_MS. */
  #listen(stream: number): void {
    const { schedule } = this.#world;
    schedule.after(SILENCE_MS / 2, () => {
      if (stream !== this.#stream) return;
      if (schedule.now - this.#heardAt < SILENCE_MS) return this.#listen(stream);
      this.#world.count('watch: resumed');
      this.#begin(pickServer(this.#world, this.#prng));
    });
  }

  #hear(learner: string, heard: WatchReply, from: number): void {
    this.#heardAt = this.#world.schedule.now;
    const watch = { ...this.#part, from, next: this.next };
    this.#oracle.watched(learner, watch, heard);
    this.next = nextOf(watch, heard);
    if (heard.kind === 'compacted') this.#begin(pickServer(this.#world, this.#prng));
  }
}

/**
 * Picks a random learner that serves the store. The others are skipped, because a real client would find their port
 * closed at once.
 */
function pickServer({ learners }: World, prng: Prng): SimLearner {
  const open = learners.filter(({ refusesStore }) => !refusesStore);
  return prng.pick(open.length > 0 ? open : learners);
}

/** Returns a function that accepts numbered items in any order and passes them to `take` in order. */
function inOrder<T>(take: (item: T) => void): (number: number, item: T) => void {
  const early = new Map<number, T>();
  let next = 0;
  return (number, item) => {
    early.set(number, item);
    for (let at = early.get(next); at !== undefined; at = early.get(next)) {
      early.delete(next++);
      take(at);
    }
  };
}
