// Goal: what an acceptor must say and must not say, sentence by sentence: Paxos Made Simple's P1a and P1, R1, R2, R10, the
// grace of a leader, paging and floors. Method: one acceptor, messages by hand; what its journal holds is its memory. Each
// mistake of teaching code stands beside the rule as an acceptor that makes it, and is seen to break the rule.
import { describe, expect, test } from '@jest/globals';
import { SynodError } from '#shared/base/errors.ts';
import { LIMITS } from '#shared/base/limits.ts';
import type { AcceptorEvent } from '#shared/paxos/acceptor/acceptor.ts';
import { BALLOT_ZERO, compareBallots, type Ballot } from '#shared/paxos/ballot.ts';
import type { FromAcceptor, Promised, Rejected } from '#shared/paxos/messages.ts';
import { encodeToLearner } from '#shared/wire/codec/learner.ts';
import { encodeRecord } from '#shared/wire/codec/record.ts';
import { AcceptorRig, accept, batch, classic, LOG, owner, prepare, words } from '../../support/paxos.ts';

function refusal(reply: FromAcceptor | undefined): Rejected {
  if (reply?.kind !== 'rejected') throw new SynodError('INTERNAL', `not rejected: ${JSON.stringify(reply)}`);
  return reply;
}

/** `3@2.p1: x y`: what a promise reports, readable. */
function reported(page: Promised): string[] {
  return page.votes.map((v) => `${v.first}@${v.ballot.round}.p${v.ballot.proposer}: ${words(v.batch) ?? ''}`);
}

describe('P1a: an acceptor can accept a proposal iff it has not responded to a prepare with a greater number', () => {
  test('an acceptor votes for the first proposal that it receives (P1)', () => {
    const a = new AcceptorRig();
    expect(a.answer(accept(classic(1), 0, 'x'))).toEqual(
      expect.objectContaining({ kind: 'accepted', first: 0, count: 1 }),
    );
    expect(a.persisted).toEqual([expect.objectContaining({ kind: 'vote', first: 0 })]);
  });

  test('votes at the promised ballot and above, and refuses below', () => {
    const a = new AcceptorRig();
    a.promise(prepare(classic(3)));
    expect(a.answer(accept(classic(3), 0, 'x')).kind).toBe('accepted');
    expect(a.answer(accept(classic(4), 1, 'y')).kind).toBe('accepted');
    const no = refusal(a.answer(accept(classic(2), 2, 'z')));
    expect(no.reason).toBe('ballot');
    expect(a.persisted).toEqual([]);
  });

  test('a promise is of the whole log, whatever slots it reports', () => {
    const a = new AcceptorRig();
    a.promise(prepare(classic(3), { from: 5, to: 6, purpose: 'decree' }));
    expect(refusal(a.answer(accept(classic(2), 0, 'x'))).promised).toEqual(classic(3));
  });

  test('a promise of one log says nothing of another', () => {
    const a = new AcceptorRig();
    a.promise(prepare(classic(3)));
    expect(a.answer({ ...accept(classic(1), 0, 'x'), log: 'other' }).kind).toBe('accepted');
  });
});

describe('R1: promises', () => {
  test('are made only for ballots strictly above the log’s promise', () => {
    const a = new AcceptorRig();
    a.promise(prepare(classic(2, 2)));
    for (const low of [classic(1, 9), classic(2, 1), BALLOT_ZERO]) {
      expect(refusal(a.answer(prepare(low))).promised).toEqual(classic(2, 2));
      expect(a.persisted).toEqual([]);
    }
    a.step({ kind: 'proposer-gone', owner: owner(2) });
    expect(a.answer(prepare(classic(2, 3))).kind).toBe('promised');
  });

  test('are never made below the ballot of a vote', () => {
    const a = new AcceptorRig();
    a.ask(accept(classic(5), 7, 'x'));
    const no = refusal(a.answer(prepare(classic(4, 2))));
    expect([no.reason, no.promised]).toEqual(['ballot', classic(5)]);
  });

  test('a vote at a ballot is not a promise of it: the Prepare at that ballot is a first one, and is made durable', () => {
    const a = new AcceptorRig();
    a.ask(accept(classic(5), 0, 'x'));
    const page = a.promise(prepare(classic(5)));
    expect(a.persisted).toEqual([{ kind: 'promise', log: LOG, ballot: classic(5), lead: true }]);
    expect(reported(page)).toEqual(['0@5.p1: x']);
  });

  test('the owner of the promised ballot is answered again, for any range, and nothing changes', () => {
    const a = new AcceptorRig();
    a.promise(prepare(classic(2)));
    a.ask(accept(classic(2), 0, 'x y z'));
    for (const range of [{}, { from: 1, to: 2 }, { from: 2 }, { purpose: 'finish' as const }]) {
      expect(a.promise(prepare(classic(2), range)).from).toBe(range.from ?? 0);
      expect(a.persisted).toEqual([]);
    }
    expect([...a.machine.state.status()][0]?.state).toBe('led');
  });

  test('grow over restarts: what was promised or voted before binds after', () => {
    const a = new AcceptorRig();
    a.promise(prepare(classic(4)));
    a.ask(accept(classic(6, 2), 0, 'x'));
    const again = a.restarted();
    expect(refusal(again.answer(prepare(classic(3)))).promised).toEqual(classic(6, 2));
    expect(refusal(again.answer(accept(classic(3), 1, 'y'))).reason).toBe('ballot');
    expect(refusal(again.answer(prepare(classic(5)))).promised).toEqual(classic(6, 2));
    again.step({ kind: 'proposer-gone', owner: owner(1) });
    expect(reported(again.promise(prepare(classic(6, 2))))).toEqual(['0@6.p2: x']);
  });

  test('control: a restart from a journal that lacks the promise breaks it', () => {
    const a = new AcceptorRig();
    a.promise(prepare(classic(4)));
    const forgetful = a.restarted(0);
    expect(forgetful.answer(accept(classic(3), 0, 'x')).kind).toBe('accepted');
  });
});

