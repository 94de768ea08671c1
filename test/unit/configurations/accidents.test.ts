// Goal: a change survives accidents that come together. Method: shipped acceptors on disks in memory; calls are held back, and disks fail.
import { describe, expect, test } from '@jest/globals';
import { messageOf } from '../../../shared/base/errors.ts';
import {
  dumpJournal,
  isSpoiledReserve,
  journalsOn,
  partOf,
  readConfigurations,
  readStamp,
  writeConfigurations,
} from '../../../shared/journal/index.ts';
import { Calls } from '../../../shared/node/acceptor/calls.ts';
import { successorOf } from '../../../shared/paxos/membership/configuration.ts';
import type { Configuration } from '../../../shared/paxos/membership/configuration.ts';
import { NO_CHANGE } from '../../../shared/paxos/membership/successor.ts';
import { headerIn } from '../../../shared/wire/codec/header.ts';
import { ManualClock } from '../../support/manual-clock.ts';
import { diskError } from '../../../services/embedded/memory-disk.ts';
import { classic, LOG, prepare } from '../paxos/support.ts';
import { Cluster, isInheriting, refuse } from './cluster.ts';
import { memberOf } from './support.ts';

test('a member that was down through a whole configuration stands in for one whose disk is lost during the next change', async () => {
  const cluster = await Cluster.formed();
  await cluster.vote([1, 2], 'x');
  const asleep = cluster.stop(3);
  await cluster.complete(await cluster.change({ add: await cluster.newcomers(4) }));
  cluster.network = (call, send) => (isInheriting(call) ? refuse() : send());
  const third = await cluster.change({ add: await cluster.newcomers(5) });
  cluster.stop(2);
  cluster.network = (_, send) => send();
  await cluster.start(3, asleep);
  await cluster.complete(third);
  expect(await cluster.find([3, 4, 5])).toBe('x');
});

test('a start that must finish marking the identity takes the space of a blank segment, and says so if there is none', async () => {
  const cluster = await Cluster.formed();
  const names = ['identity.json', 'identity.copy.json'];
  const unmarked = names.map((name) => cluster.running.get(3)!.disk.bytesOf(name).slice());
  await cluster.complete(await cluster.change({ add: await cluster.newcomers(4) }));
  const disk = cluster.stop(3);
  for (const [i, name] of names.entries()) disk.put(name, unmarked[i]!);
  for (const name of await disk.list()) if (name.endsWith('.tmp')) disk.drop(name);
  disk.capacity = disk.used;
  await expect(cluster.start(3, disk)).rejects.toThrow('the disk is full, and this start must write identity.json');
  disk.put('configuration-2.0000000009.tmp', new Uint8Array(4096));
  disk.capacity = disk.used;
  await cluster.start(3, disk);
  expect(await readStamp(disk)).toMatchObject({ format: 2 });
});

test('a failure of the disk ends an acceptor that deletes an obsolete journal (R4)', async () => {
  const cluster = await Cluster.formed();
  const { disk } = cluster.running.get(3)!;
  const remove = disk.remove.bind(disk);
  disk.remove = (name) => (name === '0000000000.seg' ? Promise.reject(diskError('EIO', 'remove')) : remove(name));
  await cluster.change({ add: await cluster.newcomers(4) });
  await cluster.until(() => cluster.ends.length > 0);
  expect(cluster.ends).toHaveLength(1);
});

test.each([
  ['EIO', 1],
  ['ENOSPC', 0],
])('an acceptor that cannot make its next journal ends, unless it lacks space (R4): %s', async (code, ends) => {
  const cluster = await Cluster.formed();
  cluster.running.get(3)!.disk.open = () => Promise.reject(diskError(code, 'open'));
  const reserved = cluster.own(3).exchange({ from: 1, number: 1, history: cluster.own(1).history, reserve: true });
  expect(await cluster.wait(reserved.catch(messageOf))).toContain(code);
  expect(cluster.ends).toHaveLength(ends);
});

