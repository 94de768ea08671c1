/** etcd's Cluster service. The members of a store are the learners that serve it. */
import type { Change } from '#shared/kv/command.ts';
import type { StoreState } from '#shared/kv/state.ts';
import { service } from '#shared/rpc/methods.ts';
import type { ServedService } from '#shared/rpc/methods.ts';
import { Refusal } from '#shared/kv/errors.ts';
import { ClusterService } from '#shared/wire/gen-store/etcd/rpc.ts';
import type { Member, MemberListResponse } from '#shared/wire/gen-store/etcd/rpc.ts';
import { served } from '#shared/wire/raw.ts';
import { afterChange, noLeader } from './errors.ts';
import { wantsLeader } from './leader-check.ts';
import { requireUserOrOperator } from './privilege.ts';
import type { ServedStore } from './served-store.ts';
import type { Call } from '#shared/wire/calls.ts';

/** Maximum number of peer URLs for one member. Every member list contains all of them. */
const URLS_MAX = 16;
const URL_LENGTH_MAX = 300;
/** As in etcd, a peer URL has a host and a port, and no path. */
const PEER_URL = /^(?:http|unix)s?:\/\/[^\s/?#]+:\d+$/;

/** Turns the members recorded in the store into the list that `MemberList` returns. */
export type Listing = (members: Member[]) => Member[];

export function clusterService(store: ServedStore, listing: Listing = (members) => members): ServedService {
  // As in etcd, the headers of these responses have revision 0.
  const answer = ({ members }: StoreState): MemberListResponse => ({
    header: store.header(0),
    members: [...members.all],
  });
  const change = async (call: Call, request: Change): Promise<MemberListResponse> => {
    await store.change(call, request);
    // Read the members without the caller's permissions. Its token may have expired by now, and the change must not
    // appear to have been refused.
    try {
      return store.node.view(answer);
    } catch (error) {
      throw afterChange(error);
    }
  };
  return service(served(ClusterService), {
    memberList: async ({ linearizable }, call) => {
      // Refuse as soon as no quorum is connected, without the usual confirmation, because Synod's client uses this call
      // to choose a learner.
      const why = wantsLeader(call) ? store.ports.whyNoQuorum() : undefined;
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

/**
 * Validates peer URLs before they are proposed. Doing so while applying could make learners diverge, because URL
 * parsing varies between versions of Node.
 */
function readUrls(given: readonly string[]): string[] {
  const urls = given.map((url) => url.trim()).sort();
  const isValid = (url: string): boolean => PEER_URL.test(url) && URL.canParse(url);
  // Check the lengths before trimming, because a trimmed string keeps the original in memory.
  const isLong = given.some((url) => url.length > URL_LENGTH_MAX);
  if (urls.length === 0 || urls.length > URLS_MAX || isLong || !urls.every(isValid))
    throw new Refusal('given member URLs are invalid');
  return urls;
}
