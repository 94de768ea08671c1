// Goal: the histories that break simpler forms of R17 end well. Method: each is played on the shipped classes, and again as a negative
// control without the rule that prevents it. Where a history cannot arise at all, the test shows why. C1, C2 and C3 follow one another.
import { afterEach, describe, expect, jest, test } from '@jest/globals';
import { Sources, unpackTombstones } from '../../../../services/acceptor/reconfiguration/sources.ts';
import type { Peer } from '#shared/reconfiguration/peer.ts';
import { Acceptor } from '#shared/paxos/acceptor/acceptor.ts';
import type { AcceptorEffect, AcceptorEvent } from '#shared/paxos/acceptor/acceptor.ts';
import { BALLOT_ZERO, INHERITED, isInherited } from '#shared/paxos/ballot.ts';
import { Learner } from '#shared/paxos/learner.ts';
import { rosterOf, successorOf } from '#shared/membership/configuration.ts';
import type { AcceptorRecord } from '#shared/paxos/messages.ts';
import { Phase1 } from '#shared/paxos/phase1.ts';
import { majority } from '#shared/paxos/quorum/quorum.ts';
import { quorumSystem } from '#shared/paxos/quorum/setting.ts';
import { KnownAcceptors } from '#shared/replica/known-acceptors.ts';
import type { Rows } from '#shared/replica/rows.ts';
import { headerIn } from '#shared/wire/codec/header.ts';
import type { Header } from '#shared/wire/codec/header.ts';
import type { HandedOver, Listing } from '#shared/wire/codec/succession.ts';
import type { MemoryDisk } from '../../../../services/local/embedded/memory-disk.ts';
import { accept, AcceptorRig, classic, LOG, prepare, promised, vote, words } from '../../../support/paxos.ts';
import { Cluster, isInheriting, refuse } from '../../../support/reconfiguring-cluster.ts';
import { closedPage, firstOf, heirOf, leftBy, nextOf } from '../../../support/configurations.ts';

const MOMENT = { now: 0, random: 0.5 };

afterEach(() => {
  jest.restoreAllMocks();
});

/** Acceptors with one vote each in slot 0; `-`: none. */
function voters(values: string, ballot = classic(1)): AcceptorRig[] {
  return values.split(' ').map((value) => {
    const rig = new AcceptorRig();
    if (value !== '-') rig.answer(accept(ballot, 0, value));
    return rig;
  });
}

function tipOf(rig: AcceptorRig): number | undefined {
  const [answer] = rig.step({ kind: 'question', from: 'learner', message: { kind: 'tip?', log: LOG, id: 1 } });
  return answer?.kind === 'reply-tip' ? answer.message.tip : undefined;
}

describe('1: an incomplete member closes', () => {
  /** v is chosen in C1, and nobody in C2 can inherit it. */
  async function incomplete(): Promise<Cluster> {
    const cluster = await Cluster.formed();
    await cluster.vote([1, 2], 'v');
    cluster.network = (call, send) => (isInheriting(call) ? refuse() : send());
    await cluster.replace(3);
    await cluster.wipe(3);
    return cluster;
  }

  /** What C3 finds if it is said to be chosen all the same. */
  async function foundInThird(doIncompleteHandOver: boolean): Promise<string | undefined> {
    const cluster = await incomplete();
    const [second, third] = [cluster.newest(1), await cluster.plan({ replace: [{ acceptor: 3 }] })];
    cluster.network = (call, send) => {
      if (!isInheriting(call)) return send();
      const number = call.method === 'list' ? (call.args[0] as Listing).number : call.args[0];
      return number === 2 ? refuse() : send();
    };
    if (doIncompleteHandOver)
      for (const id of [1, 2])
        jest
          .spyOn(cluster.own(id).peer, 'handOver')
          .mockImplementation((_, logs) => cluster.own(id).epochOf(second)!.source.pages(logs));
    for (const id of [1, 2, 3]) cluster.own(id).learn([second, third]);
    await cluster.until(() => [1, 2, 3].every((id) => cluster.own(id).standing.speaks));
    return cluster.find([2, 3]);
  }

  test('incomplete members choose no successor', async () => {
    const cluster = await incomplete();
    await expect(cluster.change({ replace: [{ acceptor: 3 }] })).rejects.toThrow('still copying the logs');
  });

  test('and hand over nothing, so nobody trusts their emptiness', async () => {
    expect(await foundInThird(false)).toBeUndefined();
  });

  test('control: if they do, the chosen slot looks free', async () => {
    expect(await foundInThird(true)).toBe('-');
  });
});