test.each([
  ['identity.json', 'ENOSPC', false],
  ['configurations', 'ENOSPC', false],
  ['identity.json', 'EIO', true],
])('an acceptor that cannot replace %s ends, unless it lacks space: %s', async (name, code, ends) => {
  const cluster = await Cluster.formed();
  await cluster.vote([1, 3], 'x');
  const { disk } = cluster.running.get(3)!;
  const rename = disk.rename.bind(disk);
  let refusals = 0;
  disk.rename = (from, to) => {
    if (to !== name || refusals === 2) return rename(from, to);
    refusals++;
    return Promise.reject(Object.assign(new Error(code), { code }));
  };
  const changing = cluster.change({ add: await cluster.newcomers(4) });
  if (ends) return expect(changing).rejects.toThrow('could not be stored (R4)');
  await cluster.complete(await changing);
  expect([await cluster.find([2, 3, 4]), cluster.ends, refusals]).toEqual(['x', [], 2]);
});

test('an acceptor that cannot store a configuration tells the others why it has no part in it', async () => {
  const cluster = await Cluster.formed();
  cluster.running.get(3)!.disk.rename = () => Promise.reject(diskError('ENOSPC', 'rename'));
  await expect(cluster.change({ add: await cluster.newcomers(4) })).rejects.toThrow('not so after');
  const asked = cluster.own(3).awaitPart(cluster.own(1).history.at(-1)!);
  expect(await cluster.wait(asked.catch(messageOf))).toContain('yet: the configuration cannot be stored: ENOSPC');
});

describe('a damaged journal of the second configuration', () => {
  const NAME = 'configuration-2.0000000000.seg';

  test('is made anew if it was only reserved for a change that did not happen', async () => {
    const cluster = await Cluster.formed();
    await cluster.vote([1, 2], 'x');
    await cluster.wait(cluster.own(3).exchange({ from: 1, number: 1, history: cluster.own(1).history, reserve: true }));
    const disk = cluster.stop(3);
    expect(await disk.list()).toContain(NAME);
    disk.put(NAME, new Uint8Array(7));
    await cluster.start(3, disk);
    await cluster.complete(await cluster.change({ add: await cluster.newcomers(4) }));
    expect([await cluster.find([2, 3, 4]), cluster.ends]).toEqual(['x', []]);
  });

  test('is refused by its name in the folder if it is in use (negative control)', async () => {
    const cluster = await Cluster.formed();
    await cluster.complete(await cluster.change({ add: await cluster.newcomers(4) }));
    const disk = cluster.stop(3);
    disk.put(NAME, new Uint8Array(7));
    await expect(cluster.start(3, disk)).rejects.toThrow(`the journal is refused: ${NAME} at byte 0`);
    // Its roster keeps it from being deleted even if the list of journals is an old copy.
    expect(await isSpoiledReserve(disk, { ...(await readConfigurations(disk)), journals: [] }, 2)).toBe(false);
  });

  test('is not confused with a sound one whose roster and place in the list are both lost', async () => {
    const cluster = await Cluster.formed();
    await cluster.vote([1, 2], 'x');
    await cluster.complete(await cluster.change({ add: await cluster.newcomers(4) }));
    const disk = cluster.stop(3);
    disk.drop('configuration-2.roster');
    expect(await isSpoiledReserve(disk, { ...(await readConfigurations(disk)), journals: [] }, 2)).toBe(false);
  });

  test('is kept for one readable entry, even if its roster and its place in the list are both lost', async () => {
    const cluster = await Cluster.formed();
    await cluster.complete(await cluster.change({ add: await cluster.newcomers(4) }));
    for (const [slot, value] of ['x', 'y', 'z'].entries()) await cluster.vote([3], value, LOG, slot);
    const disk = cluster.stop(3);
    disk.drop('configuration-2.roster');
    const unlisted = { ...(await readConfigurations(disk)), journals: [] };
    const offsets: number[] = [];
    await dumpJournal(partOf(disk, 2), ({ kind, offset }) => {
      if (kind === 'entry' && !offsets.includes(offset)) offsets.push(offset);
    });
    const sound = disk.bytesOf(NAME).slice();
    const isSpoiledByDamageAt = (offset: number): Promise<boolean> => {
      disk.put(NAME, sound.with(offset, sound[offset]! ^ 1));
      return isSpoiledReserve(disk, unlisted, 2);
    };
    expect(await isSpoiledByDamageAt(offsets[1]!)).toBe(false);
    // Negative control: with no entry before the damage, nothing shows that it was used.
    expect(await isSpoiledByDamageAt(offsets[0]!)).toBe(true);
  });
});

