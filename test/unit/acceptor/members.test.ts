/**
 * Goal: acceptors agree on one list of members, keep it in step with their settings, and let a learner leave only if its values stay (R18).
 * Method: shipped acceptors on disks in memory. The test plays the settings, DNS, and the streams of proposers and learners.
 */
import { describe, expect, test } from '@jest/globals';
import type { Followers } from '../../../services/acceptor/followers.ts';
import type { MemberSettings } from '../../../services/acceptor/members/listed.ts';
import { changeMembers, excuse } from '../../../services/acceptor/members/removal.ts';
import type { Needed } from '../../../services/acceptor/members/removal.ts';
import { diskError } from '../../../services/local/embedded/memory-disk.ts';
import { applyChange } from '#shared/membership/member-list.ts';
import type { MemberName, MembersChange } from '#shared/membership/member-list.ts';
import { classic, LOG } from '../../support/paxos.ts';
import { Cluster, refuse } from '../../support/reconfiguring-cluster.ts';

const ALL = [1, 2, 3];
/** Every acceptor has several turns to propose a list in this time. */
const SETTLE_MS = 10_000;

function fixed(...ids: number[]) {
  return { members: new Map(ids.map((id) => [id, `host-${id}:1`])), isFixed: true, isAsked: true, isSettled: true };
}
const dns = (...ids: number[]) => ({ ...fixed(...ids), isFixed: false });
const learner = (id: number, zone = '') => ({ role: 'learner', id, zone }) as const;
const proposer = (id: number, zone = '') => ({ role: 'proposer', id, zone }) as const;
const pinned = (id: number) => ({ ...learner(id), address: 'elsewhere:1', isPinned: true });

/** Three acceptors that have chosen their first list. By default their settings name proposer 1 and learners 1 to 3. */
async function formed(given: MemberSettings = {}) {
  const settings = new Map([1, 2, 3, 4].map((id) => [id, { proposer: fixed(1), learner: fixed(1, 2, 3), ...given }]));
  const connected: (MemberName & { zone: string })[] = [];
  const cluster = await Cluster.formed({
    machine: { trimMs: 50 },
    members: (id) => settings.get(id)!,
    connected: () => connected,
  });
  const lists = () => [...cluster.running.values()].map(({ own }) => own.members.chosen);
  await cluster.until(() => lists().every(({ number }) => number === 1));
  const working = () => connected.flatMap(({ role, id }) => (role === 'learner' ? id : []));
  const followers = { working, status: () => working().map((id) => ({ learner: id })) } as unknown as Followers;
  return {
    cluster,
    connected,
    followers,
    /** Changes what the settings or DNS say at these acceptors. */
    set: (ids: number[], change: MemberSettings) => {
      for (const id of ids) Object.assign(settings.get(id)!, change);
    },
    /** The list that all running acceptors have after a while, as in `p1 l1 l2@zone`. */
    settled: async () => {
      await cluster.run(SETTLE_MS);
      const [list, ...others] = lists();
      for (const other of others) expect(other).toEqual(list);
      return list!.members.map(({ role, id, zone }) => `${role[0]}${id}${zone && `@${zone}`}`).join(' ');
    },
    /** An operator asks acceptor 1 for a change. */
    change: (change: MembersChange, needed: Needed = 'holders') =>
      cluster.wait(
        changeMembers(cluster.own(1), change, needed, async ({ acceptor }, leaving) =>
          cluster.running.has(acceptor) ? excuse(cluster.own(acceptor), followers, leaving) : refuse(),
        ),
      ),
    /** These learners connect to the acceptors, and report that they hold the slots below `held`. */
    hold: async (learners: number[], held: number, at = ALL) => {
      for (const id of at) cluster.report(id, learners, { kind: 'held', log: LOG, held, agreed: held });
      await cluster.run(1_100);
    },
    floorAt: (id: number) => cluster.own(id).core!.machine.state.logs.get(LOG)?.floor,
  };
}

