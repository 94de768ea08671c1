/** Goal: the recent past of a role can always be asked for. Method: the handler of Recent, without a server. */
import { expect, test } from '@jest/globals';
import { LIMITS } from '#shared/base/limits.ts';
import { clientHeader } from '#shared/client/client.ts';
import { Tracing } from '#shared/host/tracing.ts';
import { RECENT_LIMITS } from '#shared/trace/recent.ts';
import type { Call } from '#shared/wire/calls.ts';
import { TraceServiceRecentResponse as Answer } from '#shared/wire/gen/synod/v1/trace_service.ts';
import { MemoryCall } from '../../support/calls.ts';
import { silentLog } from '../../support/silent-log.ts';

const self = { cluster: 'c', configuration: 'ab'.repeat(8), role: 'proposer', id: 1, incarnation: undefined } as const;

/** A proposer whose memory is full of refusals in this log, and at which as many logs wait. */
function refusing(log: string): (after?: number, start?: number) => Answer {
  const { tracer, service } = new Tracing({ self, log: silentLog });
  const why = `log "${log}" was ended: it takes no more values`;
  for (let at = 0; at < RECENT_LIMITS.steps; at++)
    tracer.recent.addStep({ kind: 'answered', log, count: 1, word: 'refused', why, isRoleStep: true });
  tracer.recent.waiting = () =>
    Array.from({ length: RECENT_LIMITS.steps }, (_, at) => ({ log, count: at + 1, since: -at }));
  const recent = service.handlers['recent'] as (request: object, call: Call) => Answer;
  return (after = 0, start = 0) => recent({ header: clientHeader(), after, start }, new MemoryCall());
}

test('usually one answer has all steps, and after a restart it begins anew', () => {
  const ask = refusing('orders');
  const { steps, start } = ask();
  expect(steps).toHaveLength(RECENT_LIMITS.steps);
  expect(ask(RECENT_LIMITS.steps - 1, start).steps).toHaveLength(1);
  expect(ask(RECENT_LIMITS.steps - 1, start + 1).steps).toHaveLength(RECENT_LIMITS.steps);
});

test('steps with long names fit into a message, and the next answers have the rest', () => {
  const ask = refusing('x'.repeat(LIMITS.logNameBytesMax));
  const sequences: (number | undefined)[] = [];
  for (let answer = ask(); answer.steps.length > 0; answer = ask(sequences.at(-1), answer.start)) {
    expect(Answer.encode(answer).finish().length).toBeLessThanOrEqual(LIMITS.messageBytesMax);
    sequences.push(...answer.steps.map(({ event }) => event?.sequence));
  }
  expect(sequences).toEqual(Array.from({ length: RECENT_LIMITS.steps }, (_, at) => at + 1));
});

test('of very many logs that wait, those that have waited longest are named', () => {
  const { waiting } = refusing('orders')();
  expect(waiting.length).toBeLessThan(RECENT_LIMITS.steps);
  expect(waiting[0]?.event?.count).toBe(RECENT_LIMITS.steps);
});
