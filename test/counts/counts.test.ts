/**
 * Goal: no change makes puts, gets, lists or renewals dearer unnoticed. Method: the roles, with their gRPC, in one process in virtual time; what they
 * send, sync and compute is counted, never timed, and compared with budget.txt.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { beforeAll, describe, expect, test } from '@jest/globals';
import { runToEnd } from '../support/cluster.ts';
import { budgetOf, differences } from './budget.ts';
import type { Scenes } from './budget.ts';
import type { Sent } from './network.ts';

const BUDGET = new URL('budget.txt', import.meta.url);
const RENEW = 'If this is meant, renew the budget and review its difference: UPDATE=1 npm test -- test/counts';
const [LONE_PUTS, PUTS, LONE_GETS, GETS] = ['50 lone puts', '1,000 puts at once', '50 lone gets', '1,000 gets at once'];

async function count(acceptors: number, learners: number, ...more: string[]): Promise<Scenes> {
  const program = ['--no-opt', '--no-maglev', '--min-semi-space-size=32', 'test/counts/main.ts'];
  const { code, out, err } = await runToEnd([...program, String(acceptors), String(learners), ...more]);
  if (code !== 0) throw new Error(`counting failed: ${err}`);
  return JSON.parse(out) as Scenes;
}

let usual: Scenes, planted: Scenes, oneLearner: Scenes, fourLearners: Scenes, fiveAcceptors: Scenes;

beforeAll(async () => {
  [usual, planted, oneLearner, fourLearners, fiveAcceptors] = await Promise.all([
    count(3, 2),
    count(3, 2, 'planted'),
    count(3, 1),
    count(3, 4),
    count(5, 2),
  ]);
  if (process.env['UPDATE'] === '1') writeFileSync(BUDGET, budgetOf(usual));
});

describe('the budget', () => {
  /** Beside this run, so that a budget that is out of date fails one test only. */
  const grown = (scenes: Scenes, scene: string): string[] =>
    differences(budgetOf(usual), scenes).flatMap((each) => (each.scene === scene && each.hasGrown ? each.count : []));

  test('holds for three acceptors, two proposers and two learners', () => {
    const found = differences(readFileSync(BUDGET, 'utf8'), usual);
    if (found.length > 0) throw new Error([...found.map(({ text }) => text), RENEW].join('\n'));
  });

  test('control: is exceeded by planted loops, in the work of their roles and in nothing else', () => {
    expect(grown(planted, LONE_PUTS)).toEqual(['work: acceptor', 'work: proposer', 'work: learner']);
    for (const scene of [PUTS, LONE_GETS, GETS]) expect(grown(planted, scene)).toContain('work: learner');
    const texts = differences(budgetOf(usual), planted).map(({ text }) => text);
    expect(texts.join('\n')).toContain('shared/kv/checks.ts checkRange');
  });

  test('control: is exceeded by the messages and syncs of five acceptors', () => {
    for (const scene of [LONE_PUTS, PUTS])
      expect(grown(fiveAcceptors, scene)).toEqual(
        expect.arrayContaining(['messages', 'bytes', 'syncs', 'journal bytes']),
      );
    expect(grown(fiveAcceptors, LONE_GETS)).toEqual(expect.arrayContaining(['messages', 'bytes']));
  });
});

describe('what the leader sends beyond its heartbeats', () => {
  function byLeader(scenes: Scenes, scene: string): Sent {
    const [leader, sent] = Object.entries(scenes[scene]!.proposers).sort(([, a], [, b]) => b.bytes - a.bytes)[0]!;
    const idle = scenes['idle']!.proposers[leader]!;
    return { messages: sent.messages - idle.messages, bytes: sent.bytes - idle.bytes };
  }

  test.each([LONE_PUTS, PUTS])(
    'is the same with one learner as with four, but not with five acceptors: %s',
    (scene) => {
      const { messages, bytes } = byLeader(oneLearner, scene);
      expect(byLeader(fourLearners, scene).messages).toBe(messages);
      // Heartbeats hold numbers, whose lengths differ.
      expect(byLeader(fourLearners, scene).bytes / bytes).toBeCloseTo(1, 2);
      expect(byLeader(fiveAcceptors, scene).messages).toBeGreaterThan(messages);
    },
  );

  test.each([LONE_GETS, GETS])('is nothing for %s', (scene) => {
    expect(byLeader(fourLearners, scene).messages).toBe(0);
  });
});
