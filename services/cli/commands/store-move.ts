/**
 * `synodctl store move` adds a second group of learners to a store, and waits until that group serves it. With
 * `--finish` it then removes the old group.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { SynodError } from '#shared/base/errors.ts';
import { DEFAULT_TIMING } from '#shared/base/timing.ts';
import { storeLog } from '#shared/kv/log.ts';
import { DEFAULT_STORE } from '#shared/machine/stores.ts';
import type { StoreEntry } from '#shared/machine/stores.ts';
import { follows, groupsOf } from '#shared/membership/groups.ts';
import { learnersIn } from '#shared/membership/member-list.ts';
import type { ClusterMembers } from '#shared/membership/member-list.ts';
import { readMembers } from '#shared/wire/codec/members.ts';
import { askLearners, listStores } from '#shared/ops/store/served.ts';
import type { Learner } from '#shared/ops/store/served.ts';
import { storeRows } from '#shared/ops/store/rows.ts';
import { bytesText, showLine } from '#shared/ops/text.ts';
import { OK, withClient } from '../context.ts';
import type { Context } from '../context.ts';
import { place, requireAsSafe, requireGroup } from '../store/groups.ts';
import { clusterCommand } from '../declare.ts';
import { syntax } from '../flags.ts';

export const moveStoreCommand = clusterCommand({
  name: 'move',
  summary: 'Copy a store to another group of learners while it keeps serving.',
  details: 'To cancel a move, name the group that the store is in.',
  examples: ['synodctl store move orders large', 'synodctl store move orders large --finish'],
  takes: syntax()
    .argument('<name>')
    .argument('<group>')
    .option('--finish', 'complete the move: the old group stops serving the store, and deletes its data')
    .option('--force', 'move even to a group in which the store survives fewer failures'),
  async run([name, to], { finish = false, force = false }, context) {
    const { stores, cluster } = await withClient(context, ['learner'], (client) => listStores(client));
    const store = [DEFAULT_STORE, ...stores].find((each) => each.name === name);
    if (store === undefined) throw new SynodError('NOT_FOUND', `there is no store ${JSON.stringify(name)}`);
    const seen = await requireGroup(to, context);
    const [from = to, before] = groupsOf(seen.members, storeLog(store.number));
    if (!force) requireAsSafe(seen, from, to);
    const list = await place(store, from === to ? [to] : [from, to], context);
    // Cancelling must not wait for any learner, because the usual reason for it is that the new group has failed.
    const isCalledOff = from === to && before !== undefined;
    const urls = isCalledOff ? [] : await waitUntilServed(store, cluster, { from, to, list }, context);
    if (from !== to && finish) await place(store, [to], context);
    const isDone = from === to || finish;
    context.print(
      { name, group: isDone ? to : from, movingTo: isDone ? null : to, ...(!isCalledOff && { urls }) },
      () => {
        if (isCalledOff) return `store ${name} stays in group ${to}; its move to group ${before} is called off`;
        if (isDone) return `store ${name} is in group ${to}: ${urls.join(',')}`;
        return [
          `store ${name} is also served by group ${to}: ${urls.join(',')}`,
          `Send its clients there. It stays in group ${from} until you run synodctl store move ${name} ${to} --finish`,
        ];
      },
    );
    return OK;
  },
});

/** Resolves with the addresses once all learners of the new group serve the store. A learner opens the port only when it has caught up. */
async function waitUntilServed(
  store: StoreEntry,
  cluster: string,
  { from, to, list }: { readonly from: string; readonly to: string; readonly list: ClusterMembers },
  context: Context,
): Promise<string[]> {
  const { signal, err } = context.io;
  for (let printed = ''; ;) {
    const learners = (await askLearners(context, cluster, signal)).filter(({ isOther }) => isOther !== true);
    // Use the newest list of members: while we wait, an operator may remove a learner that is down, or cancel the move.
    const newest = learners.reduce(
      (best, { members }) => (members && members.number > best.number ? readMembers(members) : best),
      list,
    );
    if (!follows(newest, to, storeLog(store.number)))
      throw new SynodError('ABORTED', `store ${store.name} was deleted or placed in another group meanwhile`);
    const holders = learnersIn(newest, to);
    const size = storeRows(learners).find(({ number }) => number === store.number)?.bytes ?? undefined;
    const states = holders.map((id) => ({
      id,
      ...findState(
        learners.find((each) => each.id === id),
        store,
        size,
      ),
    }));
    const waits = states.flatMap(({ id, url, waitsFor }) => (url === '' ? `learner ${id} ${waitsFor}` : []));
    if (waits.length === 0 && holders.length > 0) return states.map(({ url }) => url);
    const done = holders.length - waits.length;
    if (!learners.some(({ group }) => group === from)) waits.push(`no learner of group ${from} answers`);
    const line = `${done} of ${holders.length} learners have caught up; ${waits.join('; ')}`;
    if (line !== printed) err(showLine((printed = line)));
    await sleep(DEFAULT_TIMING.roundMs, undefined, { signal });
  }
}

function findState(
  learner: Learner | undefined,
  store: StoreEntry,
  size: number | undefined,
): { url: string; waitsFor: string } {
  if (learner === undefined)
    return { url: '', waitsFor: 'does not answer, is not among the endpoints, or has no --etcd-listen' };
  const {
    url = '',
    failure = '',
    copiedBytes = 0,
  } = learner.stores.find(({ number }) => number === store.number) ?? {};
  if (failure !== '') return { url, waitsFor: `cannot serve it: ${failure}` };
  if (learner.stopped.some(({ log }) => log === storeLog(store.number)))
    return { url: '', waitsFor: 'has stopped its log: see synodctl status' };
  const whole = size === undefined ? '' : ` of about ${bytesText(size)}`;
  return { url, waitsFor: copiedBytes === 0 ? 'is catching up' : `has copied ${bytesText(copiedBytes)}${whole}` };
}
