/**
 * Assigns stores to groups of learners (R19). These placements are part of the list of members, which the acceptors
 * agree on.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { DEFAULT_TIMING } from '#shared/base/timing.ts';
import { messageOf, SynodError } from '#shared/base/errors.ts';
import { storeLog } from '#shared/kv/log.ts';
import { DEFAULT_STORE } from '#shared/machine/stores.ts';
import type { StoreEntry } from '#shared/machine/stores.ts';
import { DEFAULT_GROUP, groupOf } from '#shared/membership/groups.ts';
import { idsOf, quorumOf } from '#shared/membership/configuration.ts';
import { makeHolderRule } from '#shared/membership/zones.ts';
import { ruleOfLog } from '#shared/paxos/acceptor/holders.ts';
import type { HolderRule } from '#shared/paxos/acceptor/holders.ts';
import type { Seen } from '#shared/ops/configuration/acceptors.ts';
import { applyChange, groupOfLearner, listGroups } from '#shared/membership/member-list.ts';
import type { ClusterMembers } from '#shared/membership/member-list.ts';
import { acceptorsOf } from '#shared/ops/configuration/operator.ts';
import { askLearners, listStores } from '#shared/ops/store/served.ts';
import { readMembers } from '#shared/wire/codec/members.ts';
import { withClient } from '../context.ts';
import type { Context } from '../context.ts';

/**
 * Returns the acceptors' current view of the cluster. Throws NOT_FOUND unless its list of members has a learner in
 * `group`.
 */
export async function requireGroup(group: string, context: Context): Promise<Seen> {
  const { signal } = context.io;
  const acceptors = acceptorsOf(context, signal);
  const running = await askLearners(context, '', signal);
  let seen = await acceptors.look();
  // The acceptors record a learner's group a second or two after it connects. Wait for that if the learner is in the
  // requested group, or if the request is about to fail, because the error must list all groups.
  const isBehind = (): boolean => {
    const unlisted = running.filter((learner) => groupOfLearner(seen.members, learner.id) !== groupOf(learner));
    return unlisted.some((learner) => groupOf(learner) === group || !listGroups(seen.members).includes(group));
  };
  for (const end = performance.now() + context.timeoutMs; isBehind() && performance.now() < end;) {
    await sleep(DEFAULT_TIMING.roundMs, undefined, { signal });
    seen = await acceptors.look();
  }
  const groups = listGroups(seen.members);
  if (groups.includes(group)) return seen;
  throw new SynodError(
    'NOT_FOUND',
    `no learner is in group ${JSON.stringify(group)}; the groups are ${groups.join(', ')}. A learner joins a group with its setting --group`,
  );
}

/** Places a store in these groups, and resolves with the resulting list of members. */
export async function place(store: StoreEntry, groups: readonly string[], context: Context): Promise<ClusterMembers> {
  const change = { place: [{ log: storeLog(store.number), groups }] };
  context.io.changing?.();
  return readMembers((await acceptorsOf(context, context.io.signal).changeMembers(change)).members);
}

/** Places a newly created store in a group, and resolves with the version number of the resulting list of members. */
export async function placeNew(store: StoreEntry, group: string, context: Context): Promise<number> {
  try {
    return (await place(store, [group], context)).number;
  } catch (error) {
    const remedy = `synodctl store move ${store.name} ${group} --finish`;
    const text = `store ${store.name} is created, but may still be in the default group: ${messageOf(error)}. Run ${remedy}`;
    throw new SynodError('UNAVAILABLE', text, 'unknown', error);
  }
}

/**
 * Removes the placements of deleted stores. A leftover placement would prevent removing the last learner of its group.
 */
export async function unplaceDeleted(context: Context): Promise<void> {
  try {
    // Read the placements before the list of stores. A new store is listed before it is placed, so in this order it
    // cannot be mistaken for a deleted one.
    const learners = await askLearners(context, '', context.io.signal);
    const placed = new Set(learners.flatMap(({ members }) => members?.placements.map(({ log }) => log) ?? []));
    if (placed.size === 0) return;
    const { stores } = await withClient(context, ['learner'], (client) => listStores(client));
    const deleted = placed.difference(new Set([DEFAULT_STORE, ...stores].map(({ number }) => storeLog(number))));
    const change = { place: Array.from(deleted, (log) => ({ log, groups: [DEFAULT_GROUP] })) };
    if (deleted.size > 0) await acceptorsOf(context, context.io.signal).changeMembers(change);
  } catch (error) {
    context.io.err(
      `The list of members may still place a deleted store in a group; run this again: ${messageOf(error)}`,
    );
  }
}

/** Throws FAILED_PRECONDITION if a store would survive fewer losses in the group `to` than it does in `from`. */
export function requireAsSafe({ members, present }: Seen, from: string, to: string): void {
  const voters = { ids: idsOf(present), quorum: quorumOf(present) };
  const [before, after] = [from, to].map((group) => {
    const log = storeLog(DEFAULT_STORE.number);
    return ruleOfLog(makeHolderRule(applyChange(members, { place: [{ log, groups: [group] }] }), voters, 1), log);
  }) as [HolderRule, HolderRule];
  const zone = before.zones.find((each) => !after.zones.some((other) => other.zone === each.zone))?.zone;
  if (after.count >= before.count && zone === undefined) return;
  const why =
    after.count < before.count
      ? `has fewer than ${before.count} learners`
      : `has no learner outside zone ${String(zone)}`;
  throw new SynodError(
    'FAILED_PRECONDITION',
    `group ${to} ${why}, so the store would survive fewer losses there. Add a learner to it, or give --force`,
  );
}
