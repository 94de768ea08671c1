// Goal: the simulator can fail. Method: each planted fault is an edit of a copy of the shipped source; seeds run there in a process
// of their own, and a violation is expected within the bound. `npm run sim -- --planted` looks longer, and prints the whole table.
import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import { PLANTED_FAULTS } from './planted.ts';
import { Planter, rowOf } from './planting.ts';

/**
 * Seeds for each fault here. Every change of the code draws the seeds anew, so this is many times what a fault needs on average. Those that
 * need more are looked for by `npm run sim -- --planted` alone.
 */
const SEEDS_MAX = 400;

/** Seeds that last found the faults which take longest. The search begins there, and goes on as usual once the code has changed. */
const FIRST_SEEDS: Readonly<Record<string, number>> = {
  'a torn tail is cut one record early': 212,
  'what was chosen while a copy broke off is not learned again': 295,
  'change 3: a phase-1 quorum of closed acceptors is enough to inherit': 2098,
  'change 15: empty acceptors form a cluster that learners remember': 1432,
  'want of a file for the next segment of the journal ends the acceptor': 17,
  'a phase-2 quorum of a grid that is a row, and nobody looks whether they meet': 12,
  'weighted acceptors are counted as one each, and nobody looks whether they meet': 22,
  'an ended log is forgotten with the segments that spoke of it': 16,
  'a copy that breaks off keeps its log for itself': 42,
  'a copy lacks the rows of the state machine': 18,
  'entries are dropped that the learner needs to load the log': 12,
  'the gap below a false watermark is not filled by a leader': 41,
  'the gap below a false watermark may have any size': 43,
  'plurality choice: the value with the most votes, whatever their ballots': 30,
  'a lease ends though it was renewed': 10,
  'change 2: an acceptor hands over, and goes on answering': 15,
  'change 11: a vote for the successor of another configuration': 56,
  'change 12: a successor is proposed although its members do not answer': 13,
  'change: phase 1 on the successor ignores the votes that it finds': 10,
};

let planter: Planter;

beforeAll(() => {
  planter = new Planter();
}, 600_000);

afterAll(() => {
  planter.close();
});

describe('planted faults', () => {
  const found: string[] = [];

  afterAll(() => {
    process.stderr.write(`seeds needed, planted fault, and what was seen\n${found.join('\n')}\n`);
  });

  test('the machines as they are pass the seeds that find most of the faults', async () => {
    const result = await planter.run(planter.clean, 30);
    expect(result.violation).toBeUndefined();
    expect(result.chosen).toBeGreaterThan(1_000);
  }, 600_000);

  test('an edit that does not fit the source is an error, not a fault that is never found', async () => {
    const fault = { name: 'nothing', file: 'shared/paxos/ballot.ts', find: 'this stands nowhere', replace: '' };
    await expect(planter.plant(fault, 1)).rejects.toThrow('does not stand in');
  });

  test.each(PLANTED_FAULTS.filter((fault) => fault.isSeldom !== true).map((fault) => [fault.name, fault] as const))(
    'finds: %s',
    async (_name, fault) => {
      const each = await planter.plant(fault, SEEDS_MAX, FIRST_SEEDS[fault.name]);
      found.push(rowOf(each));
      expect(each.violation).toBeDefined();
    },
    600_000,
  );
});
