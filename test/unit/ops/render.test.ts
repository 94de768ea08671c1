/** Goal: every reason has words in both languages. Method: one example of each; the type makes the table complete. */
import { expect, test } from '@jest/globals';
import type { Reason } from '#shared/ops/diagnosis/findings.ts';
import { render, votesText } from '#shared/ops/diagnosis/render.ts';

const member = { role: 'learner', id: 2 } as const;
const peers = [{ role: 'acceptor', id: 1 }] as const;
const why = 'these are its own words';
const logs = ['a', 'b'];
const votes = { voting: 1, acceptors: 3, needed: 2 };

const EXAMPLES: { readonly [R in Reason as R['code']]: Omit<R, 'code'> } = {
  ok: {},
  pending: { members: peers },
  'no-answer': {},
  'no-access': {},
  'quorum-unknown': {},
  'too-few-asked': { role: 'acceptor' },
  'dns-unreachable': { role: 'learner', error: why },
  'clusters-differ': {
    clusters: [
      ['x', ['a:1']],
      ['y', ['b:1']],
    ],
  },
  'quorums-differ': {},
  'no-quorum': { ...votes, isPartition: true },
  'no-room': { ...votes, needed: null },
  'no-votes': {},
  'no-leaders': {},
  'no-elections': {},
  'no-proposer': { error: why },
  'no-learner': { led: 2, writable: 1 },
  'values-missing': { logs, isCut: true, holders: [] },
  'no-proposer-ready': {},
  'logs-refused': { logs },
  'logs-stopped': { logs },
  'stores-full': { stores: ['a'] },
  'stores-unserved': { stores: ['a', 'b'] },
  'learners-blocked': {},
  'faults-injected': {},
  'duplicate-id': { addresses: ['a:1', 'b:1'] },
  unreachable: { why },
  'access-denied': { why },
  'disk-lost': { why },
  'disk-empty': { why },
  'disk-hangs': { syncMs: 4_000 },
  'disk-full': {},
  'journal-full': { bytesMax: 1024 },
  'store-list-stopped': {},
  'log-stopped': { logs, count: 7, why },
  partition: { peers, direction: 'in', isOneWay: true },
  'cannot-write': {},
  'log-refused': { logs },
  'store-full': { store: 'a', url: 'http://a:1' },
  'leader-lost': { logs },
  'not-elected': { logs },
  'log-unavailable': { logs },
  'log-incomplete': { logs },
  'log-stalled': { logs },
  'store-unserved': { why },
  'slow-disk': { syncMs: 200 },
  'slow-link': { peers, roundTripMs: 200 },
  lag: { slots: 4, log: 'a' },
  'lacks-quorum': { phase: 1 },
  'proposers-partitioned': {},
  'learners-partitioned': {},
  'few-holders': { needed: 3, running: 2 },
  'few-copies': { losses: 2, copies: 2, learners: 2 },
  'not-ready': { why },
  'not-asked': { role: 'proposer' },
  'peers-unheard': { peers },
  'journal-filling': {},
  'backup-silent': {},
  'backup-failing': { why },
  'backup-empty': {},
  'backup-incomplete': { why },
  'backup-old': { minutes: 7 },
  'protocols-differ': { protocols: [0, 1] },
  'versions-differ': { versions: ['1', '2'] },
};

const HAN = /\p{Script=Han}/u;
/** Commands are the same in both languages. */
const ENGLISH = /^(?!.*synodctl).*\b[a-z]{2,} [a-z]{2,}\b/i;

test.each(Object.entries(EXAMPLES))('%s has words in English and in Chinese', (code, fields) => {
  const finding = { reason: { code, ...fields } as Reason, member };
  const [en, zh] = [render(finding, 'en'), render(finding, 'zh')];
  expect(en.title).toMatch(ENGLISH);
  expect(JSON.stringify(en)).not.toMatch(HAN);
  expect(JSON.stringify([en, zh])).not.toMatch(/undefined|NaN|\[object/);
  for (const part of ['label', 'title', 'advice'] as const) {
    expect(HAN.test(zh[part])).toBe(en[part] !== '');
    expect(zh[part]).not.toMatch(ENGLISH);
  }
  expect(zh.quote).toBe('why' in fields || 'error' in fields ? why : '');
});

test('the lack of a quorum is told in numbers', () => {
  expect(votesText(votes, false).en).toBe('1 of 3 acceptors can vote, and it takes 2');
});

test('a name cannot move the cursor of a terminal', () => {
  const words = render(
    { reason: { code: 'log-stopped', logs: ['\u001b[2J'], count: 1, why: '\u001b[2J' }, member },
    'en',
  );
  expect(Object.values(words).join()).not.toContain('\u001b');
});
