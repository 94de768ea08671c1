/** Routes of the Members view: configurations, quorums, member details, and operator actions. */
import * as z from 'zod';
import { SynodError } from '#shared/base/errors.ts';
import { DEFAULT_TIMING } from '#shared/base/timing.ts';
import { parseHostPort } from '#shared/process/config/values.ts';
import { ACCEPTORS_MAX } from '#shared/paxos/quorum/quorum.ts';
import { readConfigurations } from '#shared/ops/configuration/read.ts';
import { QUORUM_MAX } from '#shared/wire/codec/configuration.ts';
import { VERBS } from '../api/members.ts';
import type { MembersApi } from '../api/members.ts';
import { certificateReader } from './members/certificates.ts';
import { makeChange, previewChange } from './members/change.ts';
import { makeMove, previewMove } from './members/move.ts';
import { findMemberDetail, buildMembersView, standingOf } from './members/view.ts';
import type { Facts, Survey } from './members/view.ts';
import { quorumsOf } from './members/quorums.ts';
import { changes } from './polled.ts';
import type { Routes, ConsoleContext } from './route.ts';
import { memo } from '#shared/process/memo.ts';

/** How long the data that a diagnosis lacks (configuration history and certificates) is cached. */
const FACTS_MS = 2 * DEFAULT_TIMING.tickMs;

const ID_RULE = 'must be a whole number from 1 to 65535';
const ID = z.int(ID_RULE).min(1, ID_RULE).max(65_535, ID_RULE);
const CONFIGURATION = z.string().max(64);
const ADDRESS = z
  .string()
  .max(300)
  .refine((given) => (parseHostPort(given)?.port ?? 0) > 0, 'an address must be HOST:PORT');
const CHANGE_REQUEST = z
  .strictObject({
    verb: z.enum(VERBS),
    id: ID.optional(),
    address: ADDRESS.optional(),
    quorum: z.string().min(1).max(QUORUM_MAX).optional(),
  })
  .refine(
    ({ verb, id, quorum }) => (verb === 'quorum' ? quorum : id) !== undefined,
    'name the acceptor, or the quorum system',
  )
  .refine(
    ({ verb, address }) => address === undefined || verb === 'add' || verb === 'replace',
    'an address is only for an acceptor that is added or replaced',
  );
const MOVE = z.strictObject({ log: z.string().min(1).max(1_024), to: ID });

export function membersRoutes(context: ConsoleContext): Routes<MembersApi> {
  const facts = memo(factsReader(context), FACTS_MS);
  const survey = async (): Promise<Survey> => ({ ...(await facts()), ...(await context.poll()) });
  // Cache the view: every new feed starts by computing it, and any signed-in user can open hundreds of feeds per
  // second.
  const picture = memo(async () => buildMembersView(await survey()), 2 * DEFAULT_TIMING.heartbeatMs);
  return {
    'members.all': {
      kind: 'feed',
      input: z.strictObject({}),
      run: (_, { signal }) => changes(DEFAULT_TIMING.tickMs, picture, signal),
    },
    'members.one': {
      kind: 'feed',
      input: z.strictObject({ name: z.string().max(100), at: z.string().max(300).optional() }),
      run: ({ name, at }, { signal }) =>
        changes(DEFAULT_TIMING.tickMs, async () => findMemberDetail(await survey(), name, at), signal),
    },
    'members.whatIf': {
      kind: 'query',
      input: z.strictObject({ lost: z.array(ID).max(ACCEPTORS_MAX) }),
      run: async ({ lost }) => {
        const standing = standingOf(await context.poll());
        if (standing === undefined)
          throw new SynodError('UNAVAILABLE', 'the members that answer do not report the quorums');
        return quorumsOf(standing, lost);
      },
    },
    'members.preview': {
      kind: 'act',
      right: 'operate',
      input: CHANGE_REQUEST,
      run: (request, { signal }) => previewChange(context, request, signal),
    },
    'members.change': {
      kind: 'act',
      right: 'operate',
      input: z.strictObject({
        wish: CHANGE_REQUEST,
        previewed: z.strictObject({
          present: CONFIGURATION,
          successor: CONFIGURATION,
          risks: z.array(z.string().max(32)).max(32).optional(),
        }),
      }),
      run: async ({ wish: request, previewed }) => ({ number: await makeChange(context, request, previewed) }),
    },
    'members.previewMove': { kind: 'query', input: MOVE, run: (request) => previewMove(context, request) },
    'members.move': {
      kind: 'act',
      right: 'operate',
      input: MOVE.extend({ previewed: z.strictObject({ from: z.int().min(0), number: z.int().min(1) }) }),
      run: async ({ previewed, ...request }) => ({ leader: await makeMove(context, request, previewed) }),
    },
  };
}

function factsReader(context: ConsoleContext): () => Promise<Facts> {
  const certificatesAt = certificateReader();
  return async () => {
    const [reach, { members }] = await Promise.all([context.reach(), context.poll()]);
    const answering = members.flatMap(({ place, response }) => (typeof response === 'string' ? [] : [place]));
    const [view, certificates] = await Promise.all([
      readConfigurations(members, reach, context.stopping),
      certificatesAt(
        reach,
        answering.map(({ address }) => address),
      ),
    ]);
    return { view, certificates: reach.tls === undefined ? undefined : certificates };
  };
}
