/** Goal: heartbeats cost a stream little, and nothing else in a frame depends on them. Method: both ends alone, with a clock moved by hand. */
import { expect, test } from '@jest/globals';
import { MemberStream } from '#shared/host/member.ts';
import type { Member, MemberPorts } from '#shared/host/member.ts';
import { ManualClock } from '../../support/manual-clock.ts';
import { encodePulse, pulseOf } from '#shared/wire/codec/pulse.ts';
import { FollowRequest, FollowResponse, SessionRequest, SessionResponse } from '#shared/wire/gen/synod/v1/acceptor.ts';
import { AcceptorServiceService } from '#shared/wire/gen/synod/v1/acceptor_service.ts';
import { raw } from '#shared/wire/raw.ts';

test('one encoding of a pulse serves all four kinds of frames', () => {
  for (const frame of [SessionRequest, SessionResponse, FollowRequest, FollowResponse])
    expect(frame.decode(encodePulse(7)).pulse).toBe(7);
});

test('a frame that has a pulse keeps its welcome, its messages and its configuration; a second welcome is dropped (R14)', () => {
  type Frame = Parameters<typeof pulseOf>[0];
  const nothing = (): void => undefined;
  let onMessage: (bytes: Buffer) => void = nothing;
  const bidi = (_method: unknown, answers: { onMessage: typeof onMessage }) => {
    ({ onMessage } = answers);
    return { send: () => true };
  };
  const [answered, passed]: [number[], Frame[]] = [[], []];
  const member = {
    ...{ role: 'acceptor', id: 1, connection: { bidi }, recordMessage: nothing, recordSuccess: nothing },
    recordRoundTrip: (sentAt: number) => answered.push(sentAt),
  };
  const alone: Frame = { welcome: undefined, messages: [], pulse: 0 };
  const shared: Frame[] = [
    { ...alone, welcome: {} },
    { ...alone, messages: ['a vote'], pulse: 5_000 },
    { ...alone, position: 0 },
    { ...alone, configuration: {} },
  ];
  const frames = [...shared, alone, { ...alone, position: -1, pulse: 6_000 }];
  new MemberStream(member as unknown as Member, { clock: new ManualClock() } as unknown as MemberPorts, {
    method: raw(AcceptorServiceService.session),
    hello: () => Buffer.alloc(0),
    frame: (messages: readonly Buffer[]) => Buffer.concat(messages),
    bytesOf: () => 0,
    queueBytesMax: 100,
    onDown: nothing,
    read: (bytes): Frame => frames[bytes[0]!]!,
    pulse: pulseOf,
    welcome: ({ welcome }) => (welcome === undefined ? undefined : { role: 'acceptor', id: 1 }),
    onFrame: (frame) => passed.push(frame),
  }).start();
  for (const at of frames.keys()) onMessage(Buffer.of(at));
  onMessage(Buffer.of(0));
  expect(passed).toEqual(shared);
  expect(answered).toEqual([5, 6]);
});
