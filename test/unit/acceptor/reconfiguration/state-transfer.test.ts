// Goal: a member inherits all that is chosen, whatever happens while it copies (R17). Method: shipped acceptors on disks in memory, with
// calls that are held back at the worst moment, and crashes all through a change.
import { describe, expect, jest, test } from '@jest/globals';
import { tombstoneOf } from '#shared/base/tombstone.ts';
import { CALL } from '../../../../services/acceptor/calls.ts';
import { TransferGate } from '../../../../services/acceptor/reconfiguration/gate.ts';
import { Acceptor } from '#shared/paxos/acceptor/acceptor.ts';
import { INHERITED } from '#shared/paxos/ballot.ts';
import { fromComplete } from '#shared/paxos/acceptor/inheritance.ts';
import type { Listing, Wanted } from '#shared/wire/codec/succession.ts';
import { accept, AcceptorRig, classic, LOG, owner, prepare, promised, vote } from '../../../support/paxos.ts';
import { Cluster, isInheriting, refuse, SEGMENT_BYTES } from '../../../support/reconfiguring-cluster.ts';
import type { Call } from '../../../support/reconfiguring-cluster.ts';
import { closedPage, heirOf } from '../../../support/configurations.ts';

/** One vote a page. */
const SMALL_PAGES = { machine: { pageBytes: 1 } };

function wantedIn({ method, args }: Call): Wanted[] {
  return method === 'handOver' ? (args[1] as Wanted[]) : [];
}

/** Acceptor 4 takes the place of 3, and nobody can inherit yet. */
async function withoutInheriting(cluster: Cluster): ReturnType<Cluster['change']> {
  cluster.network = (call, send) => (isInheriting(call) ? refuse() : send());
  return cluster.change({ remove: [3], add: await cluster.newcomers(4) });
}

test('an inherited value takes no room in the journal once there is a vote in its slot, also after a restart', () => {
  const value = (slot: number): string => String(slot).repeat(300_000);
  const page = promised(classic(1), { votes: [0, 1, 2].map((slot) => vote(slot, classic(1), value(slot))) });
  const heir = heirOf(fromComplete(page, 0, 310_000).records);
  for (const slot of [0, 1]) heir.answer(accept(classic(2), slot, value(slot)));
  for (const rig of [heir, heir.restarted()]) {
    expect(Math.round(rig.machine.state.logs.get(LOG)!.index.bytes / 300_000)).toBe(3);
    const { votes } = rig.promise(prepare(classic(3)));
    expect(votes.map(({ ballot }) => ballot)).toEqual([classic(2), classic(2), INHERITED]);
  }
});

