/** Finds the URLs at which the learners serve a cluster's stores. */
import { setTimeout as sleep } from 'node:timers/promises';
import { clientHeader } from '#shared/client/client.ts';
import type { SynodClient } from '#shared/client/client.ts';
import { decodeJson, encodeJson } from '#shared/machine/json.ts';
import type { StoreEntry, StoresList } from '#shared/machine/stores.ts';
import { storeLog } from '#shared/kv/log.ts';
import { groupOf } from '#shared/membership/groups.ts';
import type { Header } from '#shared/wire/gen/synod/v1/common.ts';
import { LearnerServiceService } from '#shared/wire/gen/synod/v1/learner_service.ts';
import type { StoreAddress } from '#shared/wire/gen/synod/v1/learner_service.ts';
import { DEFAULT_TIMING } from '#shared/base/timing.ts';
import { ask, untilInterrupted } from '../reach.ts';
import type { Reach } from '../reach.ts';
import type { StoresReport } from './rows.ts';

export interface Listed {
  readonly stores: readonly StoreEntry[];
  readonly cluster: string;
}

/** What one learner reports about its stores. */
export interface Learner extends StoresReport {
  readonly address: string;
  readonly id: number;
  /** The logs that this learner has stopped. */
  readonly stopped: readonly { readonly log: string }[];
  /** The logs in which this learner lacks values that the acceptors have dropped. */
  readonly lacking: readonly string[];
  /** True if the learner belongs to a different cluster, so that its stores are unrelated. */
  readonly isOther?: boolean;
}

/**
 * Lists the created stores, with the id of the cluster that responded, since a client's addresses may lead to several
 * clusters.
 */
export async function listStores(client: SynodClient, options: { signal?: AbortSignal } = {}): Promise<Listed> {
  const { stores } = decodeJson(await client.ask('stores', encodeJson({}), options)) as StoresList;
  return { stores, cluster: client.cluster };
}

/**
 * Polls the learners, and returns those that respond and serve etcd's API. `cluster` is the id of the cluster that
 * listed the stores, or empty if unknown. Until the timeout, it polls again while a learner has not yet tried to serve
 * the new store `awaited`, or has not seen the list of members numbered `list`.
 */
export async function askLearners(
  reach: Reach,
  cluster: string,
  signal: AbortSignal,
  awaited?: StoreEntry,
  list = 0,
): Promise<Learner[]> {
  const end = performance.now() + reach.timeoutMs;
  const asked = reach.endpoints.reachable('learner').map(async (address) => {
    const request = { header: clientHeader() };
    const { status } = LearnerServiceService;
    for (;;) {
      const response = await ask(reach, 'learner', address, status, request, reach.timeoutMs);
      const { stores, stopped, header, group, members } = response;
      // Combine both lists, because each is truncated separately.
      const lacking = [...response.lost, ...response.lacking];
      const isTried =
        awaited === undefined ||
        stores.length === 0 ||
        isElsewhere(response, awaited) ||
        triedAt(stores, awaited) !== undefined;
      const isOther = isOtherId(cluster, header);
      if ((isTried && (members?.number ?? 0) >= list) || isOther || performance.now() >= end || signal.aborted)
        return { address, id: header?.id ?? 0, group, members, stores, stopped, lacking, isOther };
      await sleep(DEFAULT_TIMING.heartbeatMs / 2);
    }
  });
  const answers = await Promise.allSettled(asked.map((answer) => untilInterrupted(answer, signal)));
  const learners = answers.flatMap((each) => (each.status === 'fulfilled' ? (each.value ?? []) : []));
  return learners.filter(({ stores }) => stores.length > 0);
}

function isOtherId(cluster: string, header: Header | undefined): boolean {
  return cluster !== '' && header !== undefined && header.cluster !== cluster;
}

/** Whether the learner reports that the store belongs to a group other than its own. */
function isElsewhere(response: StoresReport, store: StoreEntry): boolean {
  return response.stores.find(({ number }) => number === store.number)?.groups.includes(groupOf(response)) === false;
}

function triedAt(stores: readonly StoreAddress[], store: StoreEntry): StoreAddress | undefined {
  return stores.find(({ number, url, failure }) => number === store.number && (url !== '' || failure !== ''));
}

/**
 * Returns the URLs at which a store is served, and why other learners do not serve it. URLs come only from the
 * learners' own reports, so that clients are never sent to another program that holds the store's port.
 */
export function placesOf(store: StoreEntry, learners: readonly Learner[]): { urls: string[]; notServed: string[] } {
  const urls: string[] = [];
  const notServed: string[] = [];
  for (const learner of learners) {
    if (learner.isOther !== true && isElsewhere(learner, store)) continue;
    const { url, failure } = placeAt(learner, store);
    if (url === '') notServed.push(`not served by the learner at ${learner.address}: ${failure}`);
    // One learner may answer at two addresses.
    else if (!urls.includes(url)) urls.push(url);
  }
  return { urls, notServed };
}

function placeAt(
  { stores, stopped, lacking, isOther }: Learner,
  store: StoreEntry,
): Pick<StoreAddress, 'url' | 'failure'> {
  if (isOther === true) return { url: '', failure: 'it is of another cluster with another id' };
  if (stopped.some(({ log }) => log === storeLog(store.number)))
    return { url: '', failure: 'its log is stopped there' };
  if (lacking.includes(storeLog(store.number)))
    return { url: '', failure: 'it lacks values of its log that acceptors have dropped' };
  return triedAt(stores, store) ?? { url: '', failure: 'it has not opened the port yet' };
}
