import { Readable } from 'node:stream';
import * as z from 'zod';
import type { OverviewApi } from '../api/overview.ts';
import { DEFAULT_TIMING } from '../../../shared/base/timing.ts';
import { Asker } from './overview/asker.ts';
import { Live } from './overview/live.ts';
import { recordedOverview } from './overview/recorded.ts';
import { forPage } from './overview/draw.ts';
import { changes } from './polled.ts';
import type { Routes, Setting } from './route.ts';
import { memo } from '../../../shared/process/memo.ts';

const LOOK_MS = DEFAULT_TIMING.tickMs / 2;

/** Returns a function that polls the cluster. Its result is cached briefly and shared by all views and pages. */
export function liveLook(reached: Setting['reach']): Setting['look'] {
  const [asker, live] = [new Asker(), new Live()];
  return memo(async () => {
    const reach = await reached();
    return live.look(await asker.gather(reach), reach.endpoints.notFound, Date.now());
  }, LOOK_MS);
}

export function overviewRoutes({ recording, look }: Setting): Routes<OverviewApi> {
  return {
    overview: {
      kind: 'feed',
      input: z.strictObject({ at: z.number().min(0).optional() }),
      run: ({ at }, { signal }) =>
        recording === undefined
          ? changes(LOOK_MS, async () => forPage((await look()).overview), signal)
          : Readable.from([recordedOverview(recording, at)]),
    },
  };
}