describe('R2: votes', () => {
  test('a slot’s promise is the greater of the log’s promise and the ballot of its vote', () => {
    const a = new AcceptorRig();
    a.promise(prepare(classic(2)));
    a.ask(accept(classic(5, 2), 0, 'x'));
    expect(refusal(a.answer(accept(classic(4), 0, 'y'))).promised).toEqual(classic(5, 2));
    // The other slots have the log's promise alone: a vote is no promise for the log.
    expect(a.answer(accept(classic(4), 1, 'y')).kind).toBe('accepted');
  });

  test('at one ballot a slot has one value: another one is a conflict, and changes nothing', () => {
    const a = new AcceptorRig();
    a.ask(accept(classic(2), 0, 'x y'));
    const before = a.records.length;
    expect(refusal(a.answer(accept(classic(2), 1, 'z'))).reason).toBe('conflict');
    expect(refusal(a.answer(accept(classic(2), 0, 'x z'))).reason).toBe('conflict');
    expect(a.records).toHaveLength(before);
    expect(reported(a.promise(prepare(classic(2))))).toEqual(['0@2.p1: x y']);
  });

  test('a batch is voted for as a whole or not at all', () => {
    const a = new AcceptorRig();
    a.ask(accept(classic(5), 1, 'b'));
    expect(refusal(a.answer(accept(classic(4), 0, 'x y z'))).reason).toBe('ballot');
    expect(reported(a.promise(prepare(classic(6))))).toEqual(['1@5.p1: b']);
  });

  test('a vote at a higher ballot takes the place of the older one', () => {
    const a = new AcceptorRig();
    a.ask(accept(classic(1), 0, 'a b c'));
    a.ask(accept(classic(2), 1, 'x'));
    expect(reported(a.promise(prepare(classic(3))))).toEqual(['0@1.p1: a', '1@2.p1: x', '2@1.p1: c']);
    expect(reported(a.restarted().promise(prepare(classic(4))))).toEqual(['0@1.p1: a', '1@2.p1: x', '2@1.p1: c']);
  });

  test('a duplicate is answered like the first, and is not written again', () => {
    const a = new AcceptorRig();
    const first = a.answer(accept(classic(1), 0, 'x y'));
    expect(a.answer(accept(classic(1), 0, 'x y'))).toEqual(first);
    expect(a.persisted).toEqual([]);
    expect(a.effects.some((e) => e.kind === 'publish')).toBe(false);
  });

  test('a round above 2^52 is refused and changes nothing', () => {
    const a = new AcceptorRig();
    const ballot = classic(LIMITS.roundMax + 1);
    for (const request of [prepare(ballot), prepare(ballot, { ask: true }), accept(ballot, 0, 'x')])
      expect(refusal(a.answer(request)).reason).toBe('round');
    expect(a.records).toEqual([]);
    expect(a.answer(prepare(classic(LIMITS.roundMax))).kind).toBe('promised');
  });
});

describe('an Accept far above the watermark', () => {
  const ahead = LIMITS.slotsAheadMax;

  test('is refused and changes nothing, because every slot below a vote must be filled', () => {
    const a = new AcceptorRig();
    expect(refusal(a.answer(accept(classic(1), ahead, 'x'))).reason).toBe('ahead');
    expect(a.persisted).toEqual([]);
  });

  test('is taken where it, or what was told before, says how far the chosen prefix reaches', () => {
    const a = new AcceptorRig();
    expect(a.answer(accept(classic(1), ahead - 1, 'x')).kind).toBe('accepted');
    expect(a.answer(accept(classic(1), ahead, 'x', 1)).kind).toBe('accepted');
    // A late copy of an Accept with an older watermark is judged by what is known now.
    expect(a.answer(accept(classic(1), ahead, 'x')).kind).toBe('accepted');
  });
});

