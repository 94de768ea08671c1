// Goal: configurations come back from messages and from the disk as they were, and what no cluster could work in is refused.
import { describe, expect, test } from '@jest/globals';
import { BALLOT_ZERO, INHERITED } from '#shared/paxos/ballot.ts';
import { HISTORY_MAX, idOf } from '#shared/membership/configuration.ts';
import type { Configuration } from '#shared/membership/configuration.ts';
import type { ClusterMembers } from '#shared/membership/member-list.ts';
import { NO_CHANGE, withNewer } from '#shared/membership/successor.ts';
import {
  decodeConfigurationState,
  encodeConfigurationState,
  readConfiguration,
  readHistory,
  writeConfiguration,
} from '#shared/wire/codec/configuration.ts';
import { readBallot, writeBallot } from '#shared/wire/codec/fields.ts';
import { decodeRecord, encodeRecord } from '#shared/wire/codec/record.ts';
import * as codec from '#shared/wire/codec/succession.ts';
import { batch, classic, LOG, promised, vote } from '../../../support/paxos.ts';
import { diskOf, firstOf, memberOf, nextOf } from '../../../support/configurations.ts';

const first = firstOf();
const second = nextOf(first, [1, 2, 4]);
const third = nextOf(second, [1, 4, 5]);
const fourth = nextOf(third, [4, 5, 6]);
const source = { disk: diskOf(1), configuration: first.id };

describe('a configuration', () => {
  test('that a release has stored keeps its id', () => {
    const stored = { ...second, origin: 'b7db81f378e4315fd043545cff32322e', id: 'b04e3c09b778e6f4' };
    expect(readConfiguration(writeConfiguration(stored))).toEqual(stored);
  });

  test.each<[string, Partial<Configuration>]>([
    ['counted from 1', { number: 0 }],
    ['not in the order of their ids', { members: [memberOf(2), memberOf(1), memberOf(3)] }],
    ['both have disk', { members: [memberOf(1), memberOf(2), memberOf(3, 1)] }],
    ['HOST:PORT is needed', { members: [memberOf(1), memberOf(2), { ...memberOf(3), address: 'a:0' }] }],
    ['quorum', { quorum: 'sizes:1,1' }],
    ['control character', { by: '\u001b[2J' }],
    ['the limit is 4096', { quorum: `sets:${'7,'.repeat(2_100)}7` }],
    ['the limit is 300', { change: 'x'.repeat(301) }],
  ])('is refused: %s', (text, change) => {
    const changed = { ...second, ...change };
    expect(() => readConfiguration(writeConfiguration({ ...changed, id: idOf(changed) }))).toThrow(text);
  });

  test('is refused if its id is not that of its contents', () => {
    expect(() => readConfiguration(writeConfiguration({ ...second, atMs: 6 }))).toThrow('and its contents have');
  });
});

test('the state that a release without a list of members has stored keeps its ids, and its vote', () => {
  // The code of commit 2e55b298 has written these bytes.
  const stored = [
    'CmcIARIIEREREREREREqGQgBEhAAAAAAAAAAAAAAAAAAAAABGgNhOjEqGQgCEhAAAAAAAAAAAAAAAAAAAAACGgNhOjIqGQgDEhAAAAAAAAAA',
    'AAAAAAAAAAADGgNhOjMyCG1ham9yaXR5CnkIAhIIU9R+rSmsrsIaCBERERERERERKhkIARIQAAAAAAAAAAAAAAAAAAAAARoDYToxKhkIAhIQ',
    'AAAAAAAAAAAAAAAAAAAAAhoDYToyKhkIBBIQAAAAAAAAAAAAAAAAAAAABBoDYTo0MghtYWpvcml0eToBeEIBeUgFEgQIAhABGhAIAxABGgiq',
    'qqqqqqqqqiACIhAIAxABGgiqqqqqqqqqqiACKnkIAxIIaf581BYyYbIaCFPUfq0prK7CKhkIARIQAAAAAAAAAAAAAAAAAAAAARoDYToxKhkI',
    'BBIQAAAAAAAAAAAAAAAAAAAABBoDYTo0KhkIBRIQAAAAAAAAAAAAAAAAAAAABRoDYTo1MghtYWpvcml0eToBeEIBeUgF',
  ].join('');
  const { history, members, register } = decodeConfigurationState(Buffer.from(stored, 'base64'));
  expect([...history, register.vote?.successor]).toMatchObject([
    { id: '1111111111111111' },
    { id: '53d47ead29acaec2' },
    { id: '69fe7cd4163261b2' },
  ]);
  expect(members).toEqual(NO_CHANGE.members);
});