test('an acceptor that reserved a journal, and hears of that configuration only with its own removal, keeps what it inherits', async () => {
  const cluster = await Cluster.formed();
  await cluster.vote([1, 2], 'x');
  await cluster.wait(cluster.own(3).exchange({ from: 1, number: 1, history: cluster.own(1).history, reserve: true }));
  cluster.network = ({ from, to }, send) => (from === 3 || to === 3 ? refuse() : send());
  const away = cluster.running.get(3)!;
  cluster.running.delete(3);
  await cluster.complete(await cluster.change({ add: await cluster.newcomers(4) }));
  await cluster.change({ remove: [3] });
  cluster.running.set(3, away);
  cluster.network = (_, send) => send();
  await cluster.until(() => cluster.newest(3).number === 3 && cluster.own(3).standing.holdsPrevious);
  expect(await journalsOn(away.disk)).toEqual([2]);
  await cluster.restart(3);
  expect([cluster.own(3).standing.holdsPrevious, cluster.ends]).toEqual([true, []]);
});

test('a journal is deleted only when the write of its roster has ended, and no other write begins', async () => {
  const cluster = await Cluster.formed();
  cluster.network = (call, send) => (isInheriting(call) ? refuse() : send());
  const second = await cluster.change({ add: await cluster.newcomers(4) });
  const { own, disk } = cluster.running.get(3)!;
  const first = own.history[0]!;
  const { membership } = own.partIn(first)!.core;
  const held: (() => void)[] = [];
  disk.gate = ({ kind, name }) =>
    kind === 'rename' && name === 'roster' ? new Promise((done) => held.push(done)) : undefined;
  const { present } = cluster.own(1).partIn(first)!.core.membership;
  const introduce = (more: number): Promise<unknown> =>
    membership.introduce({ ...present, position: present.position + more }).catch(messageOf);
  const answers = [introduce(100), introduce(200)];
  cluster.network = (_, send) => send();
  await cluster.complete(second);
  answers.push(introduce(300));
  expect([held.length, await journalsOn(disk)]).toEqual([1, [1, 2]]);
  disk.gate = () => undefined;
  held[0]!();
  await cluster.run(100);
  expect([await journalsOn(disk), (await disk.list()).filter((name) => name.startsWith('roster'))]).toEqual([[2], []]);
  expect(cluster.ends).toEqual([]);
  expect(await cluster.wait(Promise.all(answers))).toEqual(answers.map(() => 'acceptor 3 is ending'));
});

test('a sync that fails in the journal for a successor ends the acceptor (R4)', async () => {
  const cluster = await Cluster.formed();
  const add = await cluster.newcomers(4);
  cluster.running.get(4)!.disk.fault = ({ kind }) =>
    kind === 'sync' ? diskError('EIO', 'the sync failed') : undefined;
  await expect(cluster.change({ add })).rejects.toThrow('acceptor 4');
  expect(cluster.ends.join()).toContain('(R4)');
});

test('a start makes the configurations that it reads durable before it changes anything because of them', async () => {
  const cluster = await Cluster.formed();
  const second = await cluster.change({ add: await cluster.newcomers(4) });
  await cluster.start(5);
  const killed = cluster.stop(5);
  // The process is killed after it has renamed the file, and before it has synced the folder.
  killed.gate = ({ kind }) => (kind === 'sync-folder' ? new Promise(() => undefined) : undefined);
  void writeConfigurations(killed, { ...NO_CHANGE, history: cluster.own(1).history });
  await cluster.run(25);
  const next = killed.kill();
  const early: string[] = [];
  next.gate = ({ kind, name }) => {
    if (['rename', 'remove'].includes(kind) && next.durableOf('configurations') === undefined) early.push(name);
    return undefined;
  };
  await cluster.start(5, next);
  expect([cluster.own(5).later?.id, early]).toEqual([second.id, []]);
});

function inventedAfter(present: Configuration): Configuration {
  const members = [11, 12, 13].map((id) => memberOf(id));
  return successorOf(present, { ...present, members, change: 'invented' });
}

function farAfter(present: Configuration): Configuration[] {
  const far = inventedAfter({ ...present, number: 1_000 });
  return [far, inventedAfter(far)];
}