describe('2: closed acceptors answer reads', () => {
  /** What a reader that is still in C1 is told after a write in C2. */
  async function oldEnd(): Promise<(number | undefined)[]> {
    const cluster = await Cluster.formed();
    const first = cluster.newest(1);
    await cluster.change({ remove: [2, 3], add: await cluster.newcomers(4, 5) });
    await cluster.vote([4, 5], 'v');
    await cluster.restart(3);
    await cluster.run(1_000);
    return Promise.all([2, 3].map((id) => cluster.tip(cluster.own(id).epochOf(first)!.core)));
  }

  test('they do not, also after a restart', async () => {
    expect(await oldEnd()).toEqual([undefined, undefined]);
  });

  test('control: acceptors that do not close say that the log is empty', async () => {
    const step = Reflect.get(Acceptor.prototype, 'step');
    jest.spyOn(Acceptor.prototype, 'step').mockImplementation(function (this: Acceptor, event, moment) {
      return event.kind === 'close' ? [] : step.call(this, event, moment);
    });
    expect(await oldEnd()).toEqual([-1, -1]);
  });
});

describe('3: two phase-1 quorums have no acceptor in common', () => {
  const first = firstOf([1, 2, 3, 4], 'sizes:2,3');
  const quorum = quorumSystem(first.quorum, [1, 2, 3, 4]);

  /** Inherits while only these acceptors are closed. */
  function inherit(closed: number[]): Promise<unknown> {
    const sources = new Sources(first, nextOf(first, [5, 6, 7]), ({ acceptor, disk }) => {
      const answer = {
        source: { disk, configuration: first.id },
        pages: [closedPage(new AcceptorRig())],
        ended: [],
        logs: 0,
      };
      return { handOver: () => (closed.includes(acceptor) ? Promise.resolve(answer) : refuse()) } as unknown as Peer;
    });
    return sources.windows([{ log: LOG, from: 0 }], 1_000);
  }

  test('nothing is inherited until a phase-2 quorum is closed, too', async () => {
    await expect(inherit([1, 4])).rejects.toThrow('too few acceptors of configuration 1 hand over');
    await expect(inherit([1, 2, 4])).resolves.toHaveProperty('size', 1);
  });

  test('control: if a phase-1 quorum is enough, another one still answers reads after a write in C2', () => {
    const rigs = voters('- - - -');
    expect(heirOf(leftBy(rigs, [0, 3], quorum)).answer(accept(classic(2), 0, 'v')).kind).toBe('accepted');
    expect([quorum.isPhase1(0b0110), tipOf(rigs[1]!), tipOf(rigs[2]!)]).toEqual([true, -1, -1]);
  });
});

describe('4: the highest slot without the inheritance', () => {
  const left = (): readonly AcceptorRecord[] => leftBy(voters('v v -'), [1, 2], majority(3));
  /** What a reader is told, what an opener is told, and whether ballot zero is open. */
  const ends = (rig: AcceptorRig): unknown[] => [
    tipOf(rig),
    rig.restarted().promise(prepare(classic(2))).highest,
    rig.answer(accept(BALLOT_ZERO, 0, 'w')).kind,
  ];

  test('readers and openers are told of inherited slots, and ballot zero is closed', () => {
    expect(ends(heirOf(left()))).toEqual([0, 0, 'rejected']);
  });

  test('control: a member that keeps its inheritance elsewhere says that the log is empty, and votes in the chosen slot', () => {
    expect(ends(new AcceptorRig())).toEqual([-1, -1, 'accepted']);
  });
});

