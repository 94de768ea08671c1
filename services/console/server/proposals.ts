/** Routes of the Proposals view, which joins the members' recent steps into the story of each proposal. */
import * as z from 'zod';
import { SynodError } from '#shared/base/errors.ts';
import { DEFAULT_TIMING } from '#shared/base/timing.ts';
import { connect } from '#shared/client/index.ts';
import { OUTCOMES } from '../api/proposals.ts';
import type { ProposalsApi } from '../api/proposals.ts';
import { changes } from './polled.ts';
import { lister, pageOf } from './proposals/listing.ts';
import { liveSource } from './proposals/live.ts';
import { Names } from './proposals/names.ts';
import { recordedSource } from './proposals/recorded.ts';
import type { Call, Routes, ConsoleContext } from './route.ts';

const TEST_LOG = 'console-test';
const SEND_MS = DEFAULT_TIMING.roundMs;

const KEY = z.string().max(1_100);
const FILTER = z.strictObject({
  log: z.string().max(1_024).optional(),
  role: z
    .string()
    .regex(/^(proposer|acceptor|learner)(-\d{1,9})?$/)
    .optional(),
  find: z.string().min(1).max(1_024).optional(),
  outcome: z.enum(OUTCOMES).optional(),
  slowest: z.boolean().optional(),
  all: z.boolean().optional(),
  at: KEY.optional(),
});
const WHICH = z.union([
  z.strictObject({ key: KEY }),
  z.strictObject({ store: z.string().max(200), revision: z.int().min(0) }),
]);

export function proposalsRoutes(context: ConsoleContext): Routes<ProposalsApi> {
  const source = context.recording === undefined ? liveSource(context) : recordedSource(context.recording);
  async function* feed<T>(
    { signal, storeUser }: Call,
    begin: (names: Names) => Promise<() => Promise<T>>,
  ): AsyncGenerator<T> {
    const names = new Names(context, signal, storeUser);
    try {
      yield* changes(SEND_MS, await begin(names), signal);
    } finally {
      names.close();
    }
  }
  return {
    'proposals.list': {
      kind: 'feed',
      input: FILTER,
      run: (filter, call) => feed(call, (names) => lister(source, names, filter)),
    },
    'proposals.one': {
      kind: 'feed',
      input: WHICH,
      run: (which, call) => feed(call, (names) => Promise.resolve(() => pageOf(source, names, which))),
    },
    'proposals.test': { kind: 'act', right: 'write', input: z.strictObject({}), run: () => proposeTest(context) },
  };
}

async function proposeTest({
  reach,
  recording,
  callTimeoutMs,
}: ConsoleContext): Promise<{ log: string; slot: number }> {
  if (recording !== undefined) throw new SynodError('FAILED_PRECONDITION', 'a recording takes no proposals');
  const { endpoints, tls } = await reach();
  const client = connect({ tls, proposers: endpoints.reachable('proposer'), learners: [], timeoutMs: callTimeoutMs });
  try {
    const { log, slot } = await client.propose(TEST_LOG, 'hello from the console');
    return { log, slot };
  } finally {
    client.close();
  }
}