describe('an acceptor that was removed', () => {
  /** The configuration of acceptor 1 after it was told of one that was never chosen. */
  async function numberAfterLie(from: number): Promise<number> {
    const cluster = await Cluster.formed();
    const second = await cluster.change({ remove: [3], add: await cluster.newcomers(4) });
    const invented = successorOf(second, { ...second, change: 'invented' });
    await cluster.wait(cluster.own(1).exchange({ from, number: 3, history: [second, invented], reserve: false }));
    await cluster.run(100);
    return cluster.newest(1).number;
  }

  test('is not believed about later configurations', async () => {
    expect(await numberAfterLie(3)).toBe(2);
  });

  test('control: a member is', async () => {
    expect(await numberAfterLie(2)).toBe(3);
  });

  describe.each([
    ['follows its removal', (_: Configuration, second: Configuration) => [second, inventedAfter(second)]],
    ['takes the place of its removal', (first: Configuration) => [first, inventedAfter(first)]],
    ['is far ahead', (first: Configuration) => farAfter(first)],
  ])('and tells of a configuration that %s', (_, invent) => {
    /** Acceptor 4 is removed while 3 is away. `lie` has it call an acceptor. */
    async function afterRemoval() {
      const cluster = await Cluster.formed();
      await cluster.complete(await cluster.change({ add: await cluster.newcomers(4) }));
      const [first, away] = [cluster.newest(1), cluster.stop(3)];
      const second = await cluster.change({ remove: [4] });
      await cluster.complete(second);
      cluster.stop(4);
      const history = invent(first, second);
      const lie = async (to: number): Promise<void> => {
        await cluster.own(to).exchange({ from: 4, number: history.at(-1)!.number, history, reserve: false });
        await cluster.run(3_000);
      };
      const changes = (...ids: number[]): string[] => ids.map((id) => cluster.newest(id).change);
      return { cluster, away, lie, changes, real: second.change };
    }

    test('misleads no acceptor that starts on an empty disk, although it calls first', async () => {
      const { cluster, lie, changes, real } = await afterRemoval();
      await cluster.start(5);
      await lie(5);
      expect(changes(1, 2, 5)).toEqual([real, real, real]);
    });

    test.each([
      ['calls first', false],
      ['is heard alone for a while', true],
    ])('misleads no member that was away during the removal, although it %s', async (_, isCut) => {
      const { cluster, away, lie, changes, real } = await afterRemoval();
      cluster.network = ({ from, to }, send) => (isCut && [from, to].includes(3) ? refuse() : send());
      await cluster.start(3, away);
      await lie(3);
      cluster.network = (_, send) => send();
      await cluster.run(3_000);
      expect(changes(1, 2, 3)).toEqual([real, real, real]);
    });

    test('misleads no member that was away and hears the others, although a learner agrees', async () => {
      const { cluster, away, lie, changes, real } = await afterRemoval();
      const [first, second] = cluster.own(1).history.slice(-2);
      await cluster.start(3, away);
      cluster.own(3).contacts.namedByLearner = invent(first!, second!).at(-1)!.id;
      await lie(3);
      expect(changes(1, 2, 3)).toEqual([real, real, real]);
    });

    test('loses a tie against one member, once a learner names the real one', async () => {
      const { cluster, away, lie, changes, real } = await afterRemoval();
      cluster.stop(2);
      // It answers as a member of the configuration that acceptor 3 knows.
      const disk = cluster.own(1).history.at(-2)!.members[3]!.disk;
      const answer = { standing: { ...cluster.own(1).standing, acceptor: 4, disk }, history: [] };
      cluster.network = ({ to, method }, send) =>
        to === 4 && method === 'exchange' ? Promise.resolve(answer) : send();
      await cluster.start(3, away);
      cluster.own(3).contacts.namedByLearner = cluster.newest(1).id;
      await lie(3);
      expect(changes(1, 3)).toEqual([real, real]);
    });

    test('misleads an empty acceptor that hears nobody else, but not two members through it and a learner', async () => {
      const { cluster, lie, changes, real } = await afterRemoval();
      cluster.network = ({ from }, send) => (from === 5 ? refuse() : send());
      await cluster.start(5);
      await lie(5);
      cluster.network = (_, send) => send();
      cluster.own(1).contacts.namedByLearner = cluster.newest(5).id;
      await lie(1);
      await cluster.run(12_000);
      expect(changes(1, 2, 5)).toEqual([real, real, 'invented']);
    });
  });

  test('misleads no returning member that hears the newcomer, although it makes a quorum with that member', async () => {
    const cluster = await Cluster.formed();
    const [first, away] = [cluster.newest(1), cluster.stop(2)];
    const answer = { standing: cluster.own(3).standing, history: [first, inventedAfter(first)] };
    await cluster.complete(await cluster.change({ remove: [3], add: await cluster.newcomers(4) }));
    for (const id of [1, 3]) cluster.stop(id);
    cluster.network = ({ from, to, method }, send) =>
      from === 2 && to === 3 && method === 'exchange' ? Promise.resolve(answer) : send();
    await cluster.start(2, away);
    await cluster.own(2).exchange({ from: 4, number: 2, history: cluster.own(4).history, reserve: false });
    await cluster.run(3_000);
    expect(cluster.newest(2).number).toBe(1);
    cluster.own(2).contacts.namedByLearner = cluster.newest(4).id;
    await cluster.until(() => cluster.newest(2).id === cluster.newest(4).id);
  });

  test.each([
    ['tells of no change', false],
    ['tells of another change', true],
  ])('is named by a returning member that it keeps out, if it %s', async (_, isInventing) => {
    const cluster = await Cluster.formed();
    const [first, away] = [cluster.newest(1), cluster.stop(2)];
    const answer = { standing: cluster.own(3).standing, history: isInventing ? [first, inventedAfter(first)] : [] };
    await cluster.complete(await cluster.change({ remove: [3], add: await cluster.newcomers(4) }));
    const other = cluster.stop(1);
    cluster.stop(3);
    cluster.network = ({ from, to, method }, send) =>
      from === 2 && to === 3 && method === 'exchange' ? Promise.resolve(answer) : send();
    await cluster.start(2, away);
    await cluster.own(2).exchange({ from: 4, number: 2, history: cluster.own(4).history, reserve: false });
    const { contacts } = cluster.own(2);
    // The controls: every change takes a moment to be believed, and a second member ends it.
    await cluster.run(3_000);
    expect(contacts.unbelieved).toBeUndefined();
    await cluster.run(10_000);
    expect([cluster.newest(2).number, contacts.unbelieved]).toEqual([
      1,
      expect.stringMatching(/^acceptor 4 names configuration 2, and is not believed while acceptor 3 answers .*\. If /),
    ]);
    await cluster.start(1, other);
    await cluster.until(() => cluster.newest(2).number === 2);
    expect(contacts.unbelieved).toBeUndefined();
  });

  test('cannot have the members named that its own story leaves out', async () => {
    const cluster = await Cluster.formed();
    const second = await cluster.change({ remove: [3], add: await cluster.newcomers(4) });
    await cluster.complete(second);
    cluster.stop(3);
    await cluster.own(1).exchange({ from: 3, number: 3, history: [second, inventedAfter(second)], reserve: false });
    await cluster.run(7_000);
    expect(cluster.own(1).contacts.unbelieved).toBeUndefined();
  });

  test('misleads no member that was frozen while it came and went, although it calls first', async () => {
    const cluster = await Cluster.formed();
    await cluster.run(2_000);
    const frozen = cluster.running.get(3)!;
    cluster.running.delete(3);
    const add = await cluster.newcomers(4);
    for (const wish of [{ add }, { remove: [4] }]) await cluster.complete(await cluster.change(wish));
    cluster.stop(4);
    await cluster.run(6_000);
    cluster.running.set(3, frozen);
    const history = [...cluster.own(1).history, inventedAfter(cluster.newest(1))];
    await frozen.own.exchange({ from: 4, number: 4, history, reserve: false });
    await cluster.run(6_000);
    expect([1, 2, 3].map((id) => cluster.newest(id).number)).toEqual([3, 3, 3]);
  });

  test('and added again is believed by one that was away meanwhile, once a learner names the same configuration', async () => {
    const cluster = await Cluster.formed();
    const add = await cluster.newcomers(4, 5);
    for (const wish of [{ add }, { remove: [4, 5] }]) await cluster.complete(await cluster.change(wish));
    const away = cluster.stop(3);
    const last = await cluster.change({ add });
    await cluster.complete(last);
    for (const id of [1, 2]) cluster.stop(id);
    await cluster.start(3, away);
    await cluster.run(20_000);
    expect(cluster.newest(3).number).toBe(3);
    const { silentBecause } = cluster.own(3);
    expect(silentBecause).toMatch(
      /acceptors 1, 2 do not answer.* Acceptor [45], which was removed, names configuration 4/,
    );
    expect(silentBecause).not.toContain('cluster restore');
    cluster
      .own(3)
      .heardLearner(headerIn({ cluster: '', configuration: '', role: 'learner', id: 1, incarnation: undefined }, last));
    await cluster.until(() => cluster.newest(3).number === 4 && cluster.own(3).standing.speaks);
  });

  test('still leads one that was away for long to the present members', async () => {
    const cluster = await Cluster.formed();
    await cluster.complete(await cluster.change({ remove: [3], add: await cluster.newcomers(4) }));
    const away = cluster.stop(1);
    await cluster.complete(await cluster.change({ remove: [1, 2, 4], add: await cluster.newcomers(5, 6, 7) }, 2));
    await cluster.until(() => cluster.newest(3).number === 3);
    for (const id of [2, 4]) cluster.stop(id);
    cluster.network = ({ from, to }, send) => (from > 4 && to === 1 ? refuse() : send());
    await cluster.start(1, away);
    await cluster.until(() => cluster.newest(1).number === 3);
    expect(cluster.own(1).standing.isMember).toBe(false);
  });
});

