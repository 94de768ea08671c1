/**
 * Acts as the root user of a store that is being fuzzed. If a fuzzed call raised an alarm or enabled authentication,
 * all later calls would be refused before they reached any interesting code. So the keeper clears alarms, logs in
 * again, and gives the fuzzer the current tokens and revision.
 */
import * as rpc from '#shared/wire/gen-store/etcd/rpc.ts';
import { eventually } from '../support/cluster.ts';
import { Peer } from '../support/etcd-peer.ts';
import type { AnyMethod } from '../support/etcd-workload.ts';
import { utf8 } from '../support/store.ts';
import type { KnownStore } from './known.ts';
import { NAMES, PASSWORD } from './store-builder.ts';

/** The fields of responses that the keeper reads. `code` is set only for an error. */
interface ResponseFields {
  readonly code?: number;
  readonly header?: { readonly revision: string };
  readonly token?: string;
  readonly hash?: number;
  readonly members?: readonly { readonly ID: string }[];
  readonly alarms?: readonly { readonly memberID: string; readonly alarm: number }[];
}

const { AuthService: auth, MaintenanceService: maintenance } = rpc;

export class Keeper {
  readonly store: KnownStore = { revision: 1, members: [], tokens: { root: '', user: '' } };
  readonly #peers: readonly Peer[];

  private constructor(addresses: readonly string[]) {
    this.#peers = addresses.map((address) => new Peer(address));
  }

  /** Waits until the store is served at all addresses, and creates the user root. */
  static async start(addresses: readonly string[]): Promise<Keeper> {
    const keeper = new Keeper(addresses);
    await eventually('the store takes writes', async () => !(await keeper.hashesAfterWrites()).includes(undefined));
    await keeper.#call(auth.userAdd, rpc.AuthUserAddRequest.fromPartial({ name: 'root', password: PASSWORD }));
    await keeper.#call(auth.userGrantRole, { user: 'root', role: 'root' });
    return keeper;
  }

  async mend(): Promise<void> {
    const { store } = this;
    const { code, header, alarms = [] } = await this.#call(maintenance.alarm, rpc.AlarmRequest.fromPartial({}));
    const { members } = await this.#call(rpc.ClusterService.memberList, { linearizable: false });
    if (code !== undefined || members === undefined) {
      store.tokens.root = await this.#logIn('root');
      store.tokens.user = await this.#logIn(NAMES[0]!);
      return;
    }
    store.revision = Number(header?.revision);
    store.members = members.map(({ ID }) => BigInt(ID));
    const action = rpc.AlarmRequest_AlarmAction.DEACTIVATE;
    for (const { memberID, alarm } of alarms)
      await this.#call(maintenance.alarm, { action, memberID: BigInt(memberID), alarm });
  }

  /**
   * Writes through each learner, and returns each learner's hash of the keys, or undefined if it refused the write or
   * the hash.
   */
  async hashesAfterWrites(): Promise<(number | undefined)[]> {
    const put = rpc.PutRequest.fromPartial({ key: utf8('kept') });
    const written = await Promise.all(this.#peers.map((peer) => this.#call(rpc.KVService.put, put, peer)));
    const revision = BigInt(written[0]?.header?.revision ?? 0);
    const hashed = await Promise.all(this.#peers.map((peer) => this.#call(maintenance.hashKv, { revision }, peer)));
    return hashed.map(({ hash }, at) => (written[at]?.code === undefined ? hash : undefined));
  }

  close(): void {
    for (const peer of this.#peers) peer.close();
  }

  async #logIn(name: string): Promise<string> {
    return (await this.#call(auth.authenticate, { name, password: PASSWORD })).token ?? '';
  }

  async #call(method: AnyMethod, request: object, peer = this.#peers[0]!): Promise<ResponseFields> {
    peer.token = this.store.tokens.root || undefined;
    return (await peer.call(method, request)) as ResponseFields;
  }
}
