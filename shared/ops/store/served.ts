/** Where the learners serve the stores of a cluster. */
import { setTimeout as sleep } from 'node:timers/promises';
import { clientHeader } from '../../client/client.ts';
import type { SynodClient } from '../../client/client.ts';
import { decodeJson, encodeJson } from '../../machine/json.ts';
import type { StoreEntry, StoresList } from '../../machine/stores.ts';
import { storeLog } from '../../kv/log.ts';
import { groupOf } from '../../membership/groups.ts';
import type { Header } from '../../wire/gen/synod/v1/common.ts';
import { LearnerServiceService } from '../../wire/gen/synod/v1/learner_service.ts';
import type { StoreAddress } from '../../wire/gen/synod/v1/learner_service.ts';
import { DEFAULT_TIMING } from '../../base/timing.ts';
import { ask, untilInterrupted } from '../reach.ts';
import type { Reach } from '../reach.ts';
import type { StoresSaid } from './rows.ts';

export interface Listed {
  readonly stores: readonly StoreEntry[];
  readonly cluster: string;
}

/** What one learner says of its stores. */
export interface Learner extends StoresSaid {
  readonly address: string;
  readonly id: number;
  /** Its stopped logs. */
  readonly stopped: readonly { readonly log: string }[];
  /** The logs of which it lacks values that acceptors have dropped. */
  readonly lacking: readonly string[];
  /** It is of another cluster than the one that was asked about, so its stores are other ones. */
  readonly isOther?: boolean;
}

/** The created stores, and the id of the cluster that has answered: the addresses of a client may lead to several. */
export async function listedBy(client: SynodClient, options: { signal?: AbortSignal } = {}): Promise<Listed> {
  const { stores } = decodeJson(await client.ask('stores', encodeJson({}), options)) as StoresList;
  return { stores, cluster: client.cluster };
}

/**
 * The learners that serve clients of etcd and answer. `cluster`: the id of the cluster that has named the stores; empty if it did not say.
 * `awaited`: a new store, which each learner of that cluster is given time to learn of and to try. `list`: the number of a list of
 * members that each is given time to hear of.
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
      const said = await ask(reach, 'learner', address, status, request, reach.timeoutMs);
      const { stores, stopped, header, group, members } = said;
      // Each list is cut off by itself.
      const lacking = [...said.lost, ...said.lacking];
      const isTried =
        awaited === undefined ||
        stores.length === 0 ||
        isElsewhere(said, awaited) ||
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

/** Whether a learner knows the store, and knows it to be in other groups than its own. */
function isElsewhere(said: StoresSaid, store: StoreEntry): boolean {
  return said.stores.find(({ number }) => number === store.number)?.groups.includes(groupOf(said)) === false;
}

function triedAt(stores: readonly StoreAddress[], store: StoreEntry): StoreAddress | undefined {
  return stores.find(({ number, url, failure }) => number === store.number && (url !== '' || failure !== ''));
}

/** Only a learner knows whether it has the port of a store: clients must not be sent to another program that has it. */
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
