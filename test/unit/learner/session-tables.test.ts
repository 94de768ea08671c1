/** Goal: whoever asks for session tables and does not read them keeps no new leader from getting its own. Method: streams by hand. */
import { createHash } from 'node:crypto';
import { setImmediate as nextTick } from 'node:timers/promises';
import { expect, test } from '@jest/globals';
import type { LearnerNode } from '../../../services/learner/node.ts';
import { SessionTables } from '../../../services/learner/serve/session-tables.ts';
import type { SessionsResponse } from '#shared/wire/gen/synod/v1/learner_service.ts';
import { MemoryStream } from '../../support/calls.ts';
import { resourcesOn } from '../../support/learner-ports.ts';
import { ManualClock } from '../../support/manual-clock.ts';
import { until } from '../../support/until.ts';

/** The export of each table pauses so often. */
function learner(bytes = new Uint8Array(10), pauses = 0) {
  const node = {
    applier: { requireSpace: () => undefined },
    barrier: { applied: () => Promise.resolve() },
    followed: { requireUnstopped: () => undefined },
    replica: {
      load: () => [].values(),
      loadedSessions: (log: string) => ({ bytes: log === 'small' ? 10 : Infinity }),
      *sessionsAtLeast() {
        for (let pause = 0; pause < pauses; pause++) yield;
        return { next: 7, bytes };
      },
    },
  } as unknown as LearnerNode;
  const clock = new ManualClock();
  const resources = resourcesOn(clock);
  const tables = new SessionTables(node, resources, () => createHash('sha256'));
  const ask = (log: string, isReading: boolean): MemoryStream<SessionsResponse> => {
    const stream = new MemoryStream<SessionsResponse>({ isReading });
    tables.send({ header: undefined, log, atLeast: 0 }, stream).catch(stream.fail);
    return stream;
  };
  return { ask, stall: () => clock.advance(resources.timing.stallMs) };
}

test('a large table leaves room for small ones, and the next large one waits until it is read or given up', async () => {
  const { ask, stall } = learner();
  const [unread, small, next] = [ask('large', false), ask('small', true), ask('large', true)];
  await until(() => small.ending === 'ended' && unread.unsent.length === 1);
  expect(next.received).toEqual([]);
  stall();
  await until(() => next.ending === 'ended');
  expect([unread.error, next.received]).toMatchObject([{ code: 'DEADLINE_EXCEEDED' }, [{ applied: 7, bytes: 10 }]]);
});

test('a table is exported over many ticks, and leaves in chunks with the sum of all', async () => {
  const bytes = new Uint8Array(600_000).fill(1);
  const stream = learner(bytes, 20).ask('large', true);
  await nextTick();
  expect(stream.received).toEqual([]);
  await until(() => stream.ending === 'ended');
  expect(stream.received.map(({ chunk }) => chunk.length)).toEqual([262_144, 262_144, 75_712]);
  expect(stream.received.at(-1)?.sum).toEqual(createHash('sha256').update(bytes).digest());
});