describe('5: inheritances are dropped when all members are complete', () => {
  /** Nobody votes for v again, while every disk that had a vote for it is replaced. */
  async function foundLater(doesKeep: boolean): Promise<string | undefined> {
    const cluster = await Cluster.formed();
    await cluster.vote([1, 2], 'v');
    await cluster.complete(await cluster.replace(2));
    const drop = (answer: HandedOver): HandedOver => ({
      ...answer,
      pages: answer.pages.map((page) => ({ ...page, votes: page.votes.filter(({ ballot }) => !isInherited(ballot)) })),
    });
    if (!doesKeep)
      cluster.network = async ({ method }, send) =>
        method === 'handOver' ? drop((await send()) as HandedOver) : send();
    for (const id of [1, 2, 3]) await cluster.restart(id);
    await cluster.complete(cluster.newest(1));
    await cluster.complete(await cluster.change({ remove: [1, 2, 3], add: await cluster.newcomers(4, 5, 6) }));
    return cluster.find([4, 5]);
  }

  test('they are kept like votes, through restarts and further changes', async () => {
    expect(await foundLater(true)).toBe('v');
  });

  test('control: without them the chosen slot looks free', async () => {
    expect(await foundLater(false)).toBe('-');
  });
});

describe('6: a late Accept', () => {
  /** An Accept waits for old votes to be read. What comes of it when they are there? */
  function late(meanwhile: AcceptorEvent): AcceptorEffect['kind'][] {
    const rig = new AcceptorRig();
    rig.answer(accept(classic(1), 0, 'v'));
    rig.answer(accept(classic(2), 1, 'w', 1));
    const message = accept(classic(2), 0, 'v');
    const [load] = rig.machine.step({ kind: 'proposer', from: 'stream', owner: message.ballot, message }, MOMENT);
    if (load?.kind !== 'load') throw new Error('the Accept does not wait');
    rig.step(meanwhile);
    return rig.step({ kind: 'loaded', id: load.id, votes: [vote(0, classic(1), 'v')] }).map(({ kind }) => kind);
  }

  test('it ends with its configuration; the next one has another machine', () => {
    expect(late({ kind: 'close' })).toEqual([]);
  });

  test('control: in a machine that stays open it becomes a vote', () => {
    expect(late({ kind: 'tick' })).toEqual(expect.arrayContaining(['persist', 'publish', 'reply']));
  });
});

describe('7: an inherited vote is counted as that of its reporter', () => {
  /** One vote of C1 is inherited by two members, which a learner asks. */
  function learned(change: (record: AcceptorRecord) => AcceptorRecord): (string | undefined)[] {
    const learner = new Learner(majority(3), 0);
    const message = { kind: 'fetch', log: LOG, from: 0, to: 1, values: true } as const;
    return [0, 1]
      .flatMap((from) =>
        heirOf(leftBy(voters('v - -'), [0, 1], majority(3)).map(change))
          .step({ kind: 'learner', from: 'learner', disk: 'one', message })
          .flatMap((each) => (each.kind === 'reply-learner' && each.message.kind === 'votes' ? [each.message] : []))
          .flatMap((votes) => learner.step({ kind: 'acceptor', from, message: votes }, MOMENT)),
      )
      .flatMap((effect) => (effect.kind === 'chosen' ? [words(effect.batch)] : []));
  }

  test('learners are not told of it', () => {
    expect(learned((record) => record)).toEqual([]);
  });

  test('control: with its old ballot it is learned, although nothing is chosen', () => {
    expect(learned((record) => (record.kind === 'vote' ? { ...record, ballot: classic(1) } : record))).toEqual(['v']);
  });
});

describe('8: the evidence of two inheritances is merged', () => {
  test('each inheritance is one value, and a proposer takes either', () => {
    const rigs = voters('x x y y', BALLOT_ZERO);
    const phase1 = new Phase1(classic(2), majority(4), 0, false);
    const inherited = [0, 1, 1].map((from, position) => {
      const page = heirOf(leftBy(rigs, [from, from + 1, from + 2], majority(4))).promise(prepare(classic(2)));
      phase1.onPromised(position, page);
      return page.votes.map(({ batch }) => words(batch));
    });
    expect(inherited).toEqual([['x'], ['y'], ['y']]);
    expect(words(phase1.choose(0, 1)[0]?.batch)).toMatch(/^[xy]$/);
  });

  test('control: the votes of both, judged with the quorum of one, stop every proposer', () => {
    const phase1 = new Phase1(classic(2), majority(4), 0, false);
    for (const [position, values] of [['x'], ['x', 'y'], ['y']].entries())
      phase1.onPromised(position, promised(classic(2), { votes: values.map((each) => vote(0, BALLOT_ZERO, each)) }));
    expect(() => phase1.choose(0, 1)).toThrow('two values may be chosen');
  });
});

