/** Goal: the first task moves on by events alone, and nothing goes on without a page. Method: beats and seats made by hand. */
import { describe, expect, jest, test } from '@jest/globals';
import type { Beat, Hurt } from '../../../services/console/api/play.ts';
import { Audience } from '../../../services/console/server/play/audience.ts';
import { hintOf, outcomeOf, stepAfter } from '../../../services/console/server/play/task.ts';
import type { Seats } from '../../../services/console/server/play/task.ts';
import { hurtOf, idOf } from '../../../services/console/server/play/words.ts';

function seats(away: readonly number[], all = 3): Seats {
  const acceptors = Array.from({ length: all }, (_, at) => ({ id: at + 1, isAway: away.includes(at + 1) }));
  const needed = (all + 1) / 2;
  return { acceptors, needed, hasQuorum: all - away.length >= needed };
}

const chosen = (...voters: number[]): Beat => ({ atMs: 0, value: 7, slot: 9, voters, waitedMs: 3 });
const STUCK: Beat = { ...chosen(1), slot: null };

describe('the first task', () => {
  test('has its first step done only by a value that is chosen without an acceptor that is away', () => {
    expect(stepAfter('spare', chosen(1, 2), seats([3]))).toBe('stop');
    expect(stepAfter('spare', chosen(1, 2, 3), seats([3]))).toBe('spare');
    expect(stepAfter('spare', chosen(1, 2), seats([]))).toBe('spare');
    expect(stepAfter('spare', STUCK, seats([3]))).toBe('spare');
  });

  test('counts a stop only if a value is stuck for lack of a quorum', () => {
    expect(stepAfter('stop', STUCK, seats([2, 3]))).toBe('heal');
    expect(stepAfter('stop', STUCK, seats([3]))).toBe('stop');
    expect(stepAfter('stop', chosen(1, 2), seats([2, 3]))).toBe('stop');
    expect([outcomeOf(STUCK, seats([2, 3])).health, outcomeOf(STUCK, seats([3])).health]).toEqual(['bad', 'warn']);
  });

  test('is done when a value is chosen again, not when the faults are healed', () => {
    expect(stepAfter('heal', STUCK, seats([]))).toBe('heal');
    expect(stepAfter('heal', chosen(1, 3), seats([2]))).toBe('done');
  });

  test('promises that one click stops the cluster only where it does', () => {
    expect(hintOf('stop', seats([3])).en).toContain('One more click');
    expect(hintOf('stop', seats([3], 5)).en).not.toContain('One more click');
    expect(hintOf('stop', seats([3, 4], 5)).en).toContain('One more click');
  });

  test('names no voters where fewer than a quorum were seen', () => {
    expect(outcomeOf(chosen(1), seats([])).text.en).toBe('Value 7 was chosen.');
  });
});

test('the id of a fault says what it is, and the id of another fault says nothing', () => {
  const member = { role: 'acceptor', id: 2 } as const;
  const hurts: Hurt[] = [
    { kind: 'isolate', member },
    { kind: 'one-way', member, to: { role: 'proposer', id: 1 } },
  ];
  expect(hurts.map(idOf).map(hurtOf)).toEqual(hurts);
  for (const id of ['demo-3f', 'console.cut.acceptor-2', 'console.kill.nobody-1', 'x.isolate.acceptor-2'])
    expect(hurtOf(id)).toBeNull();
});

test('an audience is gone only when its last page has been away for the grace', async () => {
  jest.useFakeTimers();
  const onGone = jest.fn();
  const audience = new Audience(1_000, onGone);
  const page = () =>
    audience.of(
      (async function* () {
        yield await Promise.resolve(1);
      })(),
    );
  const [first, second] = [page(), page()];
  audience.expect();
  await Promise.all([first.next(), second.next()]);
  await first.return(undefined);
  jest.advanceTimersByTime(5_000);
  await second.return(undefined);
  jest.advanceTimersByTime(999);
  expect(onGone).not.toHaveBeenCalled();
  jest.advanceTimersByTime(1);
  expect(onGone).toHaveBeenCalledTimes(1);
  jest.useRealTimers();
});