describe('mistakes of teaching code', () => {
  test('promising by set membership instead of order promises an old ballot after a newer one', () => {
    const seen = new Set<string>();
    const byMembership = (ballot: Ballot): boolean => {
      const isNew = !seen.has(JSON.stringify(ballot));
      seen.add(JSON.stringify(ballot));
      return isNew;
    };
    const a = new AcceptorRig();
    const answers = [classic(3, 2), classic(2)].map((ballot) => [
      byMembership(ballot),
      a.answer(prepare(ballot)).kind === 'promised',
    ]);
    expect(answers).toEqual([
      [true, true],
      [true, false],
    ]);
  });

  test('a reject carries the higher ballot, and how the log stands', () => {
    const a = new AcceptorRig();
    a.promise(prepare(classic(7, 2)));
    a.ask(accept(classic(7, 2), 0, 'x y', 1));
    for (const message of [prepare(classic(3)), accept(classic(3), 2, 'z')]) {
      const no = refusal(a.answer(message));
      expect(compareBallots(no.promised, message.ballot)).toBeGreaterThan(0);
      expect(no).toEqual(
        expect.objectContaining({
          promised: classic(7, 2),
          state: 'led',
          leader: 2,
          highest: 1,
          watermark: 1,
          floor: 0,
        }),
      );
    }
  });
});

describe('a leader’s grace', () => {
  const led = (): AcceptorRig => {
    const a = new AcceptorRig();
    a.promise(prepare(classic(1)));
    return a;
  };

  test('refuses a Prepare from another while the leader was heard within 250 ms, and names the leader', () => {
    const a = led();
    a.now += 249;
    const no = refusal(a.answer(prepare(classic(2, 2))));
    expect([no.reason, no.leader, no.state]).toEqual(['led', 1, 'led']);
    a.now += 1;
    expect(a.answer(prepare(classic(2, 2))).kind).toBe('promised');
  });

  test('is renewed by anything that the leader says', () => {
    const a = led();
    a.now += 200;
    a.ask({ kind: 'alive' }, owner(1));
    a.now += 200;
    expect(refusal(a.answer(prepare(classic(2, 2)))).reason).toBe('led');
  });

  test('does not hold against the leader itself', () => {
    expect(led().answer(prepare(classic(2))).kind).toBe('promised');
  });

  test('ends at once when the leader’s stream breaks', () => {
    const a = led();
    a.step({ kind: 'proposer-gone', owner: owner(1) });
    expect(a.answer(prepare(classic(2, 2))).kind).toBe('promised');
  });

  test('ends with a vote at a higher ballot, whose owner a quorum promised: the old leader may speak of other logs for ever', () => {
    const a = led();
    expect(a.answer(accept(classic(2, 2), 0, 'x')).kind).toBe('accepted');
    a.ask({ kind: 'alive' }, owner(1));
    // The new leader asks for slots to finish, at its own ballot, which this acceptor never promised.
    expect(a.answer(prepare(classic(2, 2), { from: 0, to: 1 })).kind).toBe('promised');
    expect(refusal(a.answer(accept(classic(1), 1, 'y'))).reason).toBe('ballot');
  });

  test('belongs to one incarnation: another start of the same proposer does not renew it', () => {
    const a = led();
    a.now += 300;
    a.ask({ kind: 'alive' }, owner(1, 'b'));
    a.now += 100;
    expect(a.answer(prepare(classic(2, 2))).kind).toBe('promised');
  });

  test('ends when the leader resigns, durably; another’s Resign is nothing', () => {
    const a = led();
    a.ask({ kind: 'resign', log: LOG, ballot: classic(1, 2) });
    expect(refusal(a.answer(prepare(classic(2, 2)))).reason).toBe('led');
    a.ask({ kind: 'resign', log: LOG, ballot: classic(1) });
    expect(a.persisted).toEqual([{ kind: 'resign', log: LOG, ballot: classic(1) }]);
    expect([...a.restarted().machine.state.status()][0]?.state).toBe('closed');
    expect(a.answer(prepare(classic(2, 2))).kind).toBe('promised');
  });

  test('is only for logs that are led: a decree’s Prepare leaves the log closed, and anyone may prepare there', () => {
    const a = new AcceptorRig();
    a.promise(prepare(classic(1), { purpose: 'decree' }));
    expect([...a.machine.state.status()][0]?.state).toBe('closed');
    expect(a.answer(prepare(classic(2, 2))).kind).toBe('promised');
  });

  test('is passed by an override once per 10 s and log', () => {
    const a = led();
    expect(a.answer(prepare(classic(2, 2), { override: true })).kind).toBe('promised');
    expect(refusal(a.answer(prepare(classic(3, 1), { override: true }))).reason).toBe('led');
    const alive = (): void => void a.ask({ kind: 'alive' }, owner(2));
    a.now += 9_999;
    alive();
    expect(refusal(a.answer(prepare(classic(3, 1), { override: true }))).reason).toBe('led');
    a.now += 1;
    alive();
    expect(a.answer(prepare(classic(3, 1), { override: true })).kind).toBe('promised');
  });

  test('an override that was not needed is not used up', () => {
    const a = led();
    a.now += 500;
    expect(a.answer(prepare(classic(2, 2), { override: true })).kind).toBe('promised');
    expect(a.answer(prepare(classic(3, 1), { override: true })).kind).toBe('promised');
  });
});