describe('9: old fast votes are judged by the new quorum system', () => {
  const rigs = (): AcceptorRig[] => voters('y y y x', BALLOT_ZERO);

  test('they are judged once, by their own, and what is stored is no fast vote', () => {
    const { votes } = heirOf(leftBy(rigs(), [1, 2, 3], majority(4))).promise(prepare(classic(2)));
    expect(votes.map(({ ballot, batch }) => [ballot, words(batch)])).toEqual([[INHERITED, 'y']]);
  });

  test('control: another quorum system cannot judge them', () => {
    expect(() => leftBy(rigs(), [1, 2, 3], majority(7))).toThrow('no phase-1 quorum');
  });
});

describe('10: a no-op as successor', () => {
  test('cannot be: the successor is in no log, and a ballot that ends after phase 1 leaves its place free', async () => {
    const cluster = await Cluster.formed();
    await cluster.ballot([1, 2, 3], classic(7, 2));
    await cluster.run(7_000);
    expect([1, 2, 3].map((each) => cluster.own(each).proposed)).toEqual([undefined, undefined, undefined]);
    const second = await cluster.replace(3);
    await cluster.complete(second);
    expect([second.number, cluster.own(1).core?.machine.state.logCount]).toEqual([2, 0]);
  });
});

describe('11: a successor of a stale parent', () => {
  test('cannot be: acceptors vote only on what follows their own configuration', async () => {
    const cluster = await Cluster.formed();
    const first = cluster.newest(1);
    const add = await cluster.newcomers(4, 5);
    const [one, other] = [await cluster.plan({ add: add.slice(0, 1) }), await cluster.plan({ add: add.slice(1) })];
    const afterOne = successorOf(one, other);
    const vote = (id: string, successor = afterOne): Promise<unknown> =>
      cluster.wait(cluster.own(2).peer.ballot({ configuration: id, memberList: 0 }, classic(9), successor));
    await expect(vote(first.id)).rejects.toThrow('does not follow the present configuration');
    await expect(vote(one.id)).rejects.toThrow('is not in configuration');
    await cluster.complete(await cluster.wait(cluster.own(1).changes.change(one, 'a test')));
    await expect(vote(first.id, other)).rejects.toThrow('is not in configuration');
    await expect(cluster.own(2).changes.change(other, 'a test')).rejects.toThrow('another change came first');
  });
});

describe('12: a dead successor', () => {
  async function planned(): Promise<[Cluster, ReturnType<typeof nextOf>]> {
    const cluster = await Cluster.formed();
    const dead = await cluster.plan({ remove: [2, 3], add: await cluster.newcomers(4, 5) });
    for (const id of [4, 5]) cluster.stop(id);
    return [cluster, dead];
  }

  test('is not proposed, and the cluster goes on', async () => {
    const [cluster, dead] = await planned();
    await expect(cluster.wait(cluster.own(1).changes.change(dead, 'a test'))).rejects.toThrow('these are not ready');
    expect(await cluster.find([2, 3])).toBe('-');
  });

  test('is not finished if its members die after a vote, and gives way to another change if it cannot be chosen', async () => {
    const [cluster, dead] = await planned();
    await cluster.ballot([1], classic(1), dead);
    await cluster.run(3_500);
    expect(await cluster.find([1, 2])).toBe('-');
    expect((await cluster.change({ add: await cluster.newcomers(6) })).change).toBe('add 6');
  });

  test('stands in the way of other changes if it may be chosen, and the error names the way out', async () => {
    const [cluster, dead] = await planned();
    await cluster.ballot([1, 2], classic(1), dead);
    await expect(cluster.change({ add: await cluster.newcomers(6) })).rejects.toThrow(
      /configuration 2 \(.*\) may be chosen.*acceptor 4: no connection.*with their disks.*synodctl cluster restore/,
    );
    expect(await cluster.find([1, 2])).toBe('-');
  });

  test.each(['add 4, add 5, remove 2, remove 3', 'delete all disks'])(
    'is named in that error by what it does, if its caller said "%s"',
    async (change) => {
      const [cluster, plan] = await planned();
      const dead = successorOf(cluster.own(1).history[0]!, { ...plan, change });
      await cluster.ballot([1, 2], classic(1), dead);
      await expect(cluster.change({ add: await cluster.newcomers(6) })).rejects.toThrow(
        'configuration 2 (add 4, add 5, remove 2, remove 3) may be chosen',
      );
    },
  );

  test('control: once it is known to be chosen, the cluster stands; its acceptors say why, and name the way out', async () => {
    const [cluster, dead] = await planned();
    cluster.own(1).learn([cluster.newest(1), dead]);
    await cluster.run(8_000);
    for (const id of [1, 2, 3])
      expect(cluster.own(id).silentBecause).toMatch(
        /^configuration 2 .* acceptors 4, 5 do not answer.*with their disks.*synodctl cluster restore/,
      );
  });
});

