/**
 * Goal: a call goes on being read after messages of it were held and let go together. Method: a call of grpc-js between a network that
 * gives a message only when it was asked for one, and a stream of Node that asks once for all it was given; and a call of our own server,
 * which gives messages until it is told to pause.
 */
import { Readable } from 'node:stream';
import { Metadata } from '@grpc/grpc-js';
import { beforeEach, describe, expect, test } from '@jest/globals';
import { ClientCall } from '../../../shared/rpc/faults/client-call.ts';
import type { Route, ServedCall } from '../../../shared/rpc/server/call.ts';
import { judgedRoute } from '../../../shared/rpc/faults/server-call.ts';
import { FaultTable } from '../../../shared/rpc/faults/table.ts';
import type { Peer } from '../../../shared/rpc/faults/table.ts';
import type { Header } from '../../../shared/wire/codec/header.ts';
import { encodePeerHello } from '../../../shared/wire/codec/peers.ts';
import { PeerServiceService } from '../../../shared/wire/gen/synod/v1/peer_service.ts';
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

/** What lies below a call: it holds messages until it is asked, each time for one. */
class Network {
  readonly #waiting: unknown[] = [];
  #asked = 0;
  receive: (message: unknown) => void = () => undefined;

  startRead(): void {
    this.#asked++;
    this.#give();
  }

  send(message: unknown): void {
    this.#waiting.push(message);
    this.#give();
  }

  #give(): void {
    while (this.#asked > 0 && this.#waiting.length > 0) {
      this.#asked--;
      this.receive(this.#waiting.shift());
    }
  }
}

/** A reader as grpc-js has one. */
function reader(startRead: () => void): Readable {
  const stream = new Readable({ objectMode: true, read: startRead });
  stream.on('data', (each: { readonly number: number }) => heard.push(each.number));
  return stream;
}

function clientCall(network: Network): void {
  const next = {
    start: (_: Metadata, listener: { onReceiveMessage: (message: unknown) => void }) => {
      network.receive = (each) => {
        listener.onReceiveMessage(each);
      };
    },
    startRead: () => {
      network.startRead();
    },
  };
  const ports = { table, clock, count: () => undefined };
  const call = new ClientCall(next as never, ONE, ports, undefined);
  const stream = reader(() => {
    call.startRead();
  });
  call.start(new Metadata(), { onReceiveMessage: (each: unknown) => stream.push(each) });
}

const turn = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

const HEADER: Header = {
  cluster: 'ab'.repeat(16),
  configuration: '12'.repeat(8),
  role: 'proposer',
  id: 1,
  incarnation: 'cd'.repeat(8),
};

const message = (number: number) => ({ number });

describe('a call that this process makes', () => {
  test('is read to its end after messages of it were held', async () => {
    const network = new Network();
    clientCall(network);
    network.send(message(1));
    await turn();
    table.add({ id: 'a', action: { kind: 'delay', ms: 50, jitterMs: 0 }, peers: [ONE], direction: 'both', forMs: 0 });
    for (const number of [2, 3, 4]) network.send(message(number));
    await turn();
    expect(heard).toEqual([1]);
    table.heal();
    await turn();
    for (const number of [5, 6, 7, 8]) {
      network.send(message(number));
      await turn();
    }
    expect(heard).toEqual([1, 2, 3, 4, 5, 6, 7, 8]);
  });

  test('is read to its end where nothing is held (control)', async () => {
    const network = new Network();
    clientCall(network);
    for (const number of [1, 2, 3]) {
      network.send(message(number));
      await turn();
    }
    expect(heard).toEqual([1, 2, 3]);
  });
});

describe('a call that this process answers', () => {
  /** A message says how many bytes it has. */
  const LARGE = 1024 * 1024;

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
