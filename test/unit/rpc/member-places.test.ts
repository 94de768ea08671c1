/** Goal: what members hold at a server is bounded, and a faulty one leaves room for the others. */
import { EventEmitter } from 'node:events';
import type { Socket } from 'node:net';
import { expect, test } from '@jest/globals';
import { SERVER_LIMITS } from '../../../shared/rpc/server/limits.ts';
import { Places } from '../../../shared/rpc/server/places.ts';
import { Room } from '../../../shared/rpc/server/relief.ts';
import { MemberPlaces } from '../../../shared/rpc/member-places.ts';

test.each([
  ['another address', '192.0.2.2:1', undefined],
  ['a number in its certificate', '192.0.2.1:3', { role: 'learner', id: 2, name: 'learner 2' } as const],
])('a second connection gets a member no more calls, and one with %s still finds a place', (_, peer, caller) => {
  const places = new MemberPlaces({ calls: 2 });
  places.take('calls', '192.0.2.1:1', undefined);
  expect(() => places.take('calls', '192.0.2.1:2', undefined)).toThrow('members.calls.max is 2');
  expect(() => places.take('calls', peer, caller)).not.toThrow();
});

test('the bytes of requests are limited, and given back once', () => {
  const places = new MemberPlaces({ 'requests.size': 200 });
  const first = places.take('calls', '192.0.2.1:1', undefined);
  const second = places.take('streams', '192.0.2.1:1', undefined);
  first.take(100);
  first.giveBack();
  second.take(100);
  first.giveBack();
  expect(() => second.take(1)).toThrow('members.requests.size.max is 200');
});

test('a member that has filled the reserve of connections gets no more, and loses one to another member', () => {
  const ended: unknown[] = [];
  const places = new Places({ ...SERVER_LIMITS, connectionsMax: 0, reserveMax: 2 }, new Room(), ({ remotePort }) => {
    ended.push(remotePort);
  });
  const refusals = [1, 1, 1, 2].map((host, remotePort) => {
    const socket = Object.assign(new EventEmitter(), { remoteAddress: `192.0.2.${host}`, remotePort });
    const place = places.accept(socket as unknown as Socket, true)!;
    place.isIdle = () => false;
    return places.claimReserve(place)?.refusal;
  });
  expect([refusals, ended]).toEqual([[undefined, undefined, 'members.connections.max', undefined], [1]]);
});

/** Ports with a common limit. `connect` returns why it is refused; `ended` has the ports of those that were driven out. */
function portsIn(names: readonly string[], connectionsMax: number) {
  const room = new Room();
  const ended: string[] = [];
  const ports = names.map((port) => {
    room.servers.add([]);
    return new Places({ ...SERVER_LIMITS, connectionsMax }, room, () => ended.push(port));
  });
  const connect = (port: number, name: string): string | undefined => {
    const socket = Object.assign(new EventEmitter(), { remoteAddress: '192.0.2.1', remotePort: room.places.size });
    const place = ports[port]!.accept(socket as unknown as Socket, true)!;
    place.name = name;
    return room.places.has(place) ? undefined : ports[port]!.claim(place)?.why;
  };
  return { room, ended, connect };
}

test('a certificate with its part at many ports drives out none that has fewer connections in all', () => {
  const { ended, connect } = portsIn(['a', 'b', 'c', 'd'], 12);
  for (let i = 0; i < 6; i++) connect(0, 'modest');
  for (const port of [1, 2, 3]) for (let i = 0; i < 3; i++) connect(port, 'greedy');
  expect([connect(3, 'greedy'), ended]).toEqual([expect.stringContaining('all stores together'), []]);
});

test('a certificate that has filled the common room at one port gives way to another one at any port', () => {
  const { room, ended, connect } = portsIn(['first', 'second'], 4);
  for (let i = 0; i < 4; i++) connect(0, 'greedy');
  expect([1, 2, 3].map(() => connect(1, 'modest'))).toEqual([undefined, undefined, undefined]);
  expect(ended).toEqual(['first']);
  expect(connect(1, 'modest')).toMatch(/^all stores together have 6 connections, so this one may have only 2;/);
  // Once the first port has only its part, it loses no more.
  expect([connect(0, 'greedy'), connect(1, 'third'), connect(1, 'fourth'), connect(1, 'fifth')].slice(1)).toEqual([
    undefined,
    undefined,
    undefined,
  ]);
  expect([ended.filter((port) => port === 'first').length, room.places.size]).toEqual([2, 6]);
});