describe('asking first', () => {
  test('says whether a promise would be made, and nothing changes', () => {
    const a = new AcceptorRig();
    expect(a.answer(prepare(classic(5), { ask: true })).kind).toBe('would-promise');
    expect(a.persisted).toEqual([]);
    expect([...a.machine.state.status()]).toEqual([]);
    expect(a.answer(accept(classic(1), 0, 'x')).kind).toBe('accepted');
  });

  test('is refused for the reasons a Prepare is, and uses no override up', () => {
    const a = new AcceptorRig();
    a.promise(prepare(classic(3)));
    expect(refusal(a.answer(prepare(classic(2, 2), { ask: true }))).reason).toBe('ballot');
    expect(refusal(a.answer(prepare(classic(4, 2), { ask: true }))).reason).toBe('led');
    expect(a.answer(prepare(classic(4, 2), { ask: true, override: true })).kind).toBe('would-promise');
    expect(a.answer(prepare(classic(4, 2), { override: true })).kind).toBe('promised');
  });
});

describe('R10: what a promise reports', () => {
  /** Slots 0 to 9, one record each, then a watermark. */
  function tenSlots(watermark: number, options = {}): AcceptorRig {
    const a = new AcceptorRig(options);
    a.promise(prepare(classic(1)));
    for (let slot = 0; slot < 10; slot++) a.ask(accept(classic(1), slot, `v${slot}`));
    a.ask({ kind: 'tell', log: LOG, watermark });
    a.step({ kind: 'proposer-gone', owner: owner(1) });
    return a;
  }

  test('names the slot it reports from: what was asked, or the watermark where that was asked for', () => {
    const a = tenSlots(6);
    const fromWatermark = a.promise(prepare(classic(2), { fromWatermark: true }));
    expect([fromWatermark.from, fromWatermark.watermark, fromWatermark.votes.length]).toEqual([6, 6, 4]);
    const asked = a.promise(prepare(classic(2), { from: 2, to: 4 }));
    expect([asked.from, asked.until, reported(asked)]).toEqual([2, 4, ['2@1.p1: v2', '3@1.p1: v3']]);
  });

  test('reads votes below the watermark back from the journal, and never calls such a slot free', () => {
    const a = tenSlots(8);
    expect([...a.machine.state.status()][0]?.inMemory).toBe(2);
    const page = a.promise(prepare(classic(2)));
    expect(a.loads).toBe(1);
    expect(page.votes).toHaveLength(10);
  });

  test('also reports the highest vote above the slots that were asked for', () => {
    expect(tenSlots(0).promise(prepare(classic(2), { from: 3, to: 4, purpose: 'decree' })).highest).toBe(9);
  });

  test('comes in pages, each of which says where to go on', () => {
    const a = tenSlots(0, { pageBytes: batch('v0').bytes.length * 3 });
    const seen: string[] = [];
    let from: number | undefined = 0;
    let pages = 0;
    while (from !== undefined) {
      const page: Promised = a.promise(prepare(classic(2), { from }));
      expect(page.from).toBe(from);
      seen.push(...reported(page));
      from = page.until;
      pages++;
    }
    expect(pages).toBe(4);
    expect(seen).toEqual(Array.from({ length: 10 }, (_, slot) => `${slot}@1.p1: v${slot}`));
  });

  test('a vote that is larger than a page is a page of its own', () => {
    const a = tenSlots(0, { pageBytes: 1 });
    const page = a.promise(prepare(classic(2)));
    expect([page.votes.length, page.until]).toEqual([1, 1]);
  });

  test('is the newer vote where the journal is read while a slot below the watermark is voted again', () => {
    const a = tenSlots(10);
    // The report waits for its load; before that is there, slot 4 gets a vote at a higher ballot.
    const asked = a.machine.step(
      { kind: 'proposer', from: 's', owner: owner(2), message: prepare(classic(2, 2)) },
      { now: a.now, random: 0 },
    );
    const load = asked.find((e) => e.kind === 'load');
    expect(load).toBeDefined();
    const again = a.machine.step(
      { kind: 'proposer', from: 's', owner: owner(2), message: accept(classic(2, 2), 4, 'new') },
      { now: a.now, random: 0 },
    );
    // It is above all votes, so it is given without a look at the old ones.
    expect(again.map((e) => e.kind)).toEqual(['persist', 'publish', 'note', 'reply']);
    if (load?.kind !== 'load') throw new Error('the report must read the journal');
    const stale = a.machine.step(
      { kind: 'loaded', id: load.id, votes: [{ first: 4, ballot: classic(1), batch: batch('v4') }] },
      { now: a.now, random: 0 },
    );
    expect(stale.map((e) => e.kind)).toEqual(['load']);
  });
});

