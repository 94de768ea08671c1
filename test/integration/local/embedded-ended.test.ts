/** A member that ends inside a process that goes on leaves nothing that keeps this process alive. */
import { expect, test } from '@jest/globals';
import { RunClock } from '../../../services/local/embedded/run-clock.ts';
import { Faults } from '#shared/rpc/faults/faults.ts';
import { ManualClock } from '../../support/manual-clock.ts';
import { silentLog } from '../../support/silent-log.ts';

test('its timers keep the process alive until it has ended, and not afterwards', () => {
  const keeping = (): number => process.getActiveResourcesInfo().filter((kind) => kind === 'Timeout').length;
  const [clock, before] = [new RunClock(), keeping()];
  const cancels = [clock.after(60_000, () => undefined)];
  expect(keeping()).toBe(before + 1);
  clock.unref();
  cancels.push(clock.after(60_000, () => undefined));
  expect(keeping()).toBe(before);
  for (const cancel of cancels) cancel();
});

test.each([
  ['heal', 'started'],
  ['stop', 'ended'],
] as const)('at %s, a call that a delay holds is %s', (end, fate) => {
  const self = { cluster: 'c', configuration: 'a', role: 'learner', id: 1, incarnation: undefined } as const;
  const faults = new Faults({ on: true, self, log: silentLog, clock: new ManualClock() });
  const action = { kind: 'delay', ms: 1_000, jitterMs: 0 } as const;
  faults.add({ id: 'slow', action, peers: [{ role: 'acceptor', id: 1 }], direction: 'out', forMs: 0 });
  const seen: string[] = [];
  const begin = faults.towards('acceptor', 1).around?.(() => (seen.push('started'), undefined as never));
  begin?.({ onHeaders: () => undefined, onMessage: () => undefined, onEnd: () => seen.push('ended') });
  expect(seen).toEqual([]);
  faults[end]();
  expect(seen).toEqual([fate]);
});