describe('13: the new disk is refused', () => {
  const OLD = { start: 17, draw: 1, position: 5 };

  /** A learner that knew start 17 of the lost disk comes to its replacement. */
  async function endsOfReplacement(doesForget: boolean): Promise<string[]> {
    const cluster = await Cluster.formed();
    const rows = { get: () => undefined, range: () => [], put: () => undefined } as unknown as Rows;
    const known = new KnownAcceptors(rows);
    known.remember(3, OLD);
    const second = await cluster.replace(3);
    if (doesForget) known.setConfiguration(second);
    try {
      cluster.own(3).core!.membership.admitLearner({
        learner: 1,
        remembered: known.remembered(3),
        roster: rosterOf(second),
      });
    } catch {
      // `ends` says why.
    }
    return cluster.ends;
  }

  test('learners count starts anew in each configuration', async () => {
    expect(await endsOfReplacement(true)).toEqual([]);
  });

  test('control: what they remember of the lost disk ends the new one', async () => {
    expect(await endsOfReplacement(false)).toEqual([expect.stringContaining('17')]);
  });
});

describe('14: a restart with old settings', () => {
  test('after a change, acceptors start with the first settings and with new ones', async () => {
    const cluster = await Cluster.formed();
    const second = await cluster.change({ remove: [3], add: await cluster.newcomers(4) });
    await cluster.complete(second);
    for (const listed of [undefined, [1, 2, 4]])
      for (const id of [1, 2, 4]) {
        await cluster.restart(id, listed);
        await cluster.complete(second);
      }
    expect(cluster.ends).toEqual([]);
  });

  test('control: a disk that knows no later configuration is refused with other settings', async () => {
    const cluster = await Cluster.formed();
    await expect(cluster.restart(1, [1, 2, 4])).rejects.toThrow('configuration');
  });
});

describe('15: the retired acceptors come back with empty disks and the first settings', () => {
  async function retired(): Promise<Cluster> {
    const cluster = await Cluster.formed();
    await cluster.complete(await cluster.change({ remove: [1, 2, 3], add: await cluster.newcomers(4, 5, 6) }));
    cluster.network = ({ from, to }, send) => (from > 3 && to <= 3 ? refuse() : send());
    for (const id of [1, 2, 3]) cluster.stop(id);
    for (const id of [1, 2, 3]) await cluster.start(id);
    await cluster.run(12_000);
    return cluster;
  }
  const standings = (cluster: Cluster): unknown[] =>
    [1, 2, 3].map((id) => cluster.own(id).standing).map(({ number, speaks }) => [number, speaks]);

  test('they form no cluster, and are spares once the members reach them', async () => {
    const cluster = await retired();
    expect(standings(cluster)).toEqual(new Array(3).fill([0, false]));
    cluster.network = (_, send) => send();
    await cluster.run(12_000);
    expect(standings(cluster)).toEqual(new Array(3).fill([2, false]));
  });

  test('control: if they are handed a roster, they are a second cluster', async () => {
    const cluster = await retired();
    await cluster.init();
    expect(standings(cluster)).toEqual(new Array(3).fill([1, true]));
  });
});

