// Goal: a preferred proposer leads while it can, and costs no writes while it cannot. Method: two proposers and three acceptors in memory.
import { expect, test } from '@jest/globals';
import { firstLeader } from '#shared/paxos/hash.ts';
import { owner } from '../../support/paxos.ts';
import { Acceptors, ProposerRig, table } from './hearts.ts';

/** Without a preference, proposer 1 would lead this log. */
const LOG = ['a', 'b', 'c', 'd', 'e', 'f'].find((log) => firstLeader(log, [1, 2]) === 1)!;

class Pair {
  readonly rigs = [new ProposerRig(owner(1), [2]), new ProposerRig(owner(2), [1])] as const;
  /** The messages of this proposer reach no acceptor. */
  cut = 0;
  /** What has come of the writes, in the order of their answers. */
  readonly answers: string[] = [];
  readonly #acceptors = new Acceptors();
  #written = 0;

  get leaders() {
    return this.rigs.map(({ machine }) => machine.leaderOf(LOG));
  }

  prefer(isPreferred: boolean): void {
    this.rigs[1].step({ kind: 'preferred', isPreferred });
    this.#pass(1_000);
  }

  /** A client writes through proposer 1 four times a second. */
  write(seconds: number): void {
    for (let count = 0; count < 4 * seconds; count++) {
      this.rigs[0].propose(`value ${this.#written++}`, { log: LOG });
      this.#pass(250);
    }
  }

  #pass(ms: number): void {
    for (let passed = 0; passed < ms; passed += 25) {
      for (const rig of this.rigs) rig.tick(25);
      this.#acceptors.now = this.rigs[0].now;
      while (this.rigs.some(({ out }) => out.length > 0)) for (const id of [1, 2]) this.#deliver(id);
    }
  }

  #deliver(id: number): void {
    const rig = this.rigs[id - 1]!;
    for (const effect of rig.out.splice(0)) {
      if (effect.kind === 'answer') this.answers.push(effect.answer.kind);
      if (effect.kind === 'to-peer') this.rigs[2 - id]!.peer(id, effect.message);
      if (effect.kind === 'load-sessions')
        rig.step({ kind: 'sessions', log: effect.log, next: effect.slot, admission: table() });
      if (effect.kind !== 'to-acceptor' || id === this.cut) continue;
      for (const to of effect.to === undefined ? [0, 1, 2] : [effect.to]) {
        const reply = this.#acceptors.give(to, owner(id), effect.message);
        if (reply !== undefined) rig.from(to, reply);
      }
    }
  }
}

test('a new log goes to the preferred proposer, and stays there when the preference ends', () => {
  const pair = new Pair();
  pair.prefer(true);
  pair.write(1);
  expect(pair.leaders).toEqual([2, 2]);
  pair.prefer(false);
  pair.write(10);
  expect(pair.leaders).toEqual([2, 2]);
});

test('a log returns to a proposer that becomes preferred, and no write fails', () => {
  const pair = new Pair();
  pair.prefer(false);
  pair.write(10);
  expect(pair.leaders).toEqual([1, 1]);
  pair.prefer(true);
  pair.write(2);
  expect(pair.leaders).toEqual([2, 2]);
  expect(pair.answers).toEqual(Array(48).fill('chosen'));
});

test.each([
  ['a new log', 0],
  ['a log with a leader', 1],
])('writes to %s go on while the preferred proposer cannot be elected', (_, seconds) => {
  const pair = new Pair();
  pair.prefer(false);
  pair.write(seconds);
  pair.cut = 2;
  pair.prefer(true);
  pair.write(30);
  expect(pair.answers).toEqual(Array(4 * (seconds + 30)).fill('chosen'));
  pair.cut = 0;
  pair.write(10);
  expect(pair.leaders).toEqual([2, 2]);
});