test('an empty acceptor takes no first configuration with the right id and other members, although that is told first', async () => {
  const cluster = await Cluster.formed();
  const forged = { ...cluster.newest(1), members: [9, 10, 11].map((id) => memberOf(id)) };
  await cluster.start(4);
  await cluster.own(4).exchange({ from: 9, number: 1, history: [forged], reserve: false });
  await cluster.run(2_000);
  expect(cluster.own(4).history).toEqual(cluster.own(1).history);
});

test('what an acceptor is told replaces no configuration that it knows', async () => {
  const cluster = await Cluster.formed();
  await cluster.run(2_000);
  const first = cluster.newest(1);
  const history = [{ ...first, members: [9, 10, 11].map((id) => memberOf(id)) }, successorOf(first, first)];
  await cluster.own(1).exchange({ from: 2, number: 2, history, reserve: false });
  expect(cluster.own(1).history).toEqual([first, history[1]]);
});

test('a member that was away believes a single newcomer only when a learner agrees, and says so', async () => {
  const cluster = await Cluster.formed();
  const away = cluster.stop(3);
  await cluster.complete(await cluster.change({ remove: [1], add: await cluster.newcomers(4) }));
  for (const id of [1, 2]) cluster.stop(id);
  await cluster.start(3, away);
  await cluster.run(20_000);
  expect(cluster.newest(3).number).toBe(1);
  expect(cluster.own(3).silentBecause).toContain('Acceptor 4 names configuration 2');
  cluster.own(3).contacts.namedByLearner = cluster.newest(4).id;
  await cluster.until(() => cluster.newest(3).number === 2 && cluster.own(3).standing.speaks);
});

