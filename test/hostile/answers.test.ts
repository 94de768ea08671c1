/**
 * Goal: no answer ends the member that has asked, or fills its memory. Method: a server stands in front of one acceptor, one proposer and
 * one learner, and spoils what they answer to other members, until every kind of answer was wrong. Meanwhile leaders move, the acceptors
 * change, and members start again. A changed number is often a lie that members believe (docs/security.md), so nothing is expected of the
 * logs that were in use.
 *
 * `SYNOD_HOSTILE_FROM=7000` is the seed of the mistakes, and `SYNOD_HOSTILE_SECONDS=600` goes on for so long. Which answer gets which
 * mistake also depends on the order in which processes call.
 */
import { afterAll, afterEach, beforeAll, expect, test } from '@jest/globals';
import { ROLES } from '../../deploy/local/layout.ts';
import type { Role } from '../../deploy/local/layout.ts';
import { connect } from '../../shared/client/index.ts';
import { built, eventually, Harness, main } from '../e2e/cluster.ts';
import { freePorts } from '../support/ports.ts';
import { Prng } from '../support/prng.ts';
import { Forger, KINDS } from './answers.ts';
import { changeAcceptors, errandsIn, FAULTY, LOGS, SOUND, SPARE } from './errands.ts';
import type { Errand } from './errands.ts';
import { Front } from './front.ts';
import { FROM as SEED, harmed, isWhole, SECONDS } from './harm.ts';
import { learn } from './known.ts';

/** Between two upheavals, at least. */
const ANSWERS_PER_TURN = 100;
/** Only ends a run in which some kind never comes. */
const HANGS_SECONDS = 300;

let harness: Harness;
let stops: (() => Promise<unknown>)[] = [];
const fronts = new Map<Role, Front>();

beforeAll(async () => {
  await built();
  const ports = await freePorts(ROLES.length);
  const behind = (role: Role): string => `127.0.0.1:${ports[ROLES.indexOf(role)]}`;
  // A flag cannot be given twice, so the one that the cluster gives is replaced.
  const elsewhere = (role: Role): string =>
    `--import=data:text/javascript,process.argv[process.argv.indexOf('--listen')+1]='${behind(role)}'`;
  harness = await Harness.start({
    roleCommand: (role, id) => ({
      command: process.execPath,
      arguments: [...(id === FAULTY[role] ? [elsewhere(role)] : []), main(role)],
    }),
    onStarting: (cluster) => {
      for (const role of ROLES) fronts.set(role, new Front(cluster.addresses(role)[FAULTY[role] - 1]!, behind(role)));
    },
  });
});
afterEach(() => Promise.all(stops.splice(0).map((stop) => stop())));
afterAll(async () => {
  for (const front of fronts.values()) front.close();
  await harness.stop();
});

/** How many wrong answers of each kind were sent, from now on. */
async function spoil(): Promise<ReadonlyMap<string, number>> {
  const known = await learn(harness);
  const prng = new Prng(SEED);
  const sent = new Map<string, number>();
  for (const [role, front] of fronts) {
    const me = known.members.find((each) => each.role === role && each.id === FAULTY[role])!;
    const forger = new Forger(prng, known, me, LOGS, sent);
    front.spoiling = { prng, forger, sent };
  }
  return sent;
}

/** Runs an errand until the function that is returned is called. Its failures say nothing: members are faulty. */
function repeat(errand: Errand): () => Promise<unknown> {
  let [turn, isDone] = [0, false];
  const again = async (): Promise<boolean> => {
    await errand(turn++).catch(() => undefined);
    return isDone;
  };
  const running = eventually('the errand is stopped', again, Infinity);
  return () => {
    isDone = true;
    return running;
  };
}

/** What happens beside the errands, one after the other. */
function upheavalsIn(harness: Harness): (() => Promise<unknown>)[] {
  const { cluster } = harness;
  const change = (): Promise<unknown> => changeAcceptors(harness).catch(() => undefined);
  return [
    change,
    // An empty learner asks for copies.
    () => cluster.wipe('learner', SOUND.learner),
    // The others ask an acceptor for its status when it starts.
    () => cluster.restart('acceptor', FAULTY.acceptor),
    change,
    // What a new proposer hears first may be wrong.
    () => cluster.restart('proposer', SOUND.proposer),
  ];
}

test(`no wrong answer of any kind ends a member or fills its memory, with seed ${SEED}`, async () => {
  const { cluster } = harness;
  const sent = await spoil();
  await cluster.addAcceptor(SPARE);
  stops = errandsIn(harness).map(repeat);
  const upheavals = upheavalsIn(harness);
  const total = (): number => [...sent.values()].reduce((sum, count) => sum + count, 0);
  const missing = (): string[] => KINDS.filter((kind) => !sent.has(kind));
  const began = performance.now();
  const seconds = (): number => (performance.now() - began) / 1_000;
  const goesOn = (turn: number): boolean =>
    turn < upheavals.length || seconds() < SECONDS || (missing().length > 0 && seconds() < SECONDS + HANGS_SECONDS);
  let harm: string[] = [];
  for (let turn = 0; harm.length === 0 && goesOn(turn); turn++) {
    await upheavals[turn % upheavals.length]!();
    const goal = total() + ANSWERS_PER_TURN;
    await eventually('more wrong answers are sent', () => total() >= goal || !isWhole(harness));
    harm = harmed(harness);
  }
  expect({ harm, missing: missing() }).toEqual({ harm: [], missing: [] });
  // A method that members have begun to call needs an errand, and its place in the list.
  expect([...sent.keys()].filter((kind) => !KINDS.includes(kind))).toEqual([]);
});

test('once the faulty members are gone, the others take proposals for a new log and show them', async () => {
  for (const front of fronts.values()) front.close();
  for (const role of ROLES) await harness.end(role, FAULTY[role]);
  const [proposer, learner] = [harness.member('proposer', SOUND.proposer), harness.member('learner', SOUND.learner)];
  const client = connect({ proposers: [proposer.grpc], learners: [learner.grpc], timeoutMs: 60_000 });
  harness.onStop(() => client.close());
  const { slot } = await client.propose('afterwards', 'x');
  const { entries } = await client.read('afterwards', { from: slot, to: slot + 1 });
  expect(entries.map(({ value }) => Buffer.from(value).toString())).toEqual(['x']);
  const ended = ROLES.map((role): unknown =>
    expect.stringContaining(`${role} ${FAULTY[role]} ended: it was ended by SIGKILL`),
  );
  expect(harmed(harness)).toEqual(ended);
});
