// Goal: one successor is chosen, and a change that was begun is finished (R17). Method: shipped acceptors on disks in memory.
import { describe, expect, test } from '@jest/globals';
import type { Contacts } from '#shared/reconfiguration/contacts.ts';
import { plan } from '#shared/reconfiguration/plan.ts';
import type { RequestedChange } from '#shared/reconfiguration/plan.ts';
import type { Ballot } from '#shared/paxos/ballot.ts';
import type { Configuration } from '#shared/membership/configuration.ts';
import type { Standing } from '#shared/wire/codec/succession.ts';
import { classic } from '../../../support/paxos.ts';
import { addressOf, Cluster, refuse } from '../../../support/reconfiguring-cluster.ts';
import { diskOf, firstOf, memberOf } from '../../../support/configurations.ts';

describe('a plan', () => {
  /** The disks that answer, by acceptor. */
  function planned(wish: RequestedChange, disks: Record<number, number> = {}): Promise<Configuration> {
    const contacts: Pick<Contacts, 'exchange'> = {
      exchange: ({ acceptor }) =>
        disks[acceptor] === undefined ? refuse() : Promise.resolve({ disk: diskOf(disks[acceptor]) } as Standing),
    };
    return plan(firstOf(), wish, [memberOf(4)], contacts);
  }

  test('names the disks that answer now', async () => {
    const wish = {
      replace: [{ acceptor: 2 }],
      add: [{ acceptor: 5, address: 'five:1' }, { acceptor: 4 }],
      remove: [1],
    };
    expect(await planned(wish, { 2: 22, 4: 4, 5: 5 })).toMatchObject({
      number: 2,
      previous: firstOf().id,
      members: [memberOf(2, 22), memberOf(3), memberOf(4), { ...memberOf(5), address: 'five:1' }],
      change: 'replace 2, add 4, add 5, remove 1',
    });
  });

  test('has the words that the history computes, also for a move and for a quorum system that stays', async () => {
    const replace = [{ acceptor: 2, address: 'new:2' }];
    expect((await planned({ replace, quorum: 'majority' }, { 2: 2 })).change).toBe('move 2');
    // The control: another disk, and another quorum system.
    expect((await planned({ replace, quorum: 'sizes:3,1' }, { 2: 22 })).change).toBe(
      'replace 2, set the quorum system',
    );
  });

  test('pins an address only where settings may name another one', async () => {
    const moved = (acceptor: number) => ({ acceptor, address: `new:${acceptor}` });
    const { members } = await planned({ replace: [moved(2)], add: [moved(4), moved(5)] }, { 2: 2, 4: 4, 5: 5 });
    expect(members.filter(({ isPinned }) => isPinned).map(({ acceptor }) => acceptor)).toEqual([2, 4]);
  });

  test.each<[string, RequestedChange, Record<number, number>?]>([
    ['acceptor 2 is named twice', { replace: [{ acceptor: 2 }], remove: [2] }],
    ['the change names 5000 acceptors', { remove: Array.from({ length: 5_000 }, (_, id) => id) }],
    ['acceptor 9 is no member', { remove: [9] }],
    ['acceptor 1 is a member', { add: [{ acceptor: 1 }] }],
    ['the cluster would have 2 acceptors', { remove: [1] }],
    ['the address of acceptor 5 is not known', { add: [{ acceptor: 5 }] }],
    ['acceptor 4 does not answer', { add: [{ acceptor: 4 }] }],
    ['both have disk', { add: [{ acceptor: 4 }] }, { 4: 1 }],
    ['runs on the disk that the configuration has for it', { replace: [{ acceptor: 2 }] }, { 2: 2 }],
    ['its old process still runs', { replace: [{ acceptor: 2 }] }, { 2: 2 }],
    ['nothing would change', { quorum: 'majority' }],
    ['quorum', { quorum: 'sizes:1,1' }],
  ])('is refused: %s', async (text, wish, disks = {}) => {
    await expect(planned(wish, disks)).rejects.toThrow(text);
  });
});