test('disks that are all put back to before a change follow the present members', async () => {
  const cluster = await Cluster.formed();
  const old = [1, 2, 3].map((id) => cluster.running.get(id)!.disk.clone());
  await cluster.complete(await cluster.change({ remove: [1, 2, 3], add: await cluster.newcomers(4, 5, 6) }));
  for (const id of [1, 2, 3]) cluster.stop(id);
  for (const [at, disk] of old.entries()) await cluster.start(at + 1, disk);
  await cluster.until(() => [1, 2, 3].every((id) => cluster.newest(id).number === 2));
});

test('the address of a removed acceptor is called no more once the change is done, unless it is listed', async () => {
  const cluster = await Cluster.formed();
  await cluster.complete(await cluster.change({ add: await cluster.newcomers(4) }));
  await cluster.complete(await cluster.change({ remove: [3, 4], add: await cluster.newcomers(5) }));
  await cluster.run(2_000);
  for (const id of [3, 4]) cluster.stop(id);
  const called = new Set<number>();
  cluster.network = ({ to }, send) => (called.add(to), send());
  await cluster.wait(cluster.own(1).contacts.askAll());
  await cluster.run(6_000);
  expect([...called].sort()).toEqual([1, 2, 3, 5]);
});

test('a newcomer that cannot connect to the members is not added', async () => {
  const cluster = await Cluster.formed();
  const add = await cluster.newcomers(4);
  cluster.network = ({ from }, send) => (from === 4 ? refuse() : send());
  await expect(cluster.change({ add })).rejects.toThrow('acceptor 4 cannot connect to a quorum of the present members');
  cluster.network = (_, send) => send();
  expect((await cluster.change({ add })).number).toBe(2);
});