describe('a member inherits', () => {
  test('a log page by page, with its holes, from sources whose pages end at different slots', async () => {
    const cluster = await Cluster.formed(SMALL_PAGES);
    await cluster.vote([1], 'a b c');
    for (const [slot, value] of ['a', 'b', 'c', 'd'].entries()) await cluster.vote([2], value, LOG, slot);
    await cluster.vote([1], 'f', LOG, 5);
    await cluster.complete(await cluster.replace(3));
    expect(await cluster.find([2, 3])).toBe('a b c d - f');
  });

  test('the greatest floor, and nothing below it', async () => {
    const cluster = await Cluster.formed({ machine: { trimMs: 50 } });
    await cluster.vote([1, 2], 'a b c');
    cluster.report(1, [1, 2], { kind: 'held', log: LOG, held: 2, agreed: 2 });
    await cluster.run(200);
    await cluster.complete(await cluster.replace(3));
    expect([...cluster.own(3).core!.machine.state.status()]).toMatchObject([{ floor: 2, highest: 2 }]);
    expect(await cluster.find([2, 3])).toBe('c');
  });

  test('the learners that any source has recorded, and keeps them through a restart', async () => {
    const cluster = await Cluster.formed();
    const learners = [1, 2].map((learner) => ({ learner, disk: String(learner).repeat(32) }));
    for (const each of learners) cluster.own(each.learner).core!.post({ kind: 'learner-joined', from: 'x', ...each });
    await cluster.vote([1, 2], 'v');
    await cluster.complete(await cluster.replace(3));
    await cluster.restart(3);
    expect(new Set(cluster.own(3).core!.machine.state.learners)).toEqual(new Set(learners));
  });

  test('more tombstones than one answer names, and keeps them through a restart', async () => {
    const cluster = await Cluster.formed({ bytesMax: 64 * SEGMENT_BYTES });
    await cluster.vote([1, 2], 'v');
    await cluster.end(1);
    const many = Array.from({ length: 450 }, (_, n) => n.toString(16).padStart(32, '0'));
    const records = [{ kind: 'tombstones', tombstones: many }] as const;
    await cluster.call(cluster.own(2).core!, (from) => ({ kind: 'inherit', from, records, learners: [] }));
    cluster.network = async (call, send) => {
      const answer = await send();
      if (call.method !== 'list') return answer;
      const { names } = answer as { names: string[] };
      return { ...(answer as object), names: names.slice(0, 100), more: names.length > 100 };
    };
    await cluster.complete(await cluster.replace(3));
    await cluster.restart(3);
    expect(new Set(cluster.own(3).core!.machine.state.tombstones)).toEqual(new Set([...many, tombstoneOf(LOG)]));
    expect(await cluster.ask(3, prepare(classic(5)))).toMatchObject({ kind: 'rejected', reason: 'ended' });
  });

  test('a log that is wanted before it knows the others, and makes no log of a name that is only read', async () => {
    const cluster = await Cluster.formed();
    await cluster.vote([1, 2], 'v');
    cluster.network = ({ method }, send) => (method === 'list' ? refuse() : send());
    await cluster.replace(3);
    const { core, standing } = cluster.own(3);
    expect([await cluster.tip(core!), await cluster.tip(core!, 'unknown'), standing.isComplete]).toEqual([
      0,
      -1,
      false,
    ]);
    expect([...core!.machine.state.logs.keys()]).toEqual([LOG]);
  });

  test('from one complete member when it has missed several configurations, and was removed and added again', async () => {
    const cluster = await Cluster.formed();
    await cluster.vote([1, 2], 'v');
    const disk = cluster.stop(3);
    await cluster.complete(await cluster.change({ remove: [3], add: await cluster.newcomers(4) }));
    for (const id of [2, 4]) await cluster.ask(id, accept(classic(2), 1, 'w'));
    await cluster.complete(await cluster.replace(2));
    await cluster.start(3, disk);
    await cluster.complete(await cluster.change({ remove: [4], add: [{ acceptor: 3 }] }));
    expect(await cluster.find([2, 3])).toBe('v w');
    expect((await cluster.running.get(3)!.disk.list()).filter((name) => /^\d+\.seg$/.test(name))).toEqual([]);
  });

  test('all that is chosen, when it loses power at any tenth operation of its disk', async () => {
    for (let operations = 0, hasDied = true; hasDied; operations += 10) {
      const cluster = await Cluster.formed(SMALL_PAGES);
      for (const [slot, value] of ['a', 'b'].entries()) await cluster.vote([2, 3], value, LOG, slot);
      const { disk } = cluster.running.get(2)!;
      disk.diesAt = disk.operations + operations;
      const second = await cluster.plan({ remove: [3], add: await cluster.newcomers(4) });
      cluster.own(1).learn([cluster.newest(1), second]);
      const isDone = (): boolean => cluster.newest(2).number === 2 && !cluster.own(2).standing.holdsPrevious;
      await cluster.until(() => disk.dead || isDone());
      hasDied = disk.dead;
      await cluster.restart(2);
      await cluster.complete(second);
      expect([await cluster.find([1, 2]), cluster.ends]).toEqual(['a b', []]);
    }
  });
});

