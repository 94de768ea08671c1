// Goal: proposers and learners take nothing but chosen values from one configuration to the next (R17). Method: the machines by hand.
import { setImmediate } from 'node:timers/promises';
import { describe, expect, test } from '@jest/globals';
import { Barrier } from '../../../../services/learner/barrier.ts';
import { ReadIndex } from '../../../../services/learner/read-index.ts';
import { Waiting } from '../../../../services/learner/waiting.ts';
import { Learner } from '#shared/paxos/learner.ts';
import type { LearnerEvent } from '#shared/paxos/learner-events.ts';
import { isNewer } from '#shared/membership/configuration.ts';
import { majority } from '#shared/paxos/quorum/quorum.ts';
import { ManualClock } from '../../../support/manual-clock.ts';
import { Acceptors, converse, ProposerRig } from '../../paxos/hearts.ts';
import { accepted, classic, LOG, owner, votes, words } from '../../../support/paxos.ts';
import { firstOf, nextOf } from '../../../support/configurations.ts';
import { ungrouped } from '../../../support/placement.ts';

describe('a proposer in a new configuration', () => {
  /** It leads the log, and has sent `v`. */
  function leading(): { rig: ProposerRig; token: number } {
    const rig = new ProposerRig();
    rig.propose('first');
    converse(rig, owner(1), new Acceptors());
    rig.out.length = 0;
    return { rig, token: rig.propose('v') };
  }

  test('says so before it sends anything, leads nothing, and counts no vote for what it had sent', () => {
    const { rig, token } = leading();
    const [sent] = rig.take('accept');
    const effects = rig.step({ kind: 'configured', quorum: majority(5) });
    expect(effects.find(({ kind }) => kind !== 'note')).toEqual({ kind: 'configured' });
    for (const acceptor of [0, 1, 2]) rig.from(acceptor, accepted(sent!.ballot, sent!.first, 1));
    expect([rig.machine.ledCount, rig.answerTo(token), rig.take('accept')]).toEqual([0, undefined, []]);
  });

  test.each([
    [2, undefined],
    [3, 'chosen'],
  ])('counts with the new quorum system: %i of five acceptors answer', (count, outcome) => {
    const { rig, token } = leading();
    rig.out.length = 0;
    rig.step({ kind: 'configured', quorum: majority(5) });
    converse(rig, owner(1), new Acceptors(5), (acceptor) => acceptor < count);
    expect(rig.answerTo(token)?.kind).toBe(outcome);
  });

  test('does not say of a proposal that it had sent that it has no effect', () => {
    const { rig, token } = leading();
    rig.step({ kind: 'configured', quorum: majority(3) });
    rig.tick(6_000);
    expect(rig.answerTo(token)).toMatchObject({ outcome: 'unknown' });
  });

  test.each(['basic', 'fast'] as const)('begins a decree again: %s', (protocol) => {
    const rig = new ProposerRig();
    const token = rig.propose('v', { protocol, decree: true });
    converse(rig, owner(1), new Acceptors(), (acceptor) => acceptor === 0);
    rig.out.length = 0;
    rig.step({ kind: 'configured', quorum: majority(4) });
    converse(rig, owner(1), new Acceptors(4));
    expect(rig.answerTo(token)).toMatchObject({ kind: 'chosen', slot: 0 });
  });
});

describe('a learner in a new configuration', () => {
  test('keeps what it has learned, drops the other votes, and counts with the new quorum system', () => {
    const learner = new Learner(majority(3), 0);
    const step = (event: LearnerEvent): unknown[] =>
      learner.step(event, { now: 0, random: 0 }).flatMap((e) => (e.kind === 'chosen' ? [words(e.batch)] : []));
    const vote = (from: number, slot: number, value: string): unknown[] =>
      step({ kind: 'acceptor', from, message: votes(classic(1), slot, value) });
    expect([vote(0, 0, 'a'), vote(1, 0, 'a'), vote(0, 1, 'old')]).toEqual([[], ['a'], []]);
    step({ kind: 'configured', quorum: majority(5), source: 4 });
    expect([learner.seen(LOG), learner.behind]).toEqual([1, 0]);
    expect([1, 2, 4].map((from) => vote(from, 1, 'new'))).toEqual([[], [], ['new']]);
  });

  function reading(): { read: Promise<number>; answer: (tips: number[]) => Promise<void>; reconfigure: () => void } {
    const clock = new ManualClock();
    let id = 0;
    const tips = new ReadIndex({
      quorum: majority(3),
      clock,
      connected: () => 3,
      send: (_, asked) => (id = asked.id),
    });
    const empty = { replica: { progress: () => undefined }, followed: { requireUnstopped: () => undefined } };
    const node = {
      ...empty,
      placement: ungrouped(),
      waiting: new Waiting(clock),
      missing: { isLost: () => false },
      whyLate: () => '',
    };
    const barrier = new Barrier(node as never, tips, clock);
    return {
      read: barrier.linearizable(LOG, Infinity, 1_000),
      answer: async (slots) => {
        const asked = id;
        for (const [acceptor, tip] of slots.entries()) tips.onTip(acceptor, { kind: 'tip', log: LOG, id: asked, tip });
        await setImmediate();
      },
      reconfigure: () => {
        for (const part of [tips, barrier]) part.reconfigure(majority(3));
      },
    };
  }

  test.each([
    ['one old acceptor has answered', [0]],
    ['it waits for a slot that had one vote, which nobody inherits', [0, -1]],
  ])('asks the new acceptors for a read: %s', async (_, before) => {
    const { read, answer, reconfigure } = reading();
    await answer(before);
    reconfigure();
    await answer([]);
    for (let times = 0; times < 2; times++) await answer([-1, -1]);
    expect(await Promise.race([read, setImmediate('it still waits')])).toBe(0);
  });
});

test('proposers and learners never go back', () => {
  const first = firstOf();
  const second = nextOf(first, [1, 2, 4]);
  const third = nextOf(second, [1, 4, 5]);
  expect([isNewer(second, undefined), isNewer(third, second)]).toEqual([true, true]);
  expect([isNewer(second, third), isNewer(first, undefined), isNewer(second, second)]).toEqual([false, false, false]);
});
