/** The object that `startCluster` returns, and the validation of its options. */
import type { Interceptor } from '@grpc/grpc-js';
import { CALLBACK, POSITIVE, whole } from '#shared/client/arguments.ts';
import type { Kinds } from '#shared/client/arguments.ts';
import { SynodClient } from '#shared/client/index.ts';
import { PORT_BASES, readPortBase } from '#shared/client/locate.ts';
import { ACCEPTORS_MAX, ACCEPTORS_MIN } from '#shared/paxos/quorum/quorum.ts';
import { CLAIMED_MEMBERS_MAX } from '../layout.ts';
import type { Role } from '../layout.ts';
import type { Members } from './members.ts';
import type { Cluster, ClusterClientOptions, ClusterOptions } from './types.ts';

const PATH = { must: 'a path', holds: (given: unknown) => typeof given === 'string' && given !== '' };
export const MACHINES = {
  must: 'a path, or an object with state machines by name',
  holds: (given: unknown) =>
    PATH.holds(given) ||
    (typeof given === 'object' && given !== null && !('apply' in given && typeof given.apply === 'function')),
};

export const CLUSTER_OPTIONS: Kinds<ClusterOptions> = {
  data: PATH,
  acceptors: whole(ACCEPTORS_MIN, ACCEPTORS_MAX),
  proposers: whole(1, CLAIMED_MEMBERS_MAX),
  learners: whole(1, CLAIMED_MEMBERS_MAX),
  keepRevisions: POSITIVE,
  machines: MACHINES,
  portBase: {
    must: PORT_BASES,
    holds: (given) => typeof given === 'number' && readPortBase(String(given)) !== undefined,
  },
  onLog: CALLBACK,
  onError: CALLBACK,
};

export class EmbeddedCluster implements Cluster {
  readonly endpoints: string;
  readonly stores: readonly string[];
  readonly #members: Members;
  readonly #clients: SynodClient[] = [];

  constructor(members: Members) {
    const places = members.all.map(({ member }) => member);
    this.#members = members;
    this.stores = places.flatMap(({ etcd }) => etcd ?? []);
    const roles = places.map(({ role, grpc }) => `${role}=${grpc}`);
    this.endpoints = [...roles, ...this.stores.map((address) => `store=${address}`)].join(',');
  }

  connect(options: ClusterClientOptions = {}): SynodClient {
    return this.connectThrough([], options);
  }

  protected connectThrough(interceptors: readonly Interceptor[], options: ClusterClientOptions): SynodClient {
    this.#members.requireOpen();
    const own = ['proposers', 'learners', 'stores', 'cluster', 'tls'].find(
      (name) => name in (Object(options) as object),
    );
    if (own !== undefined)
      throw new TypeError(
        `cluster.connect has no option "${own}": the cluster knows where it is. Use connect of synod/client`,
      );
    const addresses = (role: Role): string[] =>
      this.#members.all.flatMap(({ member }) => (member.role === role ? member.grpc : []));
    const client = new SynodClient(
      {
        ...options,
        cluster: this.#members.cluster,
        proposers: addresses('proposer'),
        learners: addresses('learner'),
        stores: this.stores,
      },
      interceptors,
    );
    this.#clients.push(client);
    return client;
  }

  close(): Promise<void> {
    // Close the clients before the members, so that they can revoke their leases. Otherwise their locks would still be
    // held at the next start in this data directory.
    return this.#members.close(this.#clients.splice(0).map((client) => client[Symbol.asyncDispose]()));
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }
}
