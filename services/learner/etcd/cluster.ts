/** etcd's Cluster service. The members of a store are the learners that serve it. */
import type { Change } from '../../../shared/kv/command.ts';
import type { StoreState } from '../../../shared/kv/state.ts';
import { service } from '../../../shared/rpc/methods.ts';
import type { ServedService } from '../../../shared/rpc/methods.ts';
import { Refusal } from '../../../shared/kv/errors.ts';
import { ClusterService } from '../../../shared/wire/gen-store/etcd/rpc.ts';
import type { Member, MemberListResponse } from '../../../shared/wire/gen-store/etcd/rpc.ts';
import { served } from '../../../shared/wire/raw.ts';
import { afterChange, noLeader } from './errors.ts';
import { wantsLeader } from './leader-check.ts';
import { requireUserOrOperator } from './privilege.ts';
import type { ServedStore } from './served-store.ts';
import type { Call } from '../../../shared/wire/calls.ts';

/** Of one member. Every list of members carries them. */
const URLS_MAX = 16;
const URL_LENGTH_MAX = 300;
/** As in etcd: a host and a port, and no path. */
const PEER_URL = /^(?:http|unix)s?:\/\/[^\s/?#]+:\d+$/;

/** Makes the answer of `MemberList` from the members in the store. */
export type Listing = (members: Member[]) => Member[];

export function clusterService(store: ServedStore, listing: Listing = (members) => members): ServedService {
  // As in etcd, these answers name no revision.
  const answer = ({ members }: StoreState): MemberListResponse => ({
    header: store.header(0),
    members: [...members.all],
  });
  const change = async (call: Call, request: Change): Promise<MemberListResponse> => {
    await store.change(call, request);
    // Not as the caller: its token may have ended since, and that must not look like a refusal.
    try {
      return store.node.view(answer);
    } catch (error) {
      throw afterChange(error);
    }
  };
  return service(served(ClusterService), {
    memberList: async ({ linearizable }, call) => {
      // Synod's client chooses its learner by this call, so a doubt is enough.
      const why = wantsLeader(call) ? store.ports.deafness() : undefined;
      if (why !== undefined) throw noLeader(why);
      return store.look(call, linearizable ? 'linearizable' : 'serializable', ({ members }, permits) => {
        requireUserOrOperator(permits, call);
        return { header: store.header(0), members: listing([...members.all]) };
      });
    },
    memberAdd: async ({ peerURLs, isLearner }, call) => {
      const ID = store.ports.secrets.newId();
      const member: Member = { ID, name: '', peerURLs: readUrls(peerURLs), clientURLs: [], isLearner };
      return { ...(await change(call, { $case: 'memberAdd', value: member })), member };
    },
    memberRemove: (value, call) => change(call, { $case: 'memberRemove', value }),
    memberUpdate: ({ ID, peerURLs }, call) =>
      change(call, { $case: 'memberUpdate', value: { ID, peerURLs: readUrls(peerURLs) } }),
    memberPromote: (value, call) => change(call, { $case: 'memberPromote', value }),
  });
}

/** Checked here and not in the log: what a URL is may differ between versions of Node. */
function readUrls(given: readonly string[]): string[] {
  const urls = given.map((url) => url.trim()).sort();
  const isValid = (url: string): boolean => PEER_URL.test(url) && URL.canParse(url);
  // As they were given: what is trimmed off stays in memory.
  const isLong = given.some((url) => url.length > URL_LENGTH_MAX);
  if (urls.length === 0 || urls.length > URLS_MAX || isLong || !urls.every(isValid))
    throw new Refusal('given member URLs are invalid');
  return urls;
}
