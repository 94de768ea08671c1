// Goal: a change to the text of a planted fault fails at once, not in the night; the move of its file does not.
import { describe, expect, test } from '@jest/globals';
import { modelSources } from '../model/copy.ts';
import { PLANTED_IN_MODEL } from '../model/planted.ts';
import { PLANTED_FAULTS } from '../sim/planted.ts';
import { simulatorSources } from '../sim/planting.ts';
import { plant } from '../sim/sources.ts';

describe.each([
  ['the simulator', simulatorSources(), PLANTED_FAULTS],
  ['the model checker', modelSources(), PLANTED_IN_MODEL],
])('a planted fault of %s changes its source', (_, sources, faults) => {
  test.each(faults.map((fault) => [fault.name, fault] as const))('%s', (_, fault) => {
    const changed = [...plant(sources, fault)].filter(([file, text]) => text !== sources.get(file));
    expect(changed).not.toEqual([]);
  });
});

describe('an edit', () => {
  const sources = new Map([
    ['moved/here.ts', 'once twice'],
    ['other.ts', 'twice'],
  ]);

  test('finds its file by its text', () => {
    expect([...plant(sources, { name: 'x', find: 'once', replace: '$&' })]).toEqual([['moved/here.ts', '$& twice']]);
  });

  test.each([
    ['nowhere', 'not 0 times'],
    ['twice', 'not 2 times'],
  ])('of a text that stands %s is an error', (find, error) => {
    expect(() => plant(sources, { name: 'x', find, replace: '' })).toThrow(error);
  });
});
