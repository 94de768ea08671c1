/**
 * Goal: a call goes on being read after messages of it were held and let go together. Method: calls of both sides, which give
 * messages until they are told to pause.
 */
import { beforeEach, describe, expect, test } from '@jest/globals';
import { ClientCall } from '#shared/rpc/faults/client-call.ts';
import type { RawCall } from '#shared/rpc/link/call.ts';
import type { Route, ServedCall } from '#shared/rpc/server/call.ts';
import { judgedRoute } from '#shared/rpc/faults/server-call.ts';
import { FaultTable } from '#shared/rpc/faults/table.ts';
import type { Peer } from '#shared/rpc/faults/table.ts';
import type { Header } from '#shared/wire/codec/header.ts';
import { encodePeerHello } from '#shared/wire/codec/peers.ts';
import { PeerServiceService } from '#shared/wire/gen/synod/v1/peer_service.ts';
import { ManualClock } from '../../support/manual-clock.ts';

const ONE: Peer = { role: 'proposer', id: 1 };

let clock: ManualClock;
let table: FaultTable;
let heard: number[];
beforeEach(() => {
  clock = new ManualClock();
  table = new FaultTable(clock, { next: () => 0 });
  heard = [];
});

const HEADER: Header = {
  cluster: 'ab'.repeat(16),
  configuration: '12'.repeat(8),
  role: 'proposer',
  id: 1,
  incarnation: 'cd'.repeat(8),
};

const LARGE = 1024 * 1024;

test('a call that this process makes is not read while much of it is held, and is read on once that has left', () => {
  let isPaused = false;
  const below = { pause: () => (isPaused = true), resume: () => (isPaused = false) } as unknown as RawCall;
  const onMessage = ({ length }: Buffer): void => void heard.push(length);
  const listener = { onHeaders: () => undefined, onMessage, onEnd: () => undefined };
  const call = new ClientCall(() => below, listener, ONE, { table, clock, count: () => undefined });
  call.onMessage(Buffer.alloc(1));
  table.add({ id: 'a', action: { kind: 'delay', ms: 50, jitterMs: 0 }, peers: [ONE], direction: 'both', forMs: 0 });
  call.onMessage(Buffer.alloc(2));
  expect(isPaused).toBe(false);
  for (let i = 0; i < 4; i++) call.onMessage(Buffer.alloc(LARGE));
  expect([heard, isPaused]).toEqual([[1], true]);
  table.heal();
  expect([heard, isPaused]).toEqual([[1, 2, LARGE, LARGE, LARGE, LARGE], false]);
});

describe('a call that this process answers', () => {
  function serverCall(): { readonly send: (message: Buffer) => void; readonly isPaused: () => boolean } {
    let isPaused = false;
    const call = { pause: () => (isPaused = true), resume: () => (isPaused = false) };
    const handler: Route = {
      kind: 'stream',
      open: () => ({ onMessage: ({ length }) => void heard.push(length), onEnd: () => undefined }),
    };
    const ports = { table, clock, count: () => undefined };
    const route = judgedRoute(PeerServiceService.heartbeats.path, handler, ports);
    if (route.kind !== 'stream') throw new Error('heartbeats are a stream');
    const listener = route.open(call as unknown as ServedCall);
    return {
      send: (message) => {
        void listener.onMessage(message);
      },
      isPaused: () => isPaused,
    };
  }

  test('is not read while much of it is held, and is read on once that has left', () => {
    const call = serverCall();
    const hello = encodePeerHello(HEADER);
    call.send(hello);
    table.add({ id: 'a', action: { kind: 'delay', ms: 50, jitterMs: 0 }, peers: [ONE], direction: 'both', forMs: 0 });
    call.send(Buffer.alloc(1));
    expect(call.isPaused()).toBe(false);
    for (let i = 0; i < 4; i++) call.send(Buffer.alloc(LARGE));
    expect([heard, call.isPaused()]).toEqual([[hello.length], true]);
    table.heal();
    call.send(Buffer.alloc(2));
    expect([heard, call.isPaused()]).toEqual([[hello.length, 1, LARGE, LARGE, LARGE, LARGE, 2], false]);
  });

  test('hears why it is refused before its first message, while a fault is in force for somebody', () => {
    const deeds: string[] = [];
    const call = {
      pause: () => deeds.push('pause'),
      resume: () => deeds.push('resume'),
      fail: ({ message }: { readonly message: string }) => deeds.push(message),
    };
    const handler: Route = {
      kind: 'stream',
      open: (each) => {
        each.pause();
        each.fail({ code: 14, message: 'stopping' });
        return { onMessage: () => undefined, onEnd: () => undefined };
      },
    };
    const peers = [{ role: 'proposer', id: 2 }] as const;
    table.add({ id: 'a', action: { kind: 'cut' }, peers, direction: 'both', forMs: 0 });
    const route = judgedRoute(PeerServiceService.heartbeats.path, handler, { table, clock, count: () => undefined });
    if (route.kind !== 'stream') throw new Error('heartbeats are a stream');
    const listener = route.open(call as unknown as ServedCall);
    // The first message names the caller, so the call is read on.
    expect(deeds).toEqual(['pause', 'resume']);
    void listener.onMessage(encodePeerHello(HEADER));
    expect(deeds).toContain('stopping');
  });
});
