/** Goal: the life of a member's stream: its hello, its heartbeats and its window. Method: sessions over streams in memory. */
import { describe, expect, test } from '@jest/globals';
import type { Core } from '../../../services/acceptor/core.ts';
import { ListedMembers } from '../../../services/acceptor/members/listed.ts';
import { Sessions } from '../../../services/acceptor/sessions.ts';
import { SynodError } from '#shared/base/errors.ts';
import { DEFAULT_TIMING } from '#shared/base/timing.ts';
import { firstConfiguration, successorOf } from '#shared/membership/configuration.ts';
import { NO_MEMBERS } from '#shared/membership/member-list.ts';
import { decodeSessionResponse, encodeSessionHello } from '#shared/wire/codec/acceptor.ts';
import type { SessionFrame } from '#shared/wire/codec/acceptor.ts';
import { encodePulse } from '#shared/wire/codec/pulse.ts';
import { MemoryStream } from '../../support/calls.ts';
import { ManualClock } from '../../support/manual-clock.ts';
import { silentLog } from '../../support/silent-log.ts';
import { classic } from '../../support/paxos.ts';

const ids = [1, 2, 3];
const first = firstConfiguration(
  '0'.repeat(16),
  'majority',
  new Map(ids.map((id) => [id, `a:${id}`])),
  new Map(ids.map((id) => [id, `0${id}`.repeat(16)])),
);
const second = successorOf(first, first);

/** A proposer says hello to an acceptor that votes from `votesAt` on. */
function opened({ configuration = first, votesAt = 0 } = {}) {
  const clock = new ManualClock();
  const began = clock.now();
  const admit = (): void => {
    if (clock.now() - began < votesAt) throw new SynodError('UNAVAILABLE', 'not yet');
  };
  const welcome = () => ({ acceptor: 1, disk: '01'.repeat(16), start: 1, draw: 1, position: 0 });
  const expected = { cluster: 'c', configuration: configuration.id };
  const sessions = new Sessions({
    expected,
    later: () => (configuration === first ? undefined : configuration),
    core: () => ({ membership: { admit }, welcome, post: () => undefined }) as unknown as Core,
    members: () => new ListedMembers(NO_MEMBERS, {}, () => []),
    windowBytes: 1_000,
    timing: DEFAULT_TIMING,
    clock,
    log: silentLog,
    defer: (flush) => flush(),
  });
  const frames: SessionFrame[] = [];
  const stream = new MemoryStream<Buffer, Buffer>({ onReceived: (frame) => frames.push(decodeSessionResponse(frame)) });
  const header = { ...expected, configurationNumber: configuration.number, role: 'proposer', id: 1 } as const;
  stream.open((each) => sessions.open(each)).write(encodeSessionHello({ ...header, incarnation: 'a'.repeat(16) }));
  const accept = (slot: number): void =>
    sessions.reply('s0', { kind: 'accepted', log: 'a', ballot: classic(1), first: slot, count: 1 });
  return { clock, sessions, stream, frames, accept, heartbeats: () => frames.flatMap(({ pulse }) => pulse ?? []) };
}

describe('a hello that comes before the acceptor votes', () => {
  test('is welcome a moment after it does', () => {
    const { clock, frames } = opened({ configuration: second, votesAt: 100 });
    clock.advance(99);
    expect(frames).toEqual([]);
    clock.advance(10);
    expect(frames).toMatchObject([{ welcome: { acceptor: 1 } }]);
  });

  test('is refused before its sender gives up, and at once in the first configuration', () => {
    const { clock, stream } = opened({ configuration: second, votesAt: Infinity });
    clock.advance(1_999);
    expect([stream.error, opened({ votesAt: 100 }).stream.error]).toMatchObject([
      { code: 'UNAVAILABLE' },
      { code: 'UNAVAILABLE' },
    ]);
  });
});

describe('heartbeats', () => {
  test('are not sent to a member that sent none', () => {
    const { clock, heartbeats } = opened();
    clock.advance(60_000);
    expect([heartbeats(), clock.waiting]).toEqual([[], 0]);
  });

  test('are sent back; the acceptor sends its own while none comes, and none after the end', () => {
    const { clock, stream, heartbeats } = opened();
    for (const pulse of [7, 8]) {
      stream.write(encodePulse(pulse));
      clock.advance(1_000);
    }
    clock.advance(2_000);
    stream.cancel();
    expect([heartbeats(), clock.waiting]).toEqual([[7, 8, 0, 0], 0]);
  });

  test('do not pile up for a member that does not read', () => {
    const { clock, stream } = opened();
    stream.isReading = false;
    for (const pulse of [7, 8]) stream.write(encodePulse(pulse));
    clock.advance(60_000);
    expect(stream.unsent).toHaveLength(1);
  });
});

test('answers beyond the window are lost, and the session goes on (R14)', () => {
  const { sessions, stream, frames, accept } = opened();
  stream.isReading = false;
  for (let slot = 0; slot < 100; slot++) accept(slot);
  expect([...sessions.status()][0]?.queuedBytes).toBeLessThanOrEqual(1_000);
  stream.isReading = true;
  stream.read();
  accept(100);
  expect(frames.flatMap(({ messages }) => messages)).toMatchObject([
    { first: 0 },
    { first: 1, count: 7 },
    { first: 100 },
  ]);
});

test('the next configuration is told after the answers that wait (R17)', () => {
  const { sessions, stream, frames, accept } = opened();
  stream.isReading = false;
  [0, 1].forEach(accept);
  sessions.endAll(second);
  stream.isReading = true;
  stream.read();
  expect(frames.slice(1).map(({ messages, configuration }) => configuration?.number ?? messages[0]?.kind)).toEqual([
    'accepted',
    'accepted',
    2,
  ]);
  expect([stream.ending, sessions.size]).toEqual(['ended', 0]);
});