describe('R10: floors', () => {
  function trimmed(): AcceptorRig {
    const a = new AcceptorRig();
    a.promise(prepare(classic(1)));
    for (let slot = 0; slot < 10; slot++) a.ask(accept(classic(1), slot, `v${slot}`));
    a.hold(6);
    a.step({ kind: 'proposer-gone', owner: owner(1) });
    return a;
  }

  test('rise to what trim.holders learner disks hold and agree on, and never above the highest vote', () => {
    const a = new AcceptorRig();
    a.ask(accept(classic(1), 0, 'a b c d'));
    a.hold(3, ['disk-1']);
    expect(a.persisted).toEqual([]);
    a.hold(2, ['disk-2']);
    expect(a.persisted).toEqual([{ kind: 'floor', log: LOG, floor: 2 }]);
    a.hold(900, ['disk-1', 'disk-2']);
    expect(a.persisted).toEqual([{ kind: 'floor', log: LOG, floor: 4 }]);
  });

  test('are written before the journal is trimmed', () => {
    const a = new AcceptorRig();
    a.ask(accept(classic(1), 0, 'a b c d'));
    a.hold(4);
    const order = a.effects.map((e) => e.kind).filter((k) => k === 'persist' || k === 'trim');
    expect(order).toEqual(['persist', 'trim']);
  });

  test('a Prepare or an Accept below the floor is refused with the floor', () => {
    const a = trimmed();
    for (const message of [prepare(classic(2), { from: 2, to: 5 }), accept(classic(2), 2, 'x')]) {
      const no = refusal(a.answer(message));
      expect([no.reason, no.floor, no.watermark]).toEqual(['floor', 6, 6]);
      expect(a.persisted).toEqual([]);
    }
  });

  test('a batch that straddles the floor is refused with it, and its upper part is taken', () => {
    const a = trimmed();
    expect(refusal(a.answer(accept(classic(1), 4, 'v4 v5 v6 v7'))).floor).toBe(6);
    expect(a.answer(accept(classic(1), 6, 'v6 v7')).kind).toBe('accepted');
  });

  test('a question that straddles the floor is reported from the floor on: what is below is unknown, not free', () => {
    const page = trimmed().promise(prepare(classic(2), { from: 2, to: 8, purpose: 'finish' }));
    expect([page.from, page.floor, page.watermark, reported(page)]).toEqual([6, 6, 6, ['6@1.p1: v6', '7@1.p1: v7']]);
  });

  test('survive a restart, and a trimmed log is not forgotten', () => {
    const a = trimmed();
    const again = a.restarted();
    expect(refusal(again.answer(accept(classic(2), 0, 'x'))).floor).toBe(6);
    // From the head of a segment alone, when all else was deleted:
    const bare = new AcceptorRig();
    for (const record of a.machine.state.head()) bare.machine.state.restore(record, undefined);
    // Slots 6 to 9 are above the floor: their votes stay in the journal, and only they raise the highest slot further.
    expect([...bare.machine.state.status()][0]).toEqual(
      expect.objectContaining({ promised: classic(1), state: 'led', highest: 5, floor: 6, watermark: 6 }),
    );
    expect(refusal(bare.answer(prepare(classic(1, 0)))).reason).toBe('ballot');
  });

  test.each([
    ['its disk, which may be an older copy', 'disk-1'],
    ['another disk', 'disk-3'],
  ])('a learner that comes back with %s no longer counts for what it held', (_, disk) => {
    const a = trimmed();
    const { state } = a.machine;
    for (const learner of [1, 2]) state.restore({ kind: 'learner', learner, disk: `disk-${learner}` }, 0);
    const holders = () => state.holdersOfTrimmed(state.logs.get(LOG)!, [1, 2]);
    expect(holders()).toEqual([1, 2]);
    a.step({ kind: 'learner-joined', from: 'x', disk, learner: 1 });
    expect([holders(), [...state.logs.get(LOG)!.holders.keys()]]).toEqual([[2], ['disk-2']]);
    expect(state.learners).toEqual([
      { learner: 1, disk },
      { learner: 2, disk: 'disk-2' },
    ]);
  });

  test('what a proposer says of slots without a vote is hearsay: the watermark ends at the last vote', () => {
    const a = new AcceptorRig();
    a.ask(accept(classic(1), 0, 'x y'));
    a.ask({ kind: 'tell', log: LOG, watermark: 2 ** 40 });
    expect([...a.machine.state.status()][0]).toMatchObject({ highest: 1, watermark: 2 });
    a.ask({ ...accept(classic(1), 2, 'z'), watermark: 2 ** 40 });
    expect([...a.machine.state.status()][0]).toMatchObject({ highest: 2, watermark: 3 });
    expect([...a.restarted().machine.state.status()][0]).toMatchObject({ watermark: 3 });
  });
});