describe('the settings and DNS', () => {
  test.each([
    ['fixed settings, with their addresses', fixed(1, 2), ['host-1:1', 'host-1:1', 'host-2:1']],
    ['DNS, without its addresses', dns(1, 2), ['host-1:1', '', '']],
  ])('the first list has the members of %s, and is chosen once', async (_, named, addresses) => {
    const { cluster, settled } = await formed({ learner: named });
    expect(await settled()).toBe('p1 l1 l2');
    expect(cluster.own(1).members.chosen).toMatchObject({
      number: 1,
      members: addresses.map((address) => ({ address })),
    });
  });

  test.each([
    ['fixed settings', fixed, 'FAILED_PRECONDITION', 'synodctl host add'],
    ['DNS', dns, 'UNAVAILABLE', 'check --id and --learners'],
  ])(
    'a stranger is refused with a remedy, and joins once it is connected and named by %s',
    async (_, named, code, remedy) => {
      const { cluster, connected, set, settled } = await formed({ learner: named(1) });
      const refusal = () => cluster.own(3).members.findRefusal(learner(2));
      connected.push(learner(2, 'b'));
      expect(refusal()).toMatchObject({ code, message: expect.stringContaining(remedy) });
      expect(await settled()).toBe('p1 l1');
      set([3], { learner: named(1, 2, 3) });
      expect([await settled(), refusal()]).toEqual(['p1 l1 l2@b', undefined]);
    },
  );

  test('a removed member stays out although fixed settings name it, until an operator adds it', async () => {
    const { cluster, connected, change, settled } = await formed();
    connected.push(learner(3));
    await change({ remove: [learner(3)] });
    expect(await settled()).toBe('p1 l1 l2');
    expect(cluster.own(2).members.findRefusal(learner(3))?.message).toMatch(/was removed.*synodctl host add/);
    expect((await change({ add: [pinned(3)] })).members.removed).toEqual([]);
    expect(await settled()).toBe('p1 l1 l2 l3');
  });

  test('DNS brings a removed learner back, so it can be removed only while it is not connected', async () => {
    const { connected, change, settled } = await formed({ learner: dns(1, 2, 3) });
    await change({ remove: [learner(3)] });
    expect(await settled()).toBe('p1 l1 l2');
    connected.push(learner(3));
    expect(await settled()).toBe('p1 l1 l2 l3');
    await expect(change({ remove: [learner(3)] }, 'none')).rejects.toThrow('end its process first');
  });

  test('a member is dropped only when no acceptor names it, it is not connected, and no operator has added it', async () => {
    const { connected, change, set, settled } = await formed();
    await change({ add: [pinned(4)] });
    set([1, 2], { learner: fixed(1) });
    expect(await settled()).toBe('p1 l1 l2 l3 l4');
    connected.push(learner(2));
    set([3], { learner: fixed(1) });
    expect(await settled()).toBe('p1 l1 l2 l4');
  });

  test('a learner that the settings no longer name stays until the others hold what is trimmed', async () => {
    const { cluster, connected, hold, set, settled } = await formed();
    await cluster.vote(ALL, 'a b');
    await hold([2, 3], 2);
    connected.push(learner(1));
    set(ALL, { learner: fixed(1) });
    expect(await settled()).toBe('p1 l1 l2 l3');
    await hold([1], 2);
    expect(await settled()).toBe('p1 l1');
  });

  test('a member stays while the only acceptor whose settings name it is down', async () => {
    const { cluster, set, settled } = await formed();
    cluster.stop(3);
    await settled();
    set([1, 2], { learner: fixed(1, 2) });
    expect(await settled()).toBe('p1 l1 l2 l3');
  });

  test('DNS drops a proposer once it has settled, but never a learner', async () => {
    const { set, settled } = await formed({ proposer: dns(1, 2), learner: dns(1, 2) });
    set(ALL, { proposer: { ...dns(1), isSettled: false }, learner: dns(1) });
    expect(await settled()).toBe('p1 p2 l1 l2');
    set(ALL, { proposer: dns(1) });
    expect(await settled()).toBe('p1 l1 l2');
  });

  test('a member keeps its zone when it restarts without one, and moves when it reports another', async () => {
    const { cluster, connected, set, settled } = await formed({ learner: fixed(1) });
    set([2], { zone: 'b' });
    connected.push(proposer(1, 'a'), learner(1, 'a'));
    expect(await settled()).toBe('a2@b p1@a l1@a');
    set([2], { zone: undefined });
    await cluster.restart(2);
    connected.splice(0, 2, proposer(1, 'c'), learner(1));
    expect(await settled()).toBe('a2@b p1@c l1@a');
  });
});

