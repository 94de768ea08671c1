/** The shipped store node at a simulated learner, and what the services of a learner make of it. */
import { STORE_VERSION } from '../../../shared/kv/machine.ts';
import { messageOf, SynodError } from '../../../shared/base/errors.ts';
import { everyMs } from '../../../shared/base/every.ts';
import type { LearnerNode } from '../../../services/learner/node.ts';
import { Compactor } from '../../../services/learner/etcd/compactor.ts';
import { StoreNode } from '../../../services/learner/etcd/node.ts';
import type { StoreNodePorts } from '../../../services/learner/etcd/node.ts';
import type { Watcher } from '../../../services/learner/etcd/watches.ts';
import type { Clock } from '../../../shared/base/clock.ts';
import { Refusal } from '../../../shared/kv/errors.ts';
import { storeLog } from '../../../shared/kv/log.ts';
import { range } from '../../../shared/kv/range.ts';
import { boundsOf } from '../../../shared/kv/reading.ts';
import type { RangeRequest } from '../../../shared/wire/gen-store/etcd/rpc.ts';
import type { Request, Result } from '../../../shared/wire/gen-store/synod/store/v1/store.ts';
import type { Heard } from '../../linear/store/watched.ts';
import { heardOf } from './oracle.ts';
import type { Read } from './oracle.ts';
import type { StoreSetup } from './plan.ts';

export const STORE = storeLog(1);

const READ_MS = 1_500;
const PROGRESS_MS = 300;
/** Answers to a watch that its caller has not taken yet, before there is no room. */
const ROOM = 2;

export interface WatchRequest {
  readonly key: string;
  readonly end: string;
  /** 0: with the next change. */
  readonly from: number;
  readonly slowMs: number;
}

export interface SimStorePorts {
  readonly id: number;
  readonly learner: LearnerNode;
  readonly clock: Clock;
  readonly setup: StoreSetup;
  readonly propose: StoreNodePorts['propose'];
  readonly others: StoreNodePorts['others'];
}

export class SimStore {
  readonly #node: StoreNode;
  readonly #learner: LearnerNode;
  readonly #clock: Clock;

  constructor({ id, learner, clock, setup, propose, others }: SimStorePorts) {
    this.#learner = learner;
    this.#clock = clock;
    const node = new StoreNode(STORE, id, {
      learner,
      clock,
      soon: (callback) => {
        clock.after(0, callback);
      },
      propose,
      others,
      version: () => STORE_VERSION,
      markAbove: setup.markAbove,
    });
    this.#node = node;
    learner.onCommand = (log) => {
      if (log === STORE) node.applied();
    };
    node.start();
    new Compactor(node, clock, { ms: setup.keepMs, revisions: setup.keepRevisions }, []).start();
  }

  /** Rejects like `StoreNode.submit`. */
  async change(request: Partial<Request>): Promise<Result> {
    await this.#node.ready();
    return this.#node.submit(request);
  }

  /** A refusal is an answer, too. */
  read(request: RangeRequest): Promise<Read> {
    const { store } = this.#learner;
    return this.#node.read(request.serializable, READ_MS, function* (rows, head) {
      const next = store.progress(STORE)?.next ?? 0;
      try {
        return { next, response: yield* range(rows, head, request) };
      } catch (error) {
        if (error instanceof Refusal) return { next, response: error };
        throw error;
      }
    });
  }

  /** Tells `tell` what happens. Call the returned function to end it. */
  async watch({ key, end, from, slowMs }: WatchRequest, tell: (heard: Heard) => void): Promise<() => void> {
    const { watches } = this.#node;
    await this.#node.ready();
    let untaken = 0;
    const held: string[] = [];
    const watcher: Watcher = {
      bounds: boundsOf(Buffer.from(key), Buffer.from(end)),
      wants: () => true,
      hasRoom: () => untaken < ROOM,
      take: (events, revision, _rows, isPart) => {
        held.push(...events.map(heardOf));
        if (isPart) return;
        if (slowMs > 0) {
          untaken++;
          this.#clock.after(slowMs, () => {
            untaken--;
            watches.resume(watcher);
          });
        }
        tell({ kind: 'events', events: held.splice(0), revision });
      },
      compacted: (revision) => {
        tell({ kind: 'compacted', revision });
      },
      stopped: (error) => {
        // The caller hears nothing more, and asks another learner.
        if (error !== undefined && !(error instanceof SynodError))
          throw new Error(`a watch failed: ${messageOf(error)}`);
      },
    };
    tell({ kind: 'created', revision: this.#node.head.revision });
    watches.add(watcher, from);
    const stop = everyMs(this.#clock, PROGRESS_MS, () => {
      const revision = watches.syncedAt(watcher);
      if (revision !== undefined) tell({ kind: 'progress', revision });
    });
    return () => {
      stop();
      watches.delete(watcher);
    };
  }
}