describe('while a member copies', () => {
  test('a log that one acceptor has ended is not taken for empty, whichever acceptors answer', async () => {
    const cluster = await Cluster.formed();
    await cluster.vote([1, 3], 'v');
    await cluster.end(1);
    // The names come from 1, which has dropped the log, and 2, which never had it. The tombstones come from 2 and 3.
    let isCut = true;
    cluster.network = (call, send) => {
      if (!isInheriting(call) || !isCut) return send();
      if (call.from !== 4) return refuse();
      return call.method === 'list' && call.to === ((call.args[0] as Listing).tombstones ? 1 : 3) ? refuse() : send();
    };
    const second = await cluster.change({ remove: [3], add: await cluster.newcomers(4) });
    await cluster.run(1_500);
    isCut = false;
    await cluster.complete(second);
    expect(await cluster.ask(4, prepare(classic(5)))).not.toMatchObject({ kind: 'promised', votes: [] });
  });

  test('a list for a member that is behind does not stand for the list of the closed journal', async () => {
    const cluster = await Cluster.formed();
    const second = await cluster.replace(3);
    await cluster.complete(second);
    const third = await cluster.plan({ add: await cluster.newcomers(4) });
    const process = cluster.running.get(2)!;
    const list = (number: number): Promise<{ names: readonly string[] }> =>
      process.own.peer.list({ number, tombstones: false, after: '' });
    const part = process.own.epochOf(second)!;
    cluster.network = (call, send) => (isInheriting(call) ? refuse() : send());
    // The first Accept of a log is in the inbox when the acceptor hears of the successor.
    const turns: (() => void)[] = (process.held = []);
    const message = accept(classic(2), 0, 'v');
    part.core.post({ kind: 'proposer', from: 'stream', owner: message.ballot, message });
    process.own.learn([second, third]);
    void list(2);
    await cluster.run(25);
    const listed = list(3);
    await cluster.run(25);
    process.held = undefined;
    for (const turn of turns) turn();
    expect((await cluster.wait(listed)).names).toEqual([LOG]);
  });

  test('it says why a log that a request waits for does not come', async () => {
    const cluster = await Cluster.formed();
    await cluster.vote([1, 2], 'v');
    await withoutInheriting(cluster);
    // The answers take time, so the round for all logs finds this one busy.
    cluster.network = async (call, send) => {
      if (call.method !== 'handOver') return send();
      await new Promise<void>((done) => cluster.clock.after(300, done));
      return refuse();
    };
    const message = accept(classic(2), 1, 'w');
    cluster.own(4).core!.post({ kind: 'proposer', from: 'stream', owner: message.ballot, message });
    await cluster.run(8_000);
    for (let look = 0; look < 20; look++) {
      await cluster.run(100);
      expect(cluster.own(4).standing.trouble).toContain('too few acceptors of configuration 1 hand over');
    }
  });

  test('a page that comes after it is complete does not take the place of its vote', async () => {
    const cluster = await Cluster.formed(SMALL_PAGES);
    // Nothing is chosen in this log, and the acceptor that has it is not among those that name theirs.
    for (const slot of [0, 1]) await cluster.ask(3, accept(classic(1), slot, 'old'));
    const second = await withoutInheriting(cluster);
    let release: (() => void) | undefined;
    cluster.network = async (call, send) => {
      if (!isInheriting(call)) return send();
      if (call.from !== 4 || call.to === (call.method === 'list' ? 3 : 1)) return refuse();
      if (call.method === 'list' && release === undefined) return refuse();
      const answer = await send();
      if (call.to === 3 && wantedIn(call)[0]?.from === 1) await new Promise<void>((done) => (release = done));
      return answer;
    };
    const core = cluster.own(4).core!;
    const message = accept(classic(2), 1, 'new');
    const voted = core.calls.ask(8_000, (from) => ({ kind: 'proposer', from, owner: message.ballot, message }));
    expect(await cluster.wait(voted)).toMatchObject({ kind: 'accepted' });
    release!();
    cluster.network = (_, send) => send();
    await cluster.complete(second);
    expect(await cluster.find([4, 2])).toBe('old new');
    expect(cluster.own(4).standing.trouble).toBe('');
  });

  test('a vote in a log of which a part is stored is never replaced by what comes late', () => {
    const page = (from: number, until: number | undefined) =>
      fromComplete(
        promised(classic(1), { votes: [vote(from, classic(1), 'old')], from, until, highest: 1 }),
        from,
        1_000,
      ).records;
    const rig = new AcceptorRig();
    rig.step({ kind: 'inherit', from: 'heir', records: page(0, 1), learners: [] });
    const message = accept(classic(2), 1, 'new');
    rig.step({ kind: 'proposer', from: 'p', owner: message.ballot, message });
    rig.step({ kind: 'inherit', from: 'heir', records: page(1, undefined), learners: [] });
    expect(closedPage(rig).votes.map(({ ballot }) => ballot)).toEqual([INHERITED, classic(2)]);
  });

  test('a log is inherited for a request that has no room to wait', () => {
    const wanted: string[] = [];
    const gate = new TransferGate({ machine: new Acceptor(0), post: () => undefined }, 2 ** 20, () =>
      wanted.push(...gate.wanted),
    );
    const ask = (log: string): boolean =>
      gate.passes({ kind: 'question', from: 'l', message: { kind: 'tip?', log, id: 1 } });
    for (let i = 0; i < 3_000; i++) ask('broken');
    ask('new');
    expect(wanted).toContain('new');
  });

  test.each([
    ['large Accepts that wait leave room for calls for the ends of logs', 10, true],
    ['once they have all room, such calls are lost', 70, false],
  ])('%s', (_, accepts, isKept) => {
    const post = jest.fn();
    const gate = new TransferGate({ machine: new Acceptor(0), post }, 2 ** 26, () => undefined);
    const message = accept(classic(1), 0, 'v'.repeat(1_000_000));
    for (let i = 0; i < accepts; i++) gate.passes({ kind: 'proposer', from: 'p', owner: owner(1), message });
    const fetch = { kind: 'fetch', log: 'other', from: 0, to: 0, values: false } as const;
    gate.passes({ kind: 'learner', from: CALL, disk: '', message: fetch });
    gate.open('other', false);
    expect(post).toHaveBeenCalledTimes(Number(isKept));
  });

  test('the fetches that a learner repeats for a log that cannot be inherited take only so much memory (R14)', () => {
    const post = jest.fn();
    const gate = new TransferGate({ machine: new Acceptor(0), post }, 2 ** 16, () => undefined);
    const message = { kind: 'fetch', log: 'broken', from: 0, to: 1, values: true } as const;
    for (let i = 0; i < 1_000; i++) gate.passes({ kind: 'learner', from: 'f0', disk: 'disk-1', message });
    gate.open('broken', false);
    expect(post).toHaveBeenCalledTimes(128);
  });

  test('a source that deletes its closed journal ends the calls that wait for it', async () => {
    const cluster = await Cluster.formed();
    const first = cluster.newest(1);
    const second = await withoutInheriting(cluster);
    const { core, source } = cluster.own(1).epochOf(first)!;
    core.node.stop();
    const ended = source.pages([{ log: LOG, from: 0 }]).catch((error: unknown) => error);
    cluster.network = (_, send) => send();
    await cluster.complete(second);
    expect(await cluster.wait(ended, 100)).toMatchObject({ code: 'UNAVAILABLE' });
    await expect(cluster.wait(source.pages([{ log: LOG, from: 0 }]), 100)).rejects.toThrow('closed');
  });

  test('restarts do not fill its journal with the same values', async () => {
    const cluster = await Cluster.formed({ ...SMALL_PAGES, bytesMax: 8 * SEGMENT_BYTES });
    const value = 'x'.repeat(3_000);
    for (let slot = 0; slot < 24; slot++) await cluster.vote([1, 2], value, LOG, slot);
    const second = await withoutInheriting(cluster);
    const asked: number[] = [];
    cluster.network = (call, send) => {
      const [wanted] = call.from === 4 && call.to === 1 ? wantedIn(call) : [];
      if (wanted !== undefined) asked.push(wanted.from);
      return (wantedIn(call)[0]?.from ?? 0) >= 22 ? refuse() : send();
    };
    for (let starts = 0; starts < 4; starts++) {
      await cluster.until(() => asked.splice(0).includes(22));
      await cluster.restart(4);
    }
    cluster.network = (_, send) => send();
    await cluster.complete(second);
    expect(await cluster.find([4, 2])).toBe(new Array(24).fill(value).join(' '));
  });

  test('a log with two values at one ballot holds up no other log, and is named until it is ended', async () => {
    const cluster = await Cluster.formed();
    await cluster.vote([1], 'x', 'broken');
    await cluster.vote([2], 'y', 'broken');
    await cluster.vote([1, 2], 'v');
    const second = await cluster.replace(3);
    const { core } = cluster.own(3);
    expect(await Promise.all(['broken', LOG].map((log) => cluster.tip(core!, log)))).toEqual([undefined, 0]);
    await cluster.run(1_000);
    expect(core!.machine.state.isWhole(LOG)).toBe(true);
    expect(cluster.own(3).standing.trouble).toMatch(/^log "broken" cannot be inherited: R8: two values/);
    // Once by each heir, however often it has tried.
    expect(cluster.warnings.filter((each) => JSON.stringify(each).includes('R8: two values'))).toHaveLength(3);
    for (const id of [1, 2, 3]) await cluster.end(id, 'broken');
    await cluster.complete(second);
  });

  test('a journal that nobody needs makes room for the next one', async () => {
    const cluster = await Cluster.formed();
    cluster.network = (call, send) => (isInheriting(call) && call.from === 3 ? refuse() : send());
    const second = await cluster.change({ add: await cluster.newcomers(4) });
    await cluster.until(() => [1, 2, 4].every((id) => cluster.own(id).standing.isComplete));
    const { disk } = cluster.running.get(3)!;
    disk.capacity = disk.used + SEGMENT_BYTES / 2;
    const third = await cluster.change({ remove: [4] });
    expect([third.previous, cluster.own(3).standing.speaks]).toEqual([second.id, true]);
  });
});

describe('what a complete member hands over', () => {
  test('is stored in records of a limited size, up to the end of the page', () => {
    const page = promised(classic(1), { votes: [vote(0, classic(1), 'aa'), vote(1, classic(2), 'bb cc')], until: 3 });
    const { records, next } = fromComplete({ ...page, highest: 9 }, 0, 4);
    expect(records.map((each) => (each.kind === 'vote' ? [each.first, each.batch.count] : each.kind))).toEqual([
      'log',
      [0, 2],
      [2, 1],
    ]);
    expect(next).toBe(3);
  });
});