describe('the decree', () => {
  test('a configuration follows a list that may be chosen, although nobody knew of that list', async () => {
    const { cluster, settled } = await formed();
    const planned = await cluster.plan({ add: await cluster.newcomers(4) });
    const list = applyChange(cluster.own(1).members.chosen, { add: [pinned(4)] });
    await cluster.ballot([1, 2], classic(50), { ...list, number: 2 });
    expect(await cluster.wait(cluster.own(3).changes.change(planned, 'a test'))).toMatchObject({
      number: 2,
      memberList: 2,
    });
    expect(await settled()).toBe('p1 l1 l2 l3 l4');
  });

  test('a list and a configuration that are proposed at once are both chosen, one after the other', async () => {
    const { cluster, change, settled } = await formed();
    const planned = await cluster.plan({ add: await cluster.newcomers(4) });
    const [{ memberList }, { members }] = await cluster.wait(
      Promise.all([cluster.own(3).changes.change(planned, 'a test'), change({ add: [pinned(4)] })]),
    );
    expect([
      [2, 1],
      [1, 2],
    ]).toContainEqual([memberList, members.configuration]);
    expect(await settled()).toBe('p1 l1 l2 l3 l4');
  });

  test('the list outlasts a restart of all acceptors, and a change of acceptors', async () => {
    const { cluster, change, settled } = await formed();
    const { members } = await change({ add: [pinned(4)], remove: [learner(1)], leaderZone: 'a' });
    await settled();
    await cluster.complete(await cluster.change({ remove: [3], add: await cluster.newcomers(4) }));
    await settled();
    for (const [id, disk] of [1, 2, 3, 4].map((each) => [each, cluster.stop(each)] as const)) {
      if (id === 3) continue;
      // Each runs alone, so it has the list from its own disk.
      await cluster.start(id, disk);
      expect(cluster.own(id).members.chosen).toEqual(members);
      cluster.stop(id);
    }
  });

  test('an acceptor that has missed a list votes neither in the next decree, nor in that of an older list', async () => {
    const { cluster, change } = await formed();
    const ballot = (id: number, memberList: number) =>
      cluster.wait(cluster.own(id).peer.ballot({ configuration: cluster.newest(id).id, memberList }, classic(50)));
    const { network } = cluster;
    cluster.network = async (call, send) => {
      if (call.method !== 'exchange') return send();
      if (call.to === 3) Object.assign(call.args[0] as object, { members: undefined });
      return { ...((await send()) as object), ...(call.from === 3 && { members: undefined }) };
    };
    await change({ leaderZone: 'a' });
    await expect(ballot(3, 2)).rejects.toThrow('has list 1 of the members');
    await expect(ballot(1, 1)).rejects.toThrow('has list 2 of the members');
    await cluster.complete(await cluster.change({ add: await cluster.newcomers(4) }));
    await expect(ballot(3, 1)).rejects.toThrow('has list 1 of the members');
    cluster.network = network;
    await cluster.until(() => cluster.own(3).members.chosen.number === 2);
    expect(await ballot(3, 2)).toMatchObject({ promised: classic(50) });
  });

  test('an acceptor that has missed a list does not take a change for done because its own list has it', async () => {
    const { cluster, change } = await formed();
    const { network } = cluster;
    cluster.network = (call, send) =>
      call.to === 3 || call.from === 3 ? Promise.reject(new Error('cut off')) : send();
    await change({ leaderZone: 'a' });
    expect(cluster.own(3).members.chosen.leaderZone).toBe('');
    cluster.network = network;
    await cluster.wait(cluster.own(3).changes.changeMembers((list) => ({ ...list, leaderZone: '' })));
    expect(cluster.own(3).members.chosen).toMatchObject({ number: 3, leaderZone: '' });
  });

  test('a list lets an acceptor trim while its disk is too full to store that list', async () => {
    const { cluster, change, hold, floorAt } = await formed({ learner: fixed(1, 2) });
    await cluster.vote(ALL, 'a b');
    await hold([1], 2);
    const { disk } = cluster.running.get(3)!;
    disk.gate = ({ kind }) => (kind === 'open' ? Promise.reject(diskError('ENOSPC', 'open')) : undefined);
    expect(floorAt(3)).toBe(0);
    await change({ remove: [learner(2)] });
    await cluster.until(() => floorAt(3) === 2);
    expect(cluster.own(3).standing.trouble).toMatch(/cannot be stored/);
    disk.gate = () => undefined;
    await cluster.until(() => cluster.own(3).standing.trouble === '');
    await cluster.start(3, cluster.stop(3));
    expect(cluster.own(3).members.chosen.number).toBe(2);
  });
});

