/** Goal: what a role keeps of its past is bounded, and holds what people look for. */
import { expect, test } from '@jest/globals';
import { BALLOT_ZERO as ballot } from '#shared/paxos/ballot.ts';
import { RECENT_LIMITS, Recent } from '#shared/trace/recent.ts';
import type { RoleStep } from '#shared/trace/recent.ts';

const { steps: STEPS, lasting: LASTING, slowMs } = RECENT_LIMITS;

function answered(first: number): RoleStep {
  return { kind: 'answered', log: 'orders', first, count: 1, isRoleStep: true };
}

function learn(recent: Recent, first: number, log = 'orders'): void {
  recent.note({ kind: 'learned', log, first, count: 1, ballot });
}

test('all steps of a slow slot, and those of phase 1, outlast the others', () => {
  const recent = new Recent(() => 0);
  recent.note({ kind: 'promised', log: 'orders', ballot, purpose: 'lead' });
  for (const slot of [0, 1]) learn(recent, slot);
  recent.addStep(answered(0), -slowMs);
  recent.addStep(answered(1), 1 - slowMs);
  for (let slot = 2; slot < 2 + STEPS; slot++) learn(recent, slot);
  const { steps, first, lasting } = recent.read(0);
  expect([first, lasting.toSorted()]).toEqual([6, [1, 2, 4]]);
  expect(steps.slice(0, 4).map(({ number }) => number)).toEqual([1, 2, 4, 6]);
  expect(recent.read(STEPS + 3).steps.map(({ number }) => number)).toEqual([STEPS + 4, STEPS + 5]);
});

test('however many there are of each kind, their number is bounded', () => {
  const recent = new Recent(() => 0);
  for (let slot = 0; slot < 2 * LASTING; slot++) {
    recent.addStep(answered(slot), -slowMs);
    recent.note({ kind: 'pause', ms: 1 });
  }
  for (let slot = 0; slot < 2 * STEPS; slot++) learn(recent, slot);
  expect(recent.read(0).steps).toHaveLength(STEPS + 2 * LASTING);
});

test('the answers of a batch are one step, unless it has been read or time has passed', () => {
  let now = 0;
  const recent = new Recent(() => now);
  for (let slot = 0; slot < 1_000; slot++) recent.answer(answered(slot), 0);
  recent.read(0);
  recent.answer(answered(1_000), 0);
  now = 5;
  recent.answer(answered(1_001), 0);
  expect(recent.read(0).steps).toMatchObject([1_000, 1, 1].map((count) => ({ what: { count } })));
});

test('the probes of an idle cluster leave no steps', () => {
  const recent = new Recent(() => 0);
  learn(recent, 0, 'synod.probe.1');
  expect(recent.read(0).steps).toEqual([]);
});