describe('a log that was ended', () => {
  const told = (disk: string): AcceptorEvent => ({
    kind: 'learner',
    from: `stream of ${disk}`,
    disk,
    message: { kind: 'ended', log: LOG },
  });
  const toLearners = (a: AcceptorRig): string[] =>
    a.effects.flatMap((e) => (e.kind === 'reply-learner' ? [`${e.to}: ${e.message.kind}`] : []));

  /** Slots 0 and 1 have votes, and two learner disks say that the log was ended. */
  function ended(): AcceptorRig {
    const a = new AcceptorRig();
    a.ask(prepare(classic(1)));
    a.ask(accept(classic(1), 0, 'x y'));
    a.step(told('disk-1'));
    a.step(told('disk-2'));
    return a;
  }

  test('is dropped once as many learner disks say so as hold what is trimmed, and both hear of it', () => {
    const a = new AcceptorRig();
    a.ask(accept(classic(1), 0, 'x'));
    for (let i = 0; i < 3; i++) a.step(told('disk-1'));
    expect([toLearners(a), a.machine.state.logCount]).toEqual([[], 1]);
    a.step(told('disk-2'));
    expect(toLearners(a)).toEqual(['stream of disk-1: ended', 'stream of disk-2: ended']);
    expect([...a.machine.state.head()].map(({ kind }) => kind)).toEqual(['tombstones']);
    // Whoever asks again gets the answer again, and nothing is written.
    a.step(told('disk-1'));
    expect([toLearners(a), a.persisted]).toEqual([['stream of disk-1: ended'], []]);
  });

  test.each([
    ['a learner that is not listed', { learners: [2, 3], count: 2, zones: [] }],
    ['learners of one zone', { learners: [1, 2, 3], count: 2, zones: [{ zone: 'a', outside: [3] }] }],
  ])('is not dropped on the word of %s', (_, rule) => {
    const a = new AcceptorRig();
    a.machine.state.holderRule = () => rule;
    a.ask(accept(classic(1), 0, 'x'));
    const logsAfter = (learner: number): number => {
      a.step({ kind: 'learner-joined', from: 'x', disk: `disk-${learner}`, learner });
      a.step(told(`disk-${learner}`));
      return a.machine.state.logCount;
    };
    expect([1, 2, 3].map(logsAfter)).toEqual([1, 1, 0]);
  });

  test('gets no promise and no vote again, at any ballot, also after restarts and from the head of a segment', () => {
    const a = ended();
    const bare = new AcceptorRig();
    for (const record of a.machine.state.head()) bare.machine.state.restore(record, undefined);
    for (const rig of [a, a.restarted(), bare]) {
      for (const message of [
        prepare(classic(9)),
        prepare(classic(9), { ask: true }),
        accept(classic(9), 0, 'z'),
        accept(BALLOT_ZERO, 7, 'z'),
      ])
        expect(refusal(rig.answer(message)).reason).toBe('ended');
      expect(rig.persisted).toEqual([]);
      expect([...rig.machine.state.status()]).toEqual([]);
    }
    // Control: before its end the log is there after a restart.
    expect(a.restarted(2).machine.state.logCount).toBe(1);
  });

  test('is dropped although another learner has called very many logs ended that nobody else does', () => {
    const a = new AcceptorRig();
    for (let i = 0; i < 10_000; i++)
      a.step({ kind: 'learner', from: 's', disk: 'disk-3', message: { kind: 'ended', log: `log-${i}` } });
    for (const disk of ['disk-1', 'disk-2']) a.step(told(disk));
    expect(refusal(a.answer(prepare(classic(1)))).reason).toBe('ended');
  });

  test('is not dropped on what a learner said before it connected again', () => {
    const a = new AcceptorRig();
    a.step(told('disk-1'));
    a.step({ kind: 'learner-joined', from: 'x', disk: 'disk-1' });
    a.step(told('disk-2'));
    expect(a.answer(prepare(classic(1))).kind).toBe('promised');
    a.step(told('disk-1'));
    expect(refusal(a.answer(prepare(classic(1)))).reason).toBe('ended');
  });

  test('needs less than 100 bytes of a new segment, however long its name is', () => {
    const a = new AcceptorRig();
    const log = 'n'.repeat(256);
    for (const disk of ['disk-1', 'disk-2'])
      a.step({ kind: 'learner', from: 's', disk, message: { kind: 'ended', log } });
    const [record, ...others] = a.machine.state.head();
    expect(others).toEqual([]);
    expect(encodeRecord(record!).length).toBeLessThan(40);
  });

  test('counts neither against the limit of logs nor against the space of a full journal', () => {
    const a = new AcceptorRig({ logsMax: 1 });
    a.ask(accept(classic(1), 0, 'x'));
    const other = { ...accept(classic(1), 0, 'x'), log: 'other' };
    expect(refusal(a.answer(other)).reason).toBe('logs');
    a.setRoom(false, 2_000);
    for (const disk of ['disk-1', 'disk-2']) a.step(told(disk));
    a.setRoom(true, Infinity);
    expect(a.answer(other).kind).toBe('accepted');
  });

  test('is no longer led: a leader at rest hears of the end, too', () => {
    const a = ended();
    const told = a.effects.flatMap((e) => (e.kind === 'reply' ? [e.message] : []));
    expect(told).toMatchObject([{ kind: 'rejected', reason: 'ended', ballot: classic(1) }]);
  });

  test('is no longer led, where the leader has another stream than when it got its promise, or the acceptor was restarted', () => {
    const before = new AcceptorRig();
    before.ask(prepare(classic(1)));
    const renewed = before.restarted();
    for (const rig of [before, renewed]) {
      rig.step({ kind: 'proposer', from: 'another stream', owner: classic(1), message: { kind: 'alive' } });
      for (const disk of ['disk-1', 'disk-2']) rig.step(told(disk));
      expect(rig.effects).toContainEqual(expect.objectContaining({ kind: 'reply', to: 'another stream' }));
    }
  });

  test('answers a learner whose question waits for its old votes', () => {
    const a = new AcceptorRig();
    a.ask(accept(classic(1), 0, 'x y', 2));
    const moment = { now: a.now, random: 0 };
    const message = { kind: 'fetch', log: LOG, from: 0, to: 2, values: true } as const;
    const [load] = a.machine.step({ kind: 'learner', from: 's', disk: 'disk-1', message }, moment);
    if (load?.kind !== 'load') throw new Error('no load');
    for (const disk of ['disk-1', 'disk-2']) a.step(told(disk));
    const answers = a.machine.step({ kind: 'loaded', id: load.id, votes: [] }, moment);
    expect(answers).toMatchObject([{ kind: 'reply-learner', to: 's', message: { kind: 'fetched', highest: -1 } }]);
  });

  test('stays ended where the head of a segment is newer than records after it', () => {
    const a = ended();
    const bare = new AcceptorRig();
    for (const record of a.machine.state.head()) bare.machine.state.restore(record, undefined);
    a.records.slice(0, -1).forEach((record, position) => {
      bare.machine.state.restore(record, position);
    });
    expect([...bare.machine.state.status()]).toEqual([]);
  });

  test('lets the journal go that held its votes', () => {
    const a = ended();
    a.now += 5_000;
    a.step({ kind: 'tick' });
    expect(a.effects).toContainEqual({ kind: 'trim', below: a.records.length });
  });
});

