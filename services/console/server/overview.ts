import { z } from 'zod';
import { readRecording } from '../../../shared/view/trace/recording.ts';
import type { Overview, OverviewApi } from '../api/overview.ts';
import { Asker } from './overview/asker.ts';
import { Live } from './overview/live.ts';
import { recordedOverview } from './overview/recorded.ts';
import { changes, shared } from './polled.ts';
import type { Routes, Setting } from './route.ts';

/** Between two looks at the cluster. Milliseconds. */
const LOOK_MS = 500;

/** One look at the cluster for all views and pages. */
export function liveOverview(reached: Setting['reach']): Setting['overview'] {
  const [asker, live] = [new Asker(), new Live()];
  return shared(LOOK_MS, async () => {
    const reach = await reached();
    return live.overview(await asker.gather(reach), reach.endpoints.notFound, Date.now());
  });
}

export function overviewRoutes({ recording: path, overview: look }: Setting): Routes<OverviewApi> {
  const recording = shared(Infinity, () => readRecording(path ?? ''));
  async function* recorded(at: number | undefined): AsyncGenerator<Overview> {
    yield recordedOverview(await recording(), at);
  }
  return {
    overview: {
      kind: 'feed',
      input: z.strictObject({ at: z.number().min(0).optional() }),
      run: ({ at }, { signal }) => (path === undefined ? changes(LOOK_MS, look, signal) : recorded(at)),
    },
  };
}
