/** Goal: whatever callers do, the log of a role grows slowly and loses no line to its length; and it names everybody who changed something. */
import { afterEach, beforeEach, expect, jest, test } from '@jest/globals';
import { createLogger } from '#shared/process/telemetry/logger.ts';

const MINUTE_MS = 60_000;
const FOLLOWS = 'a client follows the trace';
let written: string[];

beforeEach(() => {
  jest.useFakeTimers();
  written = [];
});
afterEach(() => {
  jest.useRealTimers();
});

const logger = (level = 'info') =>
  createLogger({ role: 'learner', id: 1, level, destination: { write: (line) => written.push(line) } });
const lines = () => written.map((line) => JSON.parse(line) as Record<string, unknown>);

test('a flood of one message writes little, hides no other message, and is counted when the minute is over', () => {
  const log = logger();
  for (let i = 0; i < 2_000; i++) log.info({ log: '\x01'.repeat(256) }, FOLLOWS);
  const shown = written.length;
  expect(written.join('').length).toBeLessThan(40_000);
  log.info({}, 'another message');
  jest.advanceTimersByTime(MINUTE_MS);
  log.info({}, FOLLOWS);
  expect(lines().slice(shown)).toMatchObject([
    { msg: 'another message' },
    { level: 'warn', of: FOLLOWS, lines: 2_000 - shown },
    { msg: FOLLOWS },
  ]);
});

test('a message that comes now and then is never left out', () => {
  const log = logger();
  for (let i = 0; i < 1_000; i++) {
    log.info({ i }, FOLLOWS);
    jest.advanceTimersByTime(1_000);
  }
  expect(lines().map(({ msg }) => msg)).toEqual(Array<string>(1_000).fill(FOLLOWS));
});

test('audit lines and fatal ones are never left out, and none is at the level debug', () => {
  const [log, debugging] = [logger(), logger('debug')];
  for (let i = 0; i < 1_000; i++) {
    log.info({ audit: true }, 'a change');
    log.fatal({}, 'the end');
    debugging.info({}, FOLLOWS);
  }
  expect(written).toHaveLength(3_000);
});

test('long texts and lists are cut, wherever they are in a line, and all else stays as it is', () => {
  const long = `cause ${'x'.repeat(2_000_000)}`;
  const short = { text: 'whole', list: [1, 2], none: null };
  logger().error({ reason: long, inner: { list: Array<string>(1_000).fill(long) }, short, at: new Date(0) }, long);
  expect(written[0]?.length).toBeLessThan(200_000);
  const cut = expect.stringMatching(/^cause x+…$/) as unknown;
  expect(lines()).toMatchObject([{ msg: cut, reason: cut, short, at: '1970-01-01T00:00:00.000Z' }]);
  expect(written[0]).toContain('and 968 more');
});

test.each([
  ['warn', 1],
  ['fatal', 1],
  ['silent', 0],
])('at the level %s, audit lines are written unless it is silent', (level, count) => {
  const log = logger(level);
  log.info({ audit: true }, 'a change');
  log.info({}, FOLLOWS);
  expect(lines()).toMatchObject(Array<object>(count).fill({ level: 'info', role: 'learner', msg: 'a change' }));
});

test('at the level silent, only the reason for an end is written', () => {
  const log = logger('silent');
  log.error({}, 'an error');
  log.fatal({}, 'the reason');
  expect(lines()).toMatchObject([{ level: 'fatal', msg: 'the reason' }]);
});
