/**
 * Goal: of two proposers with one id, the first keeps its session for as long as it is heard, also while it leads nothing.
 * Method: the real two ends of a session over gRPC, with a clock that is moved by hand; no machine runs behind them.
 */
import { afterEach, expect, test } from '@jest/globals';
import { Sessions } from '../../../services/acceptor/sessions.ts';
import type { StreamPorts } from '../../../services/acceptor/member-stream.ts';
import { AcceptorLinks } from '../../../services/proposer/grpc/acceptors.ts';
import type { LinkPorts } from '../../../services/proposer/grpc/acceptors.ts';
import { MembershipSecret } from '#shared/rpc/membership-secret.ts';
import { AcceptorServiceService } from '#shared/wire/gen/synod/v1/acceptor_service.ts';
import { raw } from '#shared/wire/raw.ts';
import { cleanUp, cleanups, openSession, proposer, start, to } from '../../support/grpc-acceptors.ts';
import { ManualClock } from '../../support/manual-clock.ts';
import { silentLog } from '../../support/silent-log.ts';
import { until } from '../../support/until.ts';
import { DEFAULT_TIMING } from '#shared/base/timing.ts';
import { SECRET } from '../../support/secret.ts';
import type { Listener, Stream } from '#shared/wire/calls.ts';
import { serve } from '#shared/rpc/serve.ts';

afterEach(cleanUp);

async function acceptor() {
  const clock = new ManualClock();
  const { core, configurations } = (await start()).acceptor;
  const ports = {
    expected: proposer(),
    later: () => undefined,
    core: () => core,
    members: () => configurations.members,
    windowBytes: 1_000,
    timing: DEFAULT_TIMING,
    log: silentLog,
    clock,
  };
  const sessions = new Sessions(ports satisfies StreamPorts);
  const seen = { frames: 0 };
  const session = (stream: Stream<Buffer>): Listener<Buffer> => {
    const listener = sessions.open(stream);
    const onMessage = (frame: Buffer): void | Promise<void> => {
      seen.frames++;
      return listener.onMessage(frame);
    };
    return { onEnd: () => listener.onEnd(), onMessage };
  };
  const services = [{ definition: { session: raw(AcceptorServiceService.session) }, handlers: { session } }];
  const server = await serve({ address: '127.0.0.1:0', facing: 'roles', services, log: silentLog });
  cleanups.push(() => server.close(0));
  const { address } = server;
  /** A start of proposer 1, once it was welcomed or refused. */
  const hello = async (digit: string) => {
    const opened = openSession(to({ address }), proposer({ incarnation: digit.repeat(16) }));
    await until(() => opened.welcomes.length + opened.errors.length > 0);
    return opened;
  };
  return { clock, sessions, seen, address, hello };
}

test('a second proposer with the id of an idle one is refused, and the first one keeps its session', async () => {
  const { clock, seen, address, hello } = await acceptor();
  const links = new AcceptorLinks(new Map([[1, address]]), {
    ...{ header: proposer(), log: silentLog, clock, post: () => undefined, queueBytesMax: 1_000 },
    ...{ faults: { towards: () => ({}) }, membership: new MembershipSecret(SECRET) },
  } as unknown as LinkPorts);
  cleanups.push(() => links.close());
  links.start();
  await until(() => links.connected === 1);
  for (let step = 0; step < 3; step++) {
    const { frames } = seen;
    clock.advance(1_000);
    await until(() => seen.frames > frames);
  }
  expect((await hello('b')).errors).toMatchObject([
    { code: 'FAILED_PRECONDITION', message: expect.stringMatching(/^proposer 1 runs already.*same --id/) },
  ]);
  expect(links.connected).toBe(1);
});

test('a start that fell silent without closing its session is replaced after two seconds', async () => {
  const { clock, hello } = await acceptor();
  const first = await hello('a');
  clock.advance(1_999);
  expect((await hello('b')).welcomes).toHaveLength(0);
  clock.advance(1);
  expect((await hello('b')).welcomes).toHaveLength(1);
  await until(() => first.errors.length === 1);
});

test('the same start, and the next one after a session ended, do not wait (negative control)', async () => {
  const { sessions, hello } = await acceptor();
  await hello('a');
  const again = await hello('a');
  expect(again.welcomes).toHaveLength(1);
  again.end();
  await until(() => sessions.size === 0);
  expect((await hello('b')).welcomes).toHaveLength(1);
});
