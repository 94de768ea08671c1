/** Serves a store as a learner does, but on an in-memory log, so that tests can call the etcd API without a cluster. */
import { gateway } from '../../services/learner/etcd/grpc/gateway.ts';
import { monitoringPages } from '../../services/learner/etcd/grpc/pages.ts';
import { storeServing } from '../../services/learner/etcd/grpc/services.ts';
import { hashToId } from '#shared/host/store-ids.ts';
import type { ServedStore, StoreSettings } from '../../services/learner/etcd/served-store.ts';
import type { StoreNode } from '../../services/learner/etcd/node.ts';
import { Scheduler } from '#shared/base/scheduler.ts';
import { realClock } from '#shared/process/clock.ts';
import { serve } from '#shared/rpc/serve.ts';
import type { RunningServer, ServeOptions } from '#shared/rpc/serve.ts';
import { MembershipSecret } from '#shared/rpc/membership-secret.ts';
import { STORE_RIGHTS } from '#shared/wire/store-rights.ts';
import { silentLog } from './silent-log.ts';
import { servedStore, StoreLog } from './store-log.ts';

const noMetrics = { contentType: 'text/plain', scrape: () => Promise.resolve('') };
const scheduler = new Scheduler({ now: () => performance.now(), nextTick: setImmediate });

export class LocalStore {
  readonly address: string;
  readonly node: StoreNode;
  readonly served: ServedStore;
  readonly log: StoreLog;
  readonly #server: RunningServer;

  private constructor(server: RunningServer, served: ServedStore, log: StoreLog) {
    this.log = log;
    this.address = server.address;
    this.node = served.node;
    this.served = served;
    this.#server = server;
  }

  static #started = 0;

  /** Starts a store. Pass the `log` of another LocalStore to start a second learner of the same store. */
  static async start(
    settings: Partial<StoreSettings> = {},
    log = new StoreLog(realClock),
    whyNoQuorum: () => string | undefined = () => undefined,
    access: Pick<ServeOptions, 'admit' | 'connectionAgeMsMax'> = {},
  ): Promise<LocalStore> {
    const learner = await log.join(log.learners.length + 1);
    const { node } = learner;
    node.start();
    const identity = { member: hashToId('member'), cluster: hashToId(`cluster ${++LocalStore.#started}`) };
    const served = servedStore(node, settings, identity, { whyNoQuorum });
    const status = {
      defragment: () => Promise.resolve(),
      applied: () => learner.end,
      leader: () => served.identity.member,
      answering: () => [],
    };
    const server = await serve({
      ...storeServing(served, status),
      http: (routes) => gateway(routes, monitoringPages(served, noMetrics), () => undefined, scheduler),
      address: '127.0.0.1:0',
      facing: 'clients',
      ...access,
      log: silentLog,
    });
    return new LocalStore(server, served, log);
  }

  /** Starts a store that treats callers with this secret as operators. */
  static withSecret(secret: string): Promise<LocalStore> {
    const access = new MembershipSecret(secret);
    return LocalStore.start({}, undefined, undefined, { admit: (call) => access.admit(call, STORE_RIGHTS) });
  }

  /** The number of open streams. */
  get streams(): number {
    return this.#server.streams;
  }

  get refusals(): ReadonlyMap<string, number> | undefined {
    return this.#server.counts.refusals;
  }

  async stop(graceMs = 100): Promise<void> {
    this.node.stop();
    await this.#server.close(graceMs);
  }
}