describe('full journals and many logs', () => {
  test('a full journal takes no new slots, but Prepares, and Accepts up to the highest voted slot', () => {
    const a = new AcceptorRig();
    a.ask(accept(classic(1), 0, 'x y'));
    a.setRoom(false, Infinity);
    expect(refusal(a.answer(accept(classic(1), 2, 'z'))).reason).toBe('space');
    expect(a.answer(prepare(classic(2))).kind).toBe('promised');
    expect(a.answer(accept(classic(2), 0, 'x y')).kind).toBe('accepted');
    a.setRoom(true, Infinity);
    expect(a.answer(accept(classic(2), 2, 'z')).kind).toBe('accepted');
  });

  test('a full journal gets no promise for a new log, which would take a place and get no vote', () => {
    const a = new AcceptorRig();
    a.setRoom(false, Infinity);
    expect(refusal(a.answer(prepare(classic(1)))).reason).toBe('space');
    expect(a.machine.state.logCount).toBe(0);
    expect(a.answer(prepare(classic(1), { log: 'synod.machine.retention' })).kind).toBe('promised');
    a.setRoom(true, Infinity);
    expect(a.answer(prepare(classic(1))).kind).toBe('promised');
  });

  test('a full journal takes commands that free space, and no others', () => {
    const a = new AcceptorRig({ relief: 'retention' });
    a.setRoom(false, Infinity);
    expect(a.answer({ ...accept(classic(1), 0, 'trim'), log: 'retention' }).kind).toBe('accepted');
    expect(refusal(a.answer(accept(classic(1), 0, 'x'))).reason).toBe('space');
  });

  test('a journal whose reserve is used up gets no promise and no vote, and still answers what needs neither', () => {
    const a = new AcceptorRig();
    a.ask(accept(classic(1), 0, 'x y'));
    a.setRoom(false, 9_000);
    const before = a.records.length;
    expect(refusal(a.answer(prepare(classic(2)))).reason).toBe('space');
    expect(refusal(a.answer(prepare(classic(2), { ask: true }))).reason).toBe('space');
    expect(refusal(a.answer(accept(classic(2), 0, 'x y'))).reason).toBe('space');
    expect(a.answer(accept(classic(1), 0, 'x y')).kind).toBe('accepted');
    expect(a.records).toHaveLength(before);
    a.setRoom(false, 10_000);
    expect(a.answer(prepare(classic(2))).kind).toBe('promised');
  });

  test('the floors that free a full journal still find a place in it', () => {
    const a = new AcceptorRig();
    for (let slot = 0; slot < 10; slot++) a.ask(accept(classic(1), slot, `v${slot}`));
    a.setRoom(false, 2_000);
    expect(refusal(a.answer(prepare(classic(9)))).reason).toBe('space');
    a.hold(9);
    expect(a.persisted.filter(({ kind }) => kind === 'floor')).toHaveLength(1);
    a.setRoom(false, 0);
    a.hold(10);
    expect(a.persisted.filter(({ kind }) => kind === 'floor')).toHaveLength(0);
    // It is not forgotten: the next look writes it.
    a.setRoom(false, 2_000);
    a.hold(10);
    expect(a.persisted.filter(({ kind }) => kind === 'floor')).toHaveLength(1);
  });

  test('one log more than the limit is refused, and changes nothing', () => {
    const a = new AcceptorRig({ logsMax: 1 });
    a.promise(prepare(classic(1)));
    expect(refusal(a.answer({ ...accept(classic(1), 0, 'x'), log: 'second' })).reason).toBe('logs');
    expect(refusal(a.answer({ ...prepare(classic(1)), log: 'second' })).reason).toBe('logs');
    expect(a.machine.state.logCount).toBe(1);
    expect(a.answer(accept(classic(1), 0, 'x')).kind).toBe('accepted');
  });

  test('Synod’s own logs have a place also at the limit of logs', () => {
    const a = new AcceptorRig({ logsMax: 1 });
    a.answer(accept(classic(1), 0, 'x'));
    expect(a.answer({ ...prepare(classic(1)), log: 'synod.machine.retention' }).kind).not.toBe('rejected');
    expect(a.answer({ ...accept(classic(1), 0, 'x'), log: 'synod.machine.stores' }).kind).toBe('accepted');
    expect(refusal(a.answer({ ...prepare(classic(1)), log: 'other' })).reason).toBe('logs');
  });

  test('logs of reserved names have a limit of their own, which keeps out neither clients nor the log that makes room', () => {
    const junk = Array.from(
      { length: LIMITS.ownLogsMax - 1 },
      (_, i) => ({ kind: 'promise', log: `synod.${i}`, ballot: classic(1), lead: false }) as const,
    );
    const a = new AcceptorRig({ relief: 'synod.machine.retention' }, junk);
    const answer = (log: string) => a.answer({ ...prepare(classic(1)), log });
    expect(answer('synod.last').kind).toBe('promised');
    expect(refusal(answer('synod.more')).reason).toBe('logs');
    expect(refusal(a.answer({ ...accept(classic(1), 0, 'x'), log: 'synod.more' })).reason).toBe('logs');
    expect([answer('orders').kind, answer('synod.machine.retention').kind]).toEqual(['promised', 'promised']);
    for (const log of ['synod.0', 'synod.1'])
      for (const disk of ['disk-1', 'disk-2'])
        a.step({ kind: 'learner', from: disk, disk, message: { kind: 'ended', log } });
    expect(answer('synod.more').kind).toBe('promised');
  });
});