describe('removing a learner', () => {
  /** Learners 1 and 2 hold two slots, which all acceptors have trimmed. Only these learners are still connected. */
  async function trimmed(...running: number[]) {
    const rig = await formed();
    await rig.cluster.vote(ALL, 'a b');
    await rig.hold([1, 2], 2);
    expect(ALL.map(rig.floorAt)).toEqual([2, 2, 2]);
    rig.connected.push(...running.map((id) => learner(id)));
    return rig;
  }

  test('is refused until every acceptor knows the trimmed values at enough of the others', async () => {
    const { change, hold } = await trimmed(1, 3);
    const remove = () => change({ remove: [learner(2)] });
    await hold([3], 1);
    await expect(remove()).rejects.toThrow(/fewer than 2 of the learners .* log "orders" below slot 2/);
    await hold([3], 2, [1, 2]);
    await expect(remove()).rejects.toThrow('acceptor 3 refuses');
    await hold([3], 2, [3]);
    expect(await remove()).toMatchObject({ members: { number: 2 }, judges: ALL, lost: [], keptBecause: '' });
  });

  test('is refused for the last learner of a group that a store is placed in, or moves to', async () => {
    const { change } = await formed();
    const place = (...groups: string[]) => [{ log: 'synod.machine.store.2', groups }];
    await change({ add: [{ ...pinned(4), group: 'large' }], place: place('default', 'large') });
    await expect(change({ remove: [learner(4)] })).rejects.toThrow('group large would have no learner left');
    await change({ place: place('default') });
    expect((await change({ remove: [learner(4)] })).members).toMatchObject({ placements: [], removed: [{ id: 4 }] });
  });

  test('is not made if another removal has taken the holder that it counted on', async () => {
    const { cluster, followers, settled } = await trimmed(1, 2);
    const removeAt = (at: number) =>
      changeMembers(cluster.own(at), { remove: [learner(at)] }, 'one', ({ acceptor }, leaving) =>
        Promise.resolve(excuse(cluster.own(acceptor), followers, leaving)),
      );
    const both = await cluster.wait(Promise.allSettled([removeAt(1), removeAt(2)]));
    expect(both.map(({ status }) => status).sort()).toEqual(['fulfilled', 'rejected']);
    expect(await settled()).toMatch(/^p1 l[12] l3$/);
  });

  test('lets no floor rise on the word of those that are about to leave', async () => {
    const { cluster, connected, followers, hold, floorAt } = await formed({ learner: fixed(1, 2, 3, 4) });
    await cluster.vote(ALL, 'a b');
    connected.push(learner(3), learner(4));
    const after = applyChange(cluster.own(1).members.chosen, { remove: connected });
    excuse(cluster.own(1), followers, { learners: [3, 4], after, needed: 'holders' });
    await hold([3, 4], 2);
    expect(ALL.map(floorAt)).toEqual([0, 2, 2]);
    // No list follows, so it goes on.
    await cluster.until(() => floorAt(1) === 2);
  });

  test('is not held up by a log that those who stay have ended', async () => {
    const { cluster, change } = await trimmed(3);
    for (const id of ALL) cluster.report(id, [3], { kind: 'ended', log: LOG });
    await cluster.run(100);
    expect(await change({ remove: [learner(1), learner(2)] }, 'one')).toMatchObject({ lost: [], keptBecause: '' });
  });

  test('needs a holder outside each zone that may fail', async () => {
    const { cluster, connected, change, hold, settled } = await trimmed();
    await change({ add: [pinned(4)] });
    connected.push(learner(1, 'a'), learner(3, 'a'), learner(4, 'b'));
    await settled();
    await hold([3], 2);
    await expect(change({ remove: [learner(2)] })).rejects.toThrow('outside zone a, no learner');
    expect(cluster.own(1).members.findRefusal(learner(2))).toBeUndefined();
  });

  test('with `one`, needs a single holder that is still connected', async () => {
    const { connected, change } = await trimmed(3);
    await expect(change({ remove: [learner(2)] }, 'one')).rejects.toThrow('fewer than 1 of the learners');
    connected.push(learner(1));
    expect(await change({ remove: [learner(2)] }, 'one')).toMatchObject({ members: { number: 2 }, lost: [] });
  });

  test('with `none`, names what is lost, but still keeps the last learner', async () => {
    const { change, hold } = await trimmed(3);
    await hold([3], 1);
    const remove = [learner(1), learner(2)];
    await expect(change({ remove }, 'one')).rejects.toThrow('refuses');
    expect((await change({ remove }, 'none')).lost).toEqual([
      'log "orders": no other learner is known to hold slots 1 to 1',
    ]);
    await expect(change({ remove: [learner(3)] }, 'none')).rejects.toThrow('no learner left');
  });

  test('frees a restarted acceptor that waits for it, even without a quorum, and leaves the list as it is (R5)', async () => {
    const { cluster, change } = await trimmed();
    cluster.stop(3);
    for (const id of [1, 2]) await cluster.restart(id);
    await cluster.until(() => [1, 2].every((id) => cluster.own(id).silentBecause?.includes('its learners')));
    // Each has stored the start of the other by now.
    await cluster.run(1_000);
    cluster.stop(2);
    expect(await change({ remove: [learner(1), learner(2)] })).toMatchObject({
      members: { number: 1 },
      freed: [1],
      missing: [2, 3],
      keptBecause: expect.stringContaining('acceptor 1 refuses'),
    });
    expect(cluster.own(1).standing.speaks).toBe(true);
  });
});
