import { Readable } from 'node:stream';
import * as z from 'zod';
import type { OverviewApi } from '../api/overview.ts';
import { DEFAULT_TIMING } from '#shared/base/timing.ts';
import { StatusPoller } from './overview/poller.ts';
import { Live } from './overview/live.ts';
import { recordedOverview } from './overview/recorded.ts';
import { forPage } from './overview/draw.ts';
import { changes } from './polled.ts';
import type { Routes, ConsoleContext } from './route.ts';
import { memo } from '#shared/process/memo.ts';

const POLL_MS = DEFAULT_TIMING.tickMs / 2;

/** Returns a function that polls the cluster. Its result is cached briefly and shared by all views and pages. */
export function createPoller(reached: ConsoleContext['reach']): ConsoleContext['poll'] {
  const [asker, live] = [new StatusPoller(), new Live()];
  return memo(async () => {
    const reach = await reached();
    return live.look(await asker.gather(reach), reach.endpoints.notFound, Date.now());
  }, POLL_MS);
}

export function overviewRoutes({ recording, poll: look }: ConsoleContext): Routes<OverviewApi> {
  return {
    overview: {
      kind: 'feed',
      input: z.strictObject({ at: z.number().min(0).optional() }),
      run: ({ at }, { signal }) =>
        recording === undefined
          ? changes(POLL_MS, async () => forPage((await look()).overview), signal)
          : Readable.from([recordedOverview(recording, at)]),
    },
  };
}
