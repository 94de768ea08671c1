// Goal: a change survives accidents that come together. Method: shipped acceptors on disks in memory; calls are held back, and disks fail.
import { describe, expect, test } from '@jest/globals';
import { messageOf } from '#shared/base/errors.ts';
import {
  dumpJournal,
  isDamagedUnusedJournal,
  journalsOn,
  partOf,
  readConfigurations,
  readDiskIdentity,
  writeConfigurations,
} from '#shared/journal/index.ts';
import { Calls } from '../../../../services/acceptor/calls.ts';
import { successorOf } from '#shared/membership/configuration.ts';
import { NO_CHANGE } from '#shared/membership/successor.ts';
import { ManualClock } from '../../../support/manual-clock.ts';
import { diskError } from '../../../../services/local/embedded/memory-disk.ts';
import { classic, LOG, prepare } from '../../../support/paxos.ts';
import { Cluster, isInheriting, refuse } from '../../../support/reconfiguring-cluster.ts';
import { memberOf } from '../../../support/configurations.ts';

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
  expect(await readDiskIdentity(disk)).toMatchObject({ format: 2 });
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
  const reserved = cluster.own(3).peer.exchange({ number: 1, history: cluster.own(1).history, reserve: true });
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
  const asked = cluster.own(3).peer.awaitEpoch(cluster.own(1).history.at(-1)!);
  expect(await cluster.wait(asked.catch(messageOf))).toContain('yet: the configuration cannot be stored: ENOSPC');
});

describe('a damaged journal of the second configuration', () => {
  const NAME = 'configuration-2.0000000000.seg';

  test('is made anew if it was only reserved for a change that did not happen', async () => {
    const cluster = await Cluster.formed();
    await cluster.vote([1, 2], 'x');
    await cluster.wait(cluster.own(3).peer.exchange({ number: 1, history: cluster.own(1).history, reserve: true }));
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
    expect(await isDamagedUnusedJournal(disk, { ...(await readConfigurations(disk)), journals: [] }, 2)).toBe(false);
  });

  test('is not confused with a sound one whose roster and place in the list are both lost', async () => {
    const cluster = await Cluster.formed();
    await cluster.vote([1, 2], 'x');
    await cluster.complete(await cluster.change({ add: await cluster.newcomers(4) }));
    const disk = cluster.stop(3);
    disk.drop('configuration-2.roster');
    expect(await isDamagedUnusedJournal(disk, { ...(await readConfigurations(disk)), journals: [] }, 2)).toBe(false);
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
      return isDamagedUnusedJournal(disk, unlisted, 2);
    };
    expect(await isSpoiledByDamageAt(offsets[1]!)).toBe(false);
    // Negative control: with no entry before the damage, nothing shows that it was used.
    expect(await isSpoiledByDamageAt(offsets[0]!)).toBe(true);
  });
});

test('an acceptor that reserved a journal, and hears of that configuration only with its own removal, keeps what it inherits', async () => {
  const cluster = await Cluster.formed();
  await cluster.vote([1, 2], 'x');
  await cluster.wait(cluster.own(3).peer.exchange({ number: 1, history: cluster.own(1).history, reserve: true }));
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
  const { membership } = own.epochOf(first)!.core;
  const held: (() => void)[] = [];
  disk.gate = ({ kind, name }) =>
    kind === 'rename' && name === 'roster' ? new Promise((done) => held.push(done)) : undefined;
  const { present } = cluster.own(1).epochOf(first)!.core.membership;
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
  // The process is killed after it has renamed the file, and before it has synced the directory.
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

describe('an acceptor that was removed', () => {
  test('and added again leads one that was away meanwhile to the present configuration', async () => {
    const cluster = await Cluster.formed();
    const add = await cluster.newcomers(4, 5);
    for (const wish of [{ add }, { remove: [4, 5] }]) await cluster.complete(await cluster.change(wish));
    const away = cluster.stop(3);
    await cluster.complete(await cluster.change({ add }));
    for (const id of [1, 2]) cluster.stop(id);
    await cluster.start(3, away);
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

test('what an acceptor is told replaces no configuration that it knows', async () => {
  const cluster = await Cluster.formed();
  await cluster.run(2_000);
  const first = cluster.newest(1);
  const history = [{ ...first, members: [9, 10, 11].map((id) => memberOf(id)) }, successorOf(first, first)];
  await cluster.own(1).peer.exchange({ number: 2, history, reserve: false });
  expect(cluster.own(1).history).toEqual([first, history[1]]);
});

test('a member that was away follows a single newcomer', async () => {
  const cluster = await Cluster.formed();
  const away = cluster.stop(3);
  await cluster.complete(await cluster.change({ remove: [1], add: await cluster.newcomers(4) }));
  for (const id of [1, 2]) cluster.stop(id);
  await cluster.start(3, away);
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
  expect([await ask('a'), cluster.own(3).core!.machine.state.logCount]).toMatchObject([{ kind: 'promised' }, 4]);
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
    await expect(cluster.start(1, disk)).rejects.toThrow(`the file ${name} in the data directory is missing`);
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
