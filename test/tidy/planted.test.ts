// Goal: a change that moves the place of a planted fault fails at once, not an hour into the long tests.
import { describe, expect, test } from '@jest/globals';
import { PLANTED_IN_MODEL } from '../model/planted.ts';
import { PLANTED_FAULTS } from '../sim/planted.ts';
import type { PlantedFault } from '../sim/planted.ts';
import { ROOT, textOf } from './source.ts';

function fits(fault: PlantedFault): boolean {
  const edits = fault.also === undefined ? [fault] : [fault, fault.also];
  return edits.every(({ file = fault.file, find }) => textOf(ROOT, file).split(find).length === 2);
}

describe('planted faults', () => {
  test('each edit finds its text in the source exactly once', () => {
    const misfits = [...PLANTED_FAULTS, ...PLANTED_IN_MODEL].filter((fault) => !fits(fault));
    expect(misfits.map(({ name }) => name)).toEqual([]);
  });

  test.each(['this stands nowhere', 'export'])('negative control: an edit of "%s" does not fit', (find) => {
    expect(fits({ name: 'control', file: 'shared/paxos/ballot.ts', find, replace: '' })).toBe(false);
  });
});