test('a closed part waits for no learner after a restart, or nobody could inherit from it', async () => {
  const cluster = await Cluster.formed();
  const joined = { kind: 'learner-joined', from: 'f', learner: 1, disk: 'a'.repeat(32) } as const;
  await cluster.vote([1, 2], 'v');
  for (const id of [1, 2, 3]) cluster.own(id).core!.post(joined);
  await cluster.run(100);
  const away = cluster.stop(3);
  cluster.network = (call, send) => (isInheriting(call) ? refuse() : send());
  const second = await cluster.change({ remove: [1, 2], add: await cluster.newcomers(4, 5) });
  // Acceptor 2 starts with the configuration closed, and 3 hears of that only later.
  cluster.stop(1);
  await cluster.restart(2);
  await cluster.start(3, away);
  cluster.network = (_, send) => send();
  await cluster.complete(second);
  expect(await cluster.find([4, 5])).toBe('v');
});

describe('16: a forgotten learner disk', () => {
  /** Two disks hold the log in C1. That of learner 2 is lost, and learner 1 tells the new member what it holds. */
  async function floorOfNewMember(reporting: number[]): Promise<number | undefined> {
    const cluster = await Cluster.formed({ machine: { trimMs: 100 } });
    const held = { kind: 'held', log: LOG, held: 1, agreed: 1 } as const;
    await cluster.vote([1, 2], 'v');
    for (const id of [1, 2]) cluster.report(id, [2], held);
    await cluster.complete(await cluster.replace(3));
    cluster.report(3, reporting, held);
    await cluster.run(1_100);
    return [...cluster.own(3).core!.machine.state.status([LOG])][0]?.floor;
  }

  test('what learners hold is not inherited, so the last copy is not trimmed', async () => {
    expect(await floorOfNewMember([1])).toBe(0);
  });

  test('control: if the report of the lost disk were inherited, it would be', async () => {
    expect(await floorOfNewMember([1, 2])).toBe(1);
  });
});

describe('a disk that went back to before a change', () => {
  /** Acceptor 1 missed the change, and the disk of 3 is a copy from before it. The other members are down. */
  async function inThePast(): Promise<{ cluster: Cluster; hello: Header; second: MemoryDisk }> {
    const cluster = await Cluster.formed();
    const laggard = cluster.stop(1);
    const copy = cluster.running.get(3)!.disk.clone();
    const chosen = await cluster.change({ add: await cluster.newcomers(4) }, 2);
    const [second] = [2, 3, 4].map((id) => cluster.stop(id));
    await cluster.start(1, laggard);
    await cluster.start(3, copy);
    await cluster.until(() => [1, 3].every((id) => cluster.own(id).standing.speaks));
    const header = { cluster: '', configuration: '', role: 'learner', id: 1, incarnation: undefined } as const;
    return { cluster, hello: headerIn(header, chosen), second: second! };
  }

  test('acceptors neither promise nor vote while a learner names a later configuration', async () => {
    const { cluster, hello } = await inThePast();
    for (const id of [1, 3]) cluster.own(id).onLearnerAhead(hello);
    expect(await cluster.find([1, 3])).toBeUndefined();
    expect(cluster.own(1).silentBecause).toMatch(/learner 1 is in configuration 2, and this acceptor in 1/);
  });

  test('control: if they hear no learner, they are a quorum of the closed configuration', async () => {
    const { cluster } = await inThePast();
    expect(await cluster.find([1, 3])).toBe('-');
  });

  test('the pause ends when an acceptor tells of the change', async () => {
    const { cluster, hello, second } = await inThePast();
    cluster.stop(3);
    cluster.own(1).onLearnerAhead(hello);
    await cluster.start(2, second);
    await cluster.until(() => cluster.own(1).standing.number === 2, 3_000);
    expect(cluster.own(1).silentBecause ?? '').not.toMatch(/learner 1/);
  });

  /** The successor is chosen, but the acceptor that knew it has told only a learner, and is gone. */
  async function toldToLearnerAlone(): Promise<{ cluster: Cluster; hello: Header }> {
    const cluster = await Cluster.formed();
    const chosen = await cluster.plan({ add: await cluster.newcomers(4) });
    await cluster.ballot([1, 2], classic(1), chosen);
    cluster.stop(1);
    const header = { cluster: '', configuration: '', role: 'learner', id: 1, incarnation: undefined } as const;
    return { cluster, hello: headerIn(header, chosen) };
  }

  test('an acceptor that has voted for that configuration learns that it is chosen, and the cluster goes on', async () => {
    const { cluster, hello } = await toldToLearnerAlone();
    for (const id of [2, 3]) cluster.own(id).onLearnerAhead(hello);
    await cluster.until(() => [2, 3, 4].every((id) => cluster.own(id).standing.isComplete), 5_000);
    for (const id of [2, 3, 4]) expect(cluster.own(id).standing).toMatchObject({ number: 2, speaks: true });
  });

  test('one that has not voted for it gets it from one that has, which the learner does not reach', async () => {
    const { cluster, hello } = await toldToLearnerAlone();
    cluster.own(3).onLearnerAhead(hello);
    await cluster.until(() => [2, 3, 4].every((id) => cluster.own(id).standing.isComplete), 5_000);
    for (const id of [2, 3, 4]) expect(cluster.own(id).standing).toMatchObject({ number: 2, speaks: true });
  });

  test('a vote of another acceptor for another successor does not end the pause', async () => {
    const { cluster, hello } = await toldToLearnerAlone();
    cluster.own(3).onLearnerAhead({ ...hello, configuration: '0123456789abcdef' });
    await cluster.run(3_000);
    expect(cluster.own(3).standing).toMatchObject({ number: 1, speaks: false });
  });

  test('one that has voted for another successor only pauses', async () => {
    const { cluster, hello } = await toldToLearnerAlone();
    cluster.own(2).onLearnerAhead({ ...hello, configuration: '0123456789abcdef' });
    expect(cluster.own(2).standing).toMatchObject({ number: 1, speaks: false });
  });

  test('a learner that has gone no longer pauses anybody', async () => {
    const { cluster, hello } = await inThePast();
    cluster.own(3).onLearnerAhead(hello);
    expect([1, 3].map((id) => cluster.own(id).standing.speaks)).toEqual([true, false]);
    await cluster.run(10_000);
    expect(await cluster.find([1, 3])).toBe('-');
  });
});

