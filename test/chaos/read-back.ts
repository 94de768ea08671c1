/** Reads every log of a run from every learner, slot by slot, after all faults have been undone. */
import { clientHeader } from '#shared/client/client.ts';
import { errorReader } from '#shared/client/errors.ts';
import { ClientError, connect } from '#shared/client/index.ts';
import type { SynodClient } from '#shared/client/index.ts';
import { securedBy } from '#shared/client/tls.ts';
import type { CounterList } from '#shared/machine/counters.ts';
import { connect as connectTo } from '#shared/rpc/connection.ts';
import { LearnerServiceService } from '#shared/wire/gen/synod/v1/learner_service.ts';
import type { Learned } from '../support/history.ts';
import { PATIENCE_MS, within } from './crew.ts';
import type { Crew, Member } from './crew.ts';
import { nameIn } from './values.ts';
import type { Copy } from './verify.ts';

/**
 * Reads each log from all learners, up to the end that a linearizable read at the first learner returns, which covers
 * everything acknowledged. Slots above it are skipped: an abandoned proposal may have left a vote there at one
 * acceptor, which only some quorums see and which may never be chosen.
 */
export async function readBack(crew: Crew, logs: readonly string[]): Promise<Copy[]> {
  const learners = crew.of('learner').map(({ id, grpc }) => ({
    learner: id,
    logs: new Map<string, readonly Learned[]>(),
    counters: new Map<string, number>(),
    client: connectOnly(crew, grpc),
  }));
  try {
    for (const log of logs) {
      const end = await appliedEnd(learners[0]?.client, log);
      await Promise.all(
        learners.map(async ({ client, logs: shown }) => shown.set(log, await entriesOf(client, log, end))),
      );
    }
    for (const { client, counters } of learners)
      for (const { name, value } of await countersOf(client)) counters.set(name, value);
    return learners;
  } finally {
    for (const { client } of learners) client.close();
  }
}

/** Returns a client that talks only to this learner. */
function connectOnly({ cluster }: Crew, learner: string): SynodClient {
  const { id, tls } = cluster;
  return connect({ learners: [learner], cluster: id, tls, timeoutMs: PATIENCE_MS });
}

/** Returns the end of a log according to a linearizable read, or 0 if the log does not exist. */
async function appliedEnd(client: SynodClient | undefined, log: string): Promise<number> {
  try {
    return (await client?.read(log, { limit: 1, all: true }))?.applied ?? 0;
  } catch (error) {
    if (error instanceof ClientError && error.code === 'NOT_FOUND') return 0;
    throw error;
  }
}

/**
 * Returns a violation for each learner that still serves a removed log, after giving lagging learners time to catch up.
 */
export async function notRemoved(crew: Crew, logs: readonly string[], signal: AbortSignal): Promise<string[]> {
  let found: string[] = [];
  await within(PATIENCE_MS, signal, async () =>
    (found = await stillShown(crew, logs)).length === 0 ? true : undefined,
  );
  return found;
}

async function stillShown(crew: Crew, logs: readonly string[]): Promise<string[]> {
  const found: string[] = [];
  for (const { id, grpc } of crew.of('learner')) {
    const client = connectOnly(crew, grpc);
    try {
      for (const log of logs)
        await client.read(log, { linearizable: false }).then(
          ({ applied }) => found.push(`learner ${id} shows ${applied} slots of ${log}, which was removed`),
          (error: unknown) => {
            if (!(error instanceof ClientError) || error.code !== 'NOT_FOUND') throw error;
          },
        );
    } finally {
      client.close();
    }
  }
  return found;
}

/**
 * Returns every slot of a log below `end`, including no-ops, duplicates and session openings. Empty if the learner does
 * not know the log.
 */
async function entriesOf(client: SynodClient, log: string, end: number): Promise<readonly Learned[]> {
  const entries: Learned[] = [];
  try {
    for (let from = 0; from < end;) {
      const page = await client.read(log, { from, to: end, all: true, linearizable: from === 0 });
      for (const { slot, kind, effect, value, client: who, session, sequence } of page.entries)
        entries.push({
          slot,
          kind,
          effect,
          id: `${who}/${session}/${sequence}`,
          value: kind === 'proposal' || kind === 'decree' ? nameIn(value) : '',
        });
      if (page.next <= from) throw new Error(`a page of ${log} from slot ${from} does not go on`);
      from = page.next;
    }
    return entries;
  } catch (error) {
    if (error instanceof ClientError && error.code === 'NOT_FOUND') return [];
    throw error;
  }
}

/** All counters of the state machine at one learner. */
async function countersOf(client: SynodClient): Promise<CounterList['counters']> {
  const all: CounterList['counters'][number][] = [];
  for (let more = true; more;) {
    const answer = await client.ask('counters', JSON.stringify({ list: '', after: all.at(-1)?.name }));
    const page = JSON.parse(Buffer.from(answer).toString()) as CounterList;
    all.push(...page.counters);
    ({ more } = page);
  }
  return all;
}

/**
 * R11: returns a violation for each log that a learner has stopped, for example because its digest differs from the
 * other learners'.
 */
export async function distrusted(crew: Crew): Promise<string[]> {
  const ask = async ({ id, grpc }: Member): Promise<string[]> => {
    const connection = connectTo(grpc, { fromStatus: errorReader(grpc), secured: securedBy(crew.cluster.tls) });
    try {
      const request = { header: clientHeader() };
      const { stopped } = await connection.unary(LearnerServiceService.status, request, { timeoutMs: PATIENCE_MS });
      return stopped.map(({ reason }) => `learner ${id} stopped a log: ${reason}`);
    } finally {
      connection.close();
    }
  };
  return (await Promise.all(crew.of('learner').map(ask))).flat();
}
