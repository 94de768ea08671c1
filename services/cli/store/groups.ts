/** Places stores in groups of learners (R19). The placements are part of the list of members, which the acceptors choose. */
import { setTimeout as sleep } from 'node:timers/promises';
import { DEFAULT_TIMING } from '../../../shared/base/timing.ts';
import { messageOf, SynodError } from '../../../shared/base/errors.ts';
import { storeLog } from '../../../shared/kv/log.ts';
import type { StoreEntry } from '../../../shared/machine/stores.ts';
import { DEFAULT_GROUP } from '../../../shared/membership/groups.ts';
import { groupOfLearner, listGroups } from '../../../shared/membership/member-list.ts';
import type { ClusterMembers } from '../../../shared/membership/member-list.ts';
import { acceptorsOf } from '../../../shared/ops/configuration/operator.ts';
import { askLearners } from '../../../shared/ops/store/served.ts';
import { readMembers } from '../../../shared/wire/codec/members.ts';
import type { Context } from '../context.ts';

/** Returns the list of members. Throws NOT_FOUND unless it has a learner in this group. */
export async function requireGroup(group: string, context: Context): Promise<ClusterMembers> {
  const { signal } = context.io;
  const acceptors = acceptorsOf(context, signal);
  const running = (await askLearners(context, '', signal)).filter((learner) => learner.group === group);
  let { members } = await acceptors.look();
  // The acceptors enter the group of a learner a second or two after it has connected.
  const isBehind = (): boolean => running.some(({ id }) => groupOfLearner(members, id) !== group);
  for (const end = performance.now() + context.timeoutMs; isBehind() && performance.now() < end;) {
    await sleep(DEFAULT_TIMING.roundMs, undefined, { signal });
    ({ members } = await acceptors.look());
  }
  const groups = listGroups(members);
  if (groups.includes(group)) return members;
  throw new SynodError(
    'NOT_FOUND',
    `no learner is in group ${JSON.stringify(group)}; the groups are ${groups.join(', ')}. A learner joins a group with its setting --group`,
  );
}

/** Resolves with the list that has this placement. */
export async function place(store: StoreEntry, groups: readonly string[], context: Context): Promise<ClusterMembers> {
  const change = { place: [{ log: storeLog(store.number), groups }] };
  context.io.changing?.();
  return readMembers((await acceptorsOf(context, context.io.signal).changeMembers(change)).members);
}

/** Places a store that was just created, and resolves with the number of the list. */
export async function placeNew(store: StoreEntry, group: string, context: Context): Promise<number> {
  try {
    return (await place(store, [group], context)).number;
  } catch (error) {
    const remedy = `synodctl store move ${store.name} ${group} --finish`;
    const text = `store ${store.name} is created, but may still be in the default group: ${messageOf(error)}. Run ${remedy}`;
    throw new SynodError('UNAVAILABLE', text, 'unknown', error);
  }
}

/** Removes the placement of a deleted store, which would keep the last learner of its group from leaving. */
export async function unplace(store: StoreEntry, cluster: string, context: Context): Promise<void> {
  const learners = await askLearners(context, cluster, context.io.signal);
  const log = storeLog(store.number);
  if (learners.some(({ members }) => members?.placements.some((each) => each.log === log)))
    await place(store, [DEFAULT_GROUP], context).catch((error: unknown) =>
      context.io.err(`The store is deleted, but the list of members still places it in a group: ${messageOf(error)}`),
    );
}