describe('a history', () => {
  const read = (history: Configuration[]): Configuration[] => readHistory(history.map(writeConfiguration));

  test('may have gaps, but the newest configuration comes with the one before', () => {
    for (const history of [[], [first], [second, third], [first, third, fourth]])
      expect(read(history)).toEqual(history);
    for (const history of [[second], [first, third], [third, second], [nextOf(first, [1, 2, 5]), third]])
      expect(() => read(history)).toThrow('does not follow');
  });

  test('keeps its last configurations, and only the journal of the one before the newest', () => {
    const all = [first];
    while (all.length < 40) all.push(nextOf(all.at(-1)!, [1, 2, 3]));
    const journals = [38, 39].map((number) => ({ number, isComplete: true }));
    const register = { promised: classic(3), vote: undefined };
    const state = withNewer({ ...NO_CHANGE, history: all.slice(7, 39), journals, register }, all.slice(-2));
    expect(state).toEqual({ ...NO_CHANGE, history: all.slice(-HISTORY_MAX), journals: journals.slice(1) });
    expect(() => read(all)).toThrow('the limit is 32');
  });
});

describe('what is written is read again', () => {
  const register = { promised: classic(3), vote: { ballot: classic(2), successor: third } };
  const members: ClusterMembers = {
    number: 3,
    configuration: 2,
    members: [{ role: 'learner', id: 2, address: 'b:1', zone: 'b', isPinned: true, group: 'large' }],
    placements: [{ log: 'synod.machine.store.2', groups: ['default', 'large'] }],
    removed: [{ role: 'proposer', id: 1 }],
    leaderZone: 'b',
  };
  const onList = { ...register, vote: { ballot: classic(2), successor: { ...members, number: 4 } } };

  test('the state on a disk', () => {
    const journals = [1, 2].map((number) => ({ number, isComplete: number === 1 }));
    const later = [register, onList].map((each) => ({ history: [first, second], journals, members, register: each }));
    for (const state of [NO_CHANGE, ...later])
      expect(decodeConfigurationState(encodeConfigurationState(state))).toEqual(state);
  });

  test('the answers of acceptors', () => {
    const flags = { isMember: true, speaks: false, isComplete: false, holdsPrevious: true, lacksSpace: true };
    const standing = {
      acceptor: 4,
      disk: diskOf(4),
      number: 2,
      copied: 5,
      logs: 7,
      trouble: 'why',
      ...flags,
      memberList: 3,
      zone: 'a',
      unwanted: members.removed,
    };
    const exchanged = { standing, history: [first, second], proposed: second, members };
    expect(codec.readExchanged(codec.writeExchanged(exchanged))).toMatchObject(exchanged);
    for (const each of [register, onList, NO_CHANGE.register].map((it) => ({ ...it, disk: diskOf(1) })))
      expect(codec.readRegister(codec.writeRegister(each))).toEqual(each);
  });

  test('the mark of an inherited value, in pages and in the journal, but never as the ballot of a request', () => {
    const pages = [promised(BALLOT_ZERO, { votes: [vote(0, INHERITED, 'a'), vote(1, BALLOT_ZERO, 'b')] })];
    const [page] = codec.readHandedOver(codec.writeHandedOver({ source, pages, ended: [], logs: 1 })).pages;
    expect(page?.votes.map(({ ballot }) => ballot)).toEqual([INHERITED, BALLOT_ZERO]);
    const record = { kind: 'vote', log: LOG, ballot: INHERITED, first: 0, batch: batch('a'), watermark: 0 } as const;
    expect(decodeRecord(encodeRecord(record))).toMatchObject({ ballot: INHERITED });
    expect(() => readBallot(writeBallot(INHERITED), 'ballot')).toThrow();
  });
});

test('a list must go on from where it was asked for, or an heir could ask for ever', () => {
  const read = (names: string[], more = false, tombstones = false): unknown =>
    codec.readListed(codec.writeListed({ source, names, more, learners: [] }), { number: 2, tombstones, after: 'b' })
      .names;
  expect(read(['c', 'd'], true)).toEqual(['c', 'd']);
  expect(() => read(['b'])).toThrow('do not ascend');
  expect(() => read(['d', 'c'])).toThrow('do not ascend');
  expect(() => read([], true)).toThrow('more are said to follow');
  expect(() => read(['c'], false, true)).toThrow('no tombstone');
});