describe('learners and readers', () => {
  test('the end of a log is the greatest vote, also one that is not chosen, or the floor less one (R13)', () => {
    const a = new AcceptorRig();
    const tip = (): unknown => {
      const [reply] = a.step({ kind: 'question', from: 'l', message: { kind: 'tip?', log: LOG, id: 3 } });
      return reply?.kind === 'reply-tip' ? reply.message.tip : undefined;
    };
    expect(tip()).toBe(-1);
    a.ask(accept(classic(1), 4, 'x'));
    expect(tip()).toBe(4);
    const trimmedOnly = new AcceptorRig();
    trimmedOnly.machine.state.restore({ kind: 'floor', log: LOG, floor: 8 }, undefined);
    const [reply] = trimmedOnly.step({ kind: 'question', from: 'l', message: { kind: 'tip?', log: LOG, id: 1 } });
    expect(reply?.kind === 'reply-tip' ? reply.message.tip : undefined).toBe(7);
  });

  test('a catch-up read ends with how far it got, the watermark and the floor', () => {
    const a = new AcceptorRig({ pageBytes: batch('v0').bytes.length * 2 });
    for (let slot = 0; slot < 5; slot++) a.ask(accept(classic(1), slot, `v${slot}`));
    const fetch = (from: number, values: boolean): string[] =>
      a
        .step({ kind: 'learner', from: 'l', disk: 'd', message: { kind: 'fetch', log: LOG, from, to: 9, values } })
        .flatMap((e) => (e.kind === 'reply-learner' ? [e.message] : []))
        .map((m) =>
          m.kind === 'votes'
            ? `${m.first} ${words(m.batch) ?? '-'}`
            : m.kind === 'fetched'
              ? `until ${m.until} of ${m.highest}`
              : m.kind,
        );
    expect(fetch(0, true)).toEqual(['0 v0', '1 v1', 'until 2 of 4']);
    expect(fetch(2, false)).toEqual(['2 -', '3 -', '4 -', 'until 9 of 4']);
  });

  test('the answer to a fetch of many small votes fits into one message, with values or without', () => {
    const a = new AcceptorRig();
    const [log, to] = ['x'.repeat(LIMITS.logNameBytesMax), 8_000];
    const small = { ...accept(classic(1), 0, 'v'.repeat(40)), log };
    for (let first = 0; first < to; first++) a.ask({ ...small, first });
    for (const values of [true, false]) {
      const answer = a
        .step({ kind: 'learner', from: 'l', disk: 'd', message: { kind: 'fetch', log, from: 0, to, values } })
        .flatMap((e) => (e.kind === 'reply-learner' ? [e.message] : []));
      // The other half is for values.
      expect(encodeToLearner(answer, 0).length).toBeLessThan(LIMITS.messageBytesMax / 2);
      expect(answer.at(-1)).toMatchObject({ kind: 'fetched', until: answer.length - 1, highest: to - 1 });
    }
  });
});
