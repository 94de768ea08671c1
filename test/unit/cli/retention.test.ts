/** Goal: whoever limits a log hears where that frees nothing yet. Method: the command is taken as chosen; the learners are fakes. */
import { afterEach, expect, jest, test } from '@jest/globals';
import { Server, ServerCredentials } from '@grpc/grpc-js';
import type { sendUnaryData } from '@grpc/grpc-js';
import type { Io } from '../../../services/cli/io.ts';
import { run } from '../../../services/cli/program.ts';
import { SynodClient } from '#shared/client/client.ts';
import { encodeJson } from '#shared/machine/json.ts';
import { RETENTION_LOG } from '#shared/machine/machines.ts';
import { LearnerLog } from '#shared/wire/gen/synod/v1/learner.ts';
import type { LearnerServiceLogsResponse as Logs } from '#shared/wire/gen/synod/v1/learner_service.ts';
import {
  LearnerServiceService as service,
  LearnerServiceStatusResponse as Status,
} from '#shared/wire/gen/synod/v1/learner_service.ts';
import { deadAddress } from '../../support/fake-roles.ts';

const NOTHING = new Uint8Array(0);
const servers: Server[] = [];
afterEach(() => {
  for (const server of servers.splice(0)) server.forceShutdown();
  jest.restoreAllMocks();
});

/** The address of a learner at which these logs are stopped. */
function learner(...stoppedLogs: string[]): Promise<string> {
  const server = new Server();
  servers.push(server);
  server.addService(
    { status: service.status, logs: service.logs },
    {
      status: (_: unknown, answer: sendUnaryData<Status>) => answer(null, Status.decode(NOTHING)),
      logs: ({ request: { log } }: { request: { log: string } }, answer: sendUnaryData<Logs>) =>
        answer(null, {
          logs: [{ ...LearnerLog.decode(NOTHING), log, stopped: stoppedLogs.includes(log) ? 'a row is damaged' : '' }],
          more: false,
        }),
    },
  );
  return listening(server);
}

function listening(server: Server): Promise<string> {
  return new Promise((resolve) => {
    server.bindAsync('127.0.0.1:0', ServerCredentials.createInsecure(), (_, port) => resolve(`127.0.0.1:${port}`));
  });
}

async function synodctl(
  line: string,
  learners: readonly string[],
  kept: object = { below: 5 },
  signal = new AbortController().signal,
) {
  jest.spyOn(SynodClient.prototype, 'ask').mockResolvedValue(encodeJson({ logs: [], stores: [] }));
  jest.spyOn(SynodClient.prototype, 'execute').mockResolvedValue({ result: encodeJson(kept) } as never);
  const [out, err]: [string[], string[]] = [[], []];
  const io = {
    out: (text: string) => out.push(text),
    err: (text: string) => err.push(text),
    env: { SYNOD_ENDPOINTS: learners.map((address) => `learner=${address}`).join(',') },
    signal,
    piped: true,
  };
  return { code: await run([...line.split(' '), '--timeout', '60'], io as unknown as Io), lines: out.length, out, err };
}

/** The command waits 2 s for a learner. A run in which the machine has stalled for so long says nothing, and is repeated. */
async function unstalled(line: string, learners: readonly string[]): ReturnType<typeof synodctl> {
  for (let left = 20; ; left--) {
    const began = performance.now();
    const result = await synodctl(line, learners);
    if (performance.now() - began < 2_000 || left === 0) return result;
  }
}

test.each(['log trim x --below 5', 'log keep x --slots 5', 'log trim x --below 5 --json'])(
  '%s names the learners at which the log is stopped',
  async (line) => {
    expect(await unstalled(line, [await learner('x'), await learner('y'), await learner('x')])).toEqual({
      code: 0,
      lines: 1,
      out: [expect.any(String)],
      err: [expect.stringMatching(/^Warning: log x is stopped at learners 1, 3, so the entries of x may stay there/)],
    });
  },
);

test.each(['log trim x --below 5', 'log end x'])(
  '%s names the learners whose log of limits is stopped',
  async (line) => {
    const { err } = await unstalled(line, [await learner(), await learner(RETENTION_LOG)]);
    expect(err).toEqual([expect.stringContaining(`log ${RETENTION_LOG} is stopped at learner 2, so the entries of x`)]);
  },
);

test('a stopped log is ended, and its limits are lifted, without a warning', async () => {
  const learners = [await learner('x')];
  expect((await synodctl('log end x', learners, { below: 0, ended: true })).err).toEqual([]);
  expect((await synodctl('log keep x --slots none', learners, { below: 0 })).err).toEqual([]);
});

test('a trim below an earlier one says that nothing has changed', async () => {
  expect(await synodctl('log trim x --below 4', [await learner()])).toMatchObject({
    code: 0,
    err: ['Nothing has changed: the log was trimmed below slot 5 already.'],
  });
});

test('a learner that is down changes neither the answer nor the exit code', async () => {
  const learners = [await learner(), deadAddress()];
  expect(await synodctl('log trim x --below 5', learners)).toMatchObject({ code: 0, lines: 1, err: [] });
});

test.each([
  ['log trim x --below 5', { below: 5 }, 'learners keep only'],
  ['store create s', { store: { name: 's', number: 2, port: 10 } }, 'store s is created;'],
])('Ctrl-C after the answer to %s ends the wait for a silent learner, with code 0', async (line, result, said) => {
  const abort = new AbortController();
  const server = new Server();
  servers.push(server);
  const silent = (): void => abort.abort();
  server.addService({ status: service.status, logs: service.logs }, { status: silent, logs: silent });
  expect(await synodctl(line, [await listening(server)], result, abort.signal)).toMatchObject({
    code: 0,
    out: [expect.stringContaining(said)],
    err: [],
  });
});

test('a command that is interrupted before it is done does not end with code 0', async () => {
  const abort = new AbortController();
  const server = new Server();
  servers.push(server);
  server.addService({ status: service.status }, { status: () => abort.abort() });
  const learners = [await listening(server)];
  expect(await synodctl('store list', learners, {}, abort.signal)).toMatchObject({ code: 130, out: [], err: [] });
});
