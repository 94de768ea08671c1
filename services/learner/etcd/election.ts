/** etcd's Election service. */
import { SynodError } from '../../../shared/base/errors.ts';
import { service } from '../../../shared/rpc/methods.ts';
import type { ServedService } from '../../../shared/rpc/methods.ts';
import { ElectionService } from '../../../shared/wire/gen-store/etcd/election.ts';
import type { LeaderKey } from '../../../shared/wire/gen-store/etcd/election.ts';
import type { ResponseHeader } from '../../../shared/wire/gen-store/etcd/rpc.ts';
import { served } from '../../../shared/wire/raw.ts';
import { first, ifCreatedAt, newLease, enqueue, waitUntilFirst } from './line.ts';
import { observe } from './observe.ts';
import type { ServedStore } from './served-store.ts';
import type { Call } from '../../../shared/wire/calls.ts';

const NOTHING = new Uint8Array(0);

export function electionService(store: ServedStore): ServedService {
  return service(served(ElectionService), {
    campaign: async ({ name, lease: given, value }, call) => {
      const ticket = await enqueue(store, call, { name, lease: given, value });
      const { key, lease, revision: rev, hasOtherValue } = ticket;
      const leader: LeaderKey = { name, key, rev, lease };
      if (hasOtherValue) await proclaim(store, call, leader, value);
      if (!(await waitUntilFirst(store, call, name, ticket))) throw new SynodError('UNKNOWN', 'election: not leader');
      return { header: store.header(), leader };
    },
    proclaim: async ({ leader: given, value }, call) => {
      const leader = requireLeader(given);
      const lease = leader.lease === 0n ? await newLease(store, call) : leader.lease;
      return { header: await proclaim(store, call, { ...leader, lease }, value) };
    },
    leader: async ({ name }, call) => {
      const { kv } = await first(store, call, name);
      if (kv === undefined) throw new SynodError('UNKNOWN', 'election: no leader');
      return { header: store.header(), kv };
    },
    observe: ({ name }, stream) => observe(store, name, stream),
    resign: async ({ leader }, call) => {
      const { key, rev } = requireLeader(leader);
      const value = { key, rangeEnd: NOTHING, prevKv: false };
      const { header } = await ifCreatedAt(store, call, { key, revision: rev }, [
        { request: { $case: 'requestDeleteRange', value } },
      ]);
      return { header };
    },
  });
}

async function proclaim(
  store: ServedStore,
  call: Call,
  { key, rev, lease }: LeaderKey,
  value: Uint8Array,
): Promise<ResponseHeader | undefined> {
  const put = { key, value, lease, prevKv: false, ignoreValue: false, ignoreLease: false };
  const { succeeded, header } = await ifCreatedAt(store, call, { key, revision: rev }, [
    { request: { $case: 'requestPut', value: put } },
  ]);
  if (!succeeded) throw new SynodError('UNKNOWN', 'election: not leader');
  return header;
}

function requireLeader(leader: LeaderKey | undefined): LeaderKey {
  if (leader === undefined) throw new SynodError('UNKNOWN', '"leader" field must be provided');
  return leader;
}
