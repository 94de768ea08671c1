/** The view "Proposals": the members' events, joined into the story of each proposal. */
import * as z from 'zod';
import { SynodError } from '../../../shared/base/errors.ts';
import { DEFAULT_TIMING } from '../../../shared/base/timing.ts';
import { connect } from '../../../shared/client/index.ts';
import { OUTCOMES } from '../api/proposals.ts';
import type { Filter, Listing, ProposalsApi } from '../api/proposals.ts';
import { changes } from './polled.ts';
import { listingOf, pageOf } from './proposals/listing.ts';
import { LiveSource } from './proposals/live.ts';
import { recordedSource } from './proposals/source.ts';
import type { Source } from './proposals/source.ts';
import type { Routes, Setting } from './route.ts';

const TEST_LOG = 'console-test';
const SEND_MS = DEFAULT_TIMING.roundMs;
/** How long one proposal stays in the large picture, so that it can be read. */
const FEATURE_MS = 2_500;

const KEY = z.string().regex(/^[0-9a-z]{1,24}-\d{1,15}$/);
const FILTER = z.strictObject({
  log: z.string().max(1_024).optional(),
  role: z
    .string()
    .regex(/^(proposer|acceptor|learner)(-\d{1,9})?$/)
    .optional(),
  id: z.string().max(128).optional(),
  outcome: z.enum(OUTCOMES).optional(),
  slow: z.number().min(0).optional(),
  at: KEY.optional(),
});

export function proposalsRoutes(setting: Setting): Routes<ProposalsApi> {
  const { recording } = setting;
  const source = recording === undefined ? new LiveSource(setting) : recordedSource(recording);
  return {
    'proposals.list': {
      kind: 'feed',
      input: FILTER,
      async *run(filter, { signal }) {
        await source.watch(signal);
        if (filter.id !== undefined) await source.lookUp(filter.id, signal);
        yield* changes(SEND_MS, lister(source, filter), signal);
      },
    },
    'proposals.one': {
      kind: 'feed',
      input: z.strictObject({ key: KEY }),
      async *run({ key }, { signal }) {
        await source.watch(signal);
        yield* changes(SEND_MS, () => Promise.resolve(pageOf(source, key)), signal);
      },
    },
    'proposals.test': { kind: 'act', right: 'write', input: z.strictObject({}), run: () => proposeTest(setting) },
  };
}

function lister(source: Source, filter: Filter): () => Promise<Listing> {
  let featured: { key: string; until: number } | undefined;
  return () => {
    if (featured !== undefined && performance.now() > featured.until) featured = undefined;
    const listing = listingOf(source, filter, featured?.key);
    const key = listing.featured?.row.key;
    // In a quiet cluster, the next proposal is shown at once.
    const isBusy = listing.rows.some(({ atMs }, at) => at > 1 && source.now() - atMs < FEATURE_MS);
    featured = key === undefined || !isBusy ? undefined : (featured ?? { key, until: performance.now() + FEATURE_MS });
    return Promise.resolve(listing);
  };
}

async function proposeTest({ reach, recording, patienceMs }: Setting): Promise<{ log: string; slot: number }> {
  if (recording !== undefined) throw new SynodError('FAILED_PRECONDITION', 'a recording takes no proposals');
  const { endpoints, tls } = await reach();
  const client = connect({ tls, proposers: endpoints.reachable('proposer'), learners: [], timeoutMs: patienceMs });
  try {
    const { log, slot } = await client.propose(TEST_LOG, 'hello from the console');
    return { log, slot };
  } finally {
    client.close();
  }
}