test.each(['add 4', 'delete all disks'])('errors name what a change does, if its caller says "%s"', async (words) => {
  const cluster = await Cluster.formed();
  const [four, five] = await cluster.newcomers(4, 5);
  const planned = { ...(await cluster.plan({ add: [four!] })), change: words };
  const other = await cluster.plan({ add: [five!] });
  const change = (successor: Configuration, ifReached = false) =>
    cluster.wait(cluster.own(1).changes.change(successor, 'a test', ifReached));
  cluster.objections = ['proposer 1 hears nobody'];
  await expect(change(planned, true)).rejects.toThrow('make the change (add 4) with');
  const disk = cluster.stop(4);
  await expect(change(planned)).rejects.toThrow('configuration 2 (add 4) needs');
  await cluster.start(4, disk);
  await cluster.complete(await change(planned));
  await expect(change(other)).rejects.toThrow('configuration 2 (add 4, by a test)');
  for (const id of [2, 3, 4]) cluster.stop(id);
  await cluster.restart(1);
  await cluster.run(7_000);
  expect(cluster.own(1).silentBecause).toContain('configuration 2 (add 4) has no quorum');
});

describe('a successor', () => {
  test('is one of two that are proposed at once', async () => {
    const cluster = await Cluster.formed();
    const plans = [];
    for (const newcomer of await cluster.newcomers(4, 5)) plans.push(await cluster.plan({ add: [newcomer] }));
    const changes = plans.map((each, at) => cluster.own(at + 1).changes.change(each, 'a test'));
    const outcomes = await cluster.wait(Promise.allSettled(changes));
    expect(outcomes.map(({ status }) => status).sort()).toEqual(['fulfilled', 'rejected']);
    await cluster.run(1_500);
    expect(new Set([1, 2, 3].map((id) => cluster.newest(id).id)).size).toBe(1);
  });

  test('that is chosen, and that nobody has heard of, is found by the acceptors after a restart', async () => {
    const cluster = await Cluster.formed();
    const second = await cluster.plan({ add: await cluster.newcomers(4) });
    await cluster.ballot([1, 2], classic(1), second);
    cluster.stop(1);
    await cluster.restart(2);
    await cluster.complete(second);
    expect(cluster.newest(3).id).toBe(second.id);
  });

  test('is chosen although one acceptor has tried for weeks without the others', async () => {
    const cluster = await Cluster.formed();
    await cluster.ballot([1], classic(2_000_000));
    await cluster.wipe(3);
    expect((await cluster.change({ replace: [{ acceptor: 3 }] })).number).toBe(2);
  });

  test('is never proposed with a ballot that an earlier change has asked votes for (R2)', async () => {
    const cluster = await Cluster.formed();
    const [first, second] = await cluster.newcomers(4, 5);
    const rounds: number[] = [];
    let isCut = false;
    // The first phase 2 and all that follows it is lost, so the others have promised no later ballot.
    cluster.network = ({ method, args: [, ballot, successor] }, send) => {
      if (method !== 'ballot') return send();
      rounds.push((ballot as Ballot).round);
      isCut ||= successor !== undefined;
      return isCut ? refuse() : send();
    };
    await expect(cluster.change({ add: [first!] })).rejects.toMatchObject({ outcome: 'unknown' });
    const [used] = rounds.splice(0);
    await expect(cluster.change({ add: [second!] })).rejects.toThrow('too few acceptors');
    expect(rounds[0]).toBeGreaterThan(used!);
  });

  test('takes the place of a lost disk by itself, after replace.after', async () => {
    const cluster = await Cluster.formed({ replaceAfterMs: 3_000 });
    await cluster.vote([2, 3], 'v');
    await cluster.wipe(3);
    await cluster.run(3_000);
    expect(cluster.newest(1).number).toBe(1);
    await cluster.until(() => cluster.own(3).standing.isComplete);
    expect(cluster.newest(3)).toMatchObject({ change: 'replace 3', members: [{}, {}, { address: addressOf(3) }] });
    expect(await cluster.find([1, 3])).toBe('v');
  });

  test('does not do that with a disk that was replaced', async () => {
    const cluster = await Cluster.formed({ replaceAfterMs: 1_000 });
    const old = cluster.stop(3);
    await cluster.start(3);
    await cluster.until(() => cluster.own(3).standing.isComplete);
    cluster.stop(3);
    await cluster.start(3, old);
    await cluster.run(15_000);
    expect([cluster.newest(1).number, cluster.own(3).standing.isMember]).toEqual([2, false]);
  });

  test('does not do that while a proposer or learner does not reach it', async () => {
    const cluster = await Cluster.formed({ replaceAfterMs: 1_000 });
    cluster.unreached = ({ acceptor }) => (acceptor === 3 ? ['learner 1 does not reach acceptor 3'] : []);
    await cluster.wipe(3);
    await cluster.run(15_000);
    expect(cluster.newest(1).number).toBe(1);
    // Control: only newcomers count.
    cluster.unreached = ({ acceptor }) => (acceptor === 2 ? ['learner 1 does not reach acceptor 2'] : []);
    await cluster.until(() => cluster.own(3).standing.isComplete);
  });

  test('that is not reached is warned of each time that it has to wait', async () => {
    const cluster = await Cluster.formed({ replaceAfterMs: 1_000 });
    for (let times = 0; times < 2; times++) {
      cluster.unreached = () => ['learner 1 does not reach acceptor 3'];
      await cluster.wipe(3);
      cluster.warnings.length = 0;
      await cluster.run(15_000);
      expect(cluster.warnings).toContainEqual({ error: expect.stringContaining('does not reach acceptor 3') });
      cluster.unreached = () => [];
      await cluster.until(() => cluster.own(3).standing.isComplete);
    }
  });

  test('that is not reached keeps no other one waiting', async () => {
    const cluster = await Cluster.formed({ replaceAfterMs: 1_000 });
    const grown = await cluster.plan({ add: await cluster.newcomers(4, 5) });
    await cluster.wait(cluster.own(1).changes.change(grown, 'a test'));
    await cluster.until(() => [1, 2, 3, 4, 5].every((id) => cluster.own(id).standing.isComplete));
    cluster.unreached = ({ acceptor }) => (acceptor === 4 ? ['learner 1 does not reach acceptor 4'] : []);
    await Promise.all([cluster.wipe(4), cluster.wipe(5)]);
    await cluster.until(() => cluster.own(5).standing.isComplete);
    await cluster.run(15_000);
    expect(cluster.newest(1)).toMatchObject({ number: 3, change: 'replace 5' });
  });

  test('that has lost its disk is named to the scaler, and the network is not blamed', async () => {
    const cluster = await Cluster.formed();
    const grown = await cluster.plan({ add: await cluster.newcomers(4, 5) });
    await cluster.wait(cluster.own(1).changes.change(grown, 'a test'));
    await cluster.until(() => [1, 2, 3, 4, 5].every((id) => cluster.own(id).standing.isComplete));
    const shrunk = await cluster.plan({ remove: [4, 5] });
    await Promise.all([cluster.wipe(1), cluster.wipe(2)]);
    cluster.objections = ['proposer 1 hears only acceptors 3, 4, 5'];
    await expect(cluster.wait(cluster.own(3).changes.change(shrunk, 'a test', true))).rejects.toThrow(
      /acceptor 1: it has disk .*: replace it first/,
    );
  });

  test('that is not reached is refused to the scaler, and not to an operator', async () => {
    const cluster = await Cluster.formed();
    cluster.unreached = ({ acceptor }) => [`proposer 2 does not reach acceptor ${acceptor}`];
    const successor = await cluster.plan({ add: await cluster.newcomers(4) });
    const change = (ifReached: boolean) => cluster.wait(cluster.own(1).changes.change(successor, 'a test', ifReached));
    await expect(change(true)).rejects.toMatchObject({
      message: expect.stringMatching(/^proposer 2 does not reach acceptor 4\. Open the network/),
      outcome: 'none',
    });
    expect((await change(false)).number).toBe(2);
    // What is chosen is not refused afterwards.
    expect((await change(true)).number).toBe(2);
  });
});