test('the tombstones that sources name take 16 bytes each', async () => {
  const first = firstOf([1, 2, 3], 'majority');
  const names = Array.from({ length: 1_001 }, (_, n) => n.toString(16).padStart(32, '0'));
  const sources = new Sources(first, nextOf(first, [5, 6, 7]), ({ acceptor, disk }) => {
    const list = ({ tombstones, after }: Listing): Promise<unknown> => {
      const rest = tombstones ? names.filter((name) => name > after) : [];
      const page = {
        source: { disk, configuration: first.id },
        names: rest.slice(0, 1_000),
        more: rest.length > 1_000,
        learners: [],
      };
      return acceptor <= 2 ? Promise.resolve(page) : refuse();
    };
    return { list } as unknown as Peer;
  });
  const { tombstones } = await sources.list();
  expect(tombstones.map(({ byteLength }) => byteLength)).toEqual([16_000, 16, 16_000, 16]);
  expect(tombstones.flatMap(unpackTombstones)).toEqual([...names, ...names]);
});

describe('an acceptor that is slow to name all its logs', () => {
  const first = firstOf([1, 2, 3], 'majority');
  const PAGE = Array.from({ length: 10_000 }, (_, n) => `log-${n}`);

  /** The list of a new member, and how many pages it took from acceptor 3. */
  async function listed(): Promise<{ list: unknown; pages: number }> {
    let pages = 0;
    const sources = new Sources(first, nextOf(first, [5, 6, 7]), ({ acceptor, disk }) => {
      const source = { disk, configuration: first.id };
      const list = (): Promise<unknown> => {
        if (acceptor === 3 && ++pages < 1_000)
          return Promise.resolve({ source, names: PAGE, more: true, learners: [] });
        return acceptor <= 2 ? Promise.resolve({ source, names: [], more: false, learners: [] }) : refuse();
      };
      return { list } as unknown as Peer;
    });
    const list = await sources.list().catch(String);
    await new Promise(setImmediate);
    return { list, pages };
  }

  test('is not asked any further once enough others have answered', async () => {
    const { list, pages } = await listed();
    expect(list).toEqual({ logs: [], tombstones: [], learners: [] });
    expect(pages).toBeLessThan(20);
  });
});
