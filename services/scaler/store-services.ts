/**
 * Gives each store a Service that selects the pods of its group, and changes that selector when the store moves. Kubernetes keeps the
 * endpoints up to date, so the Services go on working while the scaler is down.
 */
import * as z from 'zod';
import { messageOf } from '#shared/base/errors.ts';
import type { Log } from '#shared/base/log.ts';
import { storeLog } from '#shared/kv/log.ts';
import { DEFAULT_STORE } from '#shared/machine/stores.ts';
import type { StoreEntry } from '#shared/machine/stores.ts';
import { DEFAULT_GROUP, groupsOf } from '#shared/membership/groups.ts';
import { learnersIn } from '#shared/membership/member-list.ts';
import type { ClusterMembers } from '#shared/membership/member-list.ts';
import { CORE, bodyOf, isNotFound } from '#shared/process/kubernetes.ts';
import type { Api } from '#shared/process/kubernetes.ts';
import type { LearnerSet } from './kubernetes.ts';
import type { StoreQueries } from './store-queries.ts';

/** The port of every store's Service, and that of the default store in a learner's pod. */
const ETCD_PORT = 2_379;
/** The chart puts this label on the pods of learners. */
const GROUP_LABEL = 'synod/group';
const STORE_LABEL = 'synod/store-number';
const SERVICE_NAME = /^[a-z][a-z0-9-]{0,61}[a-z0-9]$/;

const service = z.object({
  metadata: z.object({ name: z.string(), labels: z.record(z.string(), z.string()) }),
  spec: z.object({
    selector: z.record(z.string(), z.string()).default({}),
    ports: z.array(z.object({ targetPort: z.unknown() })).default([]),
  }),
});
type Service = z.output<typeof service>;

export interface StoreServicePorts {
  readonly api: Api;
  /** The StatefulSet of the default group comes first. */
  readonly readSets: () => Promise<readonly LearnerSet[]>;
  readonly learners: Pick<StoreQueries, 'listStores' | 'listServed'>;
  readonly log: Log;
}

export class StoreServices {
  readonly #prefix: string;
  readonly #ports: StoreServicePorts;
  #isBusy = false;
  #lastFailure = '';

  constructor(prefix: string, ports: StoreServicePorts) {
    this.#prefix = prefix;
    this.#ports = ports;
  }

  /**
   * Brings the Services in line with the stores. Never rejects, and does nothing while an earlier round is still
   * running.
   */
  async round(list: ClusterMembers): Promise<void> {
    if (this.#isBusy) return;
    this.#isBusy = true;
    const failure = (await this.#reconcile(list).catch((error: unknown) => [messageOf(error)])).join('; ');
    if (failure !== '' && failure !== this.#lastFailure)
      this.#ports.log.warn({ error: failure }, 'the Services of stores cannot be updated now; it is tried again');
    this.#lastFailure = failure;
    this.#isBusy = false;
  }

  /**
   * Creates, updates and deletes the Services. Collects the error of each instead of throwing, so that one refused
   * Service does not block another store's move.
   */
  async #reconcile(list: ClusterMembers): Promise<string[]> {
    const { readSets, learners } = this.#ports;
    const sets = await readSets();
    const [owner] = sets;
    if (owner === undefined) return [];
    const stores = [DEFAULT_STORE, ...(await learners.listStores(sets))];
    const wanted = new Map(stores.map((store) => [this.#nameFor(store), store]));
    const existing = await this.#list(owner);
    const served = new Map<number, Promise<readonly number[]>>();
    const failures: string[] = [];
    for (const name of new Set([...wanted.keys(), ...existing.keys()]))
      try {
        const [store, old] = [wanted.get(name), existing.get(name)];
        if (store === undefined) {
          await this.#delete(name);
          continue;
        }
        const group = await chooseGroup(list, store, old?.spec.selector[GROUP_LABEL], async (id) =>
          (await served.getOrInsertComputed(id, () => learners.listServed(sets, id))).includes(store.number),
        );
        if (!leadsTo(old, store, group)) await this.#apply(name, store, group, owner, old !== undefined);
      } catch (error) {
        failures.push(`${name}: ${messageOf(error)}`);
      }
    return failures;
  }

  /**
   * Returns the name of a store's Service. If the store's name is too long or ends in a dash, its number is used
   * instead, which cannot collide because no store's name begins with a digit.
   */
  #nameFor({ name, number }: StoreEntry): string {
    return `${this.#prefix}-${SERVICE_NAME.test(`${this.#prefix}-${name}`) ? name : number}`;
  }

  async #list({ selector }: LearnerSet): Promise<Map<string, Service>> {
    const labels = [STORE_LABEL, ...Object.entries(selector).map((pair) => pair.join('='))];
    const answer = await this.#ports.api('GET', `${CORE}/services?labelSelector=${encodeURIComponent(labels.join())}`);
    const { items } = z.object({ items: z.array(service) }).parse(bodyOf(answer));
    return new Map(items.map((each) => [each.metadata.name, each]));
  }

  /**
   * Creates or updates a Service by server-side apply. `force` is set only for a Service of ours, so the API server
   * refuses to overwrite an unrelated one with the same name.
   */
  async #apply(name: string, store: StoreEntry, group: string, owner: LearnerSet, force: boolean): Promise<void> {
    const { api, log } = this.#ports;
    const object = {
      apiVersion: 'v1',
      kind: 'Service',
      metadata: {
        name,
        labels: { ...owner.selector, [STORE_LABEL]: String(store.number) },
        // Helm does not know these Services. The owner reference makes Kubernetes delete them on an uninstall.
        ownerReferences: [{ apiVersion: 'apps/v1', kind: 'StatefulSet', name: owner.name, uid: owner.uid }],
      },
      spec: {
        selector: { ...owner.selector, [GROUP_LABEL]: group },
        ports: [{ name: 'etcd', port: ETCD_PORT, targetPort: ETCD_PORT + store.port }],
      },
    };
    bodyOf(await api('PATCH', `${CORE}/services/${name}?fieldManager=synod-scaler&force=${String(force)}`, object));
    log.info({ service: name, store: store.name, group }, 'the Service of a store leads to its group');
  }

  async #delete(name: string): Promise<void> {
    const answer = await this.#ports.api('DELETE', `${CORE}/services/${name}`);
    if (!isNotFound(answer)) bodyOf(answer);
    this.#ports.log.info({ service: name }, 'the Service of a deleted store is removed');
  }
}

/**
 * Returns the group that a store's Service should select. During a move, it switches once all learners of the new group
 * serve the store. It then stays there as long as any of them does, so that one restarting pod does not send clients
 * back to the old group.
 */
async function chooseGroup(
  list: ClusterMembers,
  store: StoreEntry,
  selected: string | undefined,
  serves: (learner: number) => Promise<boolean>,
): Promise<string> {
  const [own = DEFAULT_GROUP, movingTo] = groupsOf(list, storeLog(store.number));
  if (movingTo === undefined) return own;
  const answers = await Promise.all(learnersIn(list, movingTo).map(serves));
  return answers.includes(true) && (selected === movingTo || !answers.includes(false)) ? movingTo : own;
}

function leadsTo(old: Service | undefined, store: StoreEntry, group: string): boolean {
  return (
    old?.metadata.labels[STORE_LABEL] === String(store.number) &&
    old.spec.selector[GROUP_LABEL] === group &&
    old.spec.ports[0]?.targetPort === ETCD_PORT + store.port
  );
}
