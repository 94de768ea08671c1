import { expect, test } from '@jest/globals';
import { DEFAULT_TIMING, RoundTrip } from '#shared/base/timing.ts';

test('a time limit rises above slow round trips, and returns to the setting after them', () => {
  const trip = new RoundTrip(DEFAULT_TIMING);
  trip.measured(3_000);
  expect(trip.timeoutMs).toBeGreaterThan(3_000);
  for (let count = 0; count < 50; count++) trip.measured(1);
  expect(trip.timeoutMs).toBe(DEFAULT_TIMING.roundMs);
});