test('a call whose event was dropped ends after a minute, whatever its deadline', async () => {
  const clock = new ManualClock();
  const calls = new Calls(clock, () => undefined);
  const answer = calls.ask(2 ** 31, () => ({ kind: 'tick' }));
  clock.advance(60_000);
  calls.sweep();
  await expect(answer).rejects.toThrow('in time');
});

test('logs that are still to be inherited count towards the limit of logs', async () => {
  const cluster = await Cluster.formed({ machine: { logsMax: 200 } });
  for (let at = 0; at < 200; at++) await cluster.vote([1, 2], 'v', `l${at}`);
  // The last of them in the order of their names.
  cluster.network = ({ method, args }, send) =>
    method === 'handOver' && JSON.stringify(args).includes('"l99"') ? refuse() : send();
  await cluster.replace(3);
  await cluster.until(() => cluster.own(3).standing.copied > 0);
  expect(await cluster.ask(3, prepare(classic(1), { log: 'new' }))).toMatchObject({ reason: 'logs' });
});

test('logs that are still to be inherited count before the sources have named them, and none counts twice', async () => {
  const cluster = await Cluster.formed({ machine: { logsMax: 4 } });
  for (const log of ['a', 'b', 'c']) await cluster.vote([1, 2], 'v', log);
  cluster.network = ({ method }, send) => (method === 'list' ? refuse() : send());
  await cluster.replace(3);
  const ask = (log: string) => cluster.ask(3, prepare(classic(2), { log }));
  expect([await ask('fourth'), await ask('fifth')]).toMatchObject([{ kind: 'promised' }, { reason: 'logs' }]);
  expect([await ask('a'), cluster.own(3).core!.machine.logs]).toMatchObject([{ kind: 'promised' }, 4]);
});

test('a member is moved only to an address at which it answers', async () => {
  const cluster = await Cluster.formed();
  const present = cluster.newest(1);
  const members = present.members.map((each) => (each.acceptor === 3 ? { ...each, address: 'dead:1' } : each));
  cluster.stop(3);
  const change = cluster.own(1).changes.change(successorOf(present, { ...present, members }), 'a test');
  await expect(cluster.wait(change)).rejects.toThrow('acceptor 3: no connection');
});

describe('a journal without its roster', () => {
  test.each(['roster', 'configuration-2.roster'])('is refused if it has votes, and %s is named', async (name) => {
    const cluster = await Cluster.formed();
    if (name !== 'roster') await cluster.complete(await cluster.replace(3));
    await cluster.vote([1, 2], 'x');
    const disk = cluster.stop(1);
    await disk.remove(name);
    await expect(cluster.start(1, disk)).rejects.toThrow(`the file ${name} in the data folder is missing`);
    expect(await disk.list()).not.toContain(name);
  });

  test('is sound if the power went after logs were inherited, and before the roster was first stored', async () => {
    const cluster = await Cluster.formed();
    await cluster.vote([1, 2, 3], 'x');
    const plan = await cluster.plan({ add: await cluster.newcomers(4) });
    cluster.running.get(4)!.disk.gate = ({ kind, name }) =>
      kind === 'rename' && name === 'configuration-2.roster' ? new Promise(() => undefined) : undefined;
    const second = await cluster.wait(cluster.own(1).changes.change(plan, 'a test'));
    await cluster.until(() => (cluster.own(4).core?.journal.synced ?? 0) >= 2);
    const disk = cluster.stop(4);
    expect(await disk.list()).not.toContain('configuration-2.roster');
    await cluster.start(4, disk);
    await cluster.complete(second);
    expect([await cluster.find([2, 3, 4]), cluster.ends]).toEqual(['x', []]);
  });
});
