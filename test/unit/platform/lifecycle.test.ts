/** Goal: a process ends in order when asked, and at once when something is wrong. */
import { describe, expect, test } from '@jest/globals';
import { EventEmitter } from 'node:events';
import { join } from 'node:path';
import inspector from 'node:inspector';
import { InvariantError } from '../../../shared/base/assert.ts';
import { SynodError } from '../../../shared/base/errors.ts';
import { ClientError } from '../../../shared/platform/grpc/call-error.ts';
import { Lifecycle } from '../../../shared/platform/lifecycle.ts';
import { MODULES } from '../../../shared/platform/modules.ts';
import { silentLog } from '../../support/silent-log.ts';
import { until } from '../../support/until.ts';

function lifecycle(graceMs = 1_000, hasTerminal = false) {
  const signals = new EventEmitter();
  const codes: number[] = [];
  const lines: string[] = [];
  const say = (_: object, message: string): void => void lines.push(message);
  const made = new Lifecycle({
    log: { debug: say, info: say, warn: say, error: say, fatal: say },
    graceMs,
    exit: (code) => codes.push(code),
    signals,
  });
  made.install(hasTerminal);
  return { signals, codes, lines, lifecycle: made };
}

describe('a process', () => {
  test('stops step by step at SIGTERM and exits with 0', async () => {
    const { signals, codes, lifecycle: life } = lifecycle();
    const order: string[] = [];
    for (const step of ['resign', 'server', 'journal'])
      life.onStop(step, async () => {
        await Promise.resolve();
        order.push(step);
      });
    signals.emit('SIGTERM');
    await until(() => codes.length > 0);
    expect(order).toEqual(['resign', 'server', 'journal']);
    expect(codes).toEqual([0]);
  });

  test('runs the other steps when one fails and one does not end', async () => {
    const { signals, codes, lines, lifecycle: life } = lifecycle(20);
    let last = false;
    life.onStop('bad', () => {
      throw new Error('broken');
    });
    life.onStop('stuck', () => new Promise(() => undefined));
    life.onStop('last', () => {
      last = true;
    });
    signals.emit('SIGINT');
    await until(() => codes.length > 0);
    expect(last).toBe(true);
    expect(lines).toContain('a step of the stop did not end within stop.grace');
    expect(lines).not.toContain('stopped');
    expect(lines.at(-1)).toMatch(/^ending before the stop is complete/);
    expect(codes).toEqual([0]);
  });

  test('takes the echo of a signal for what it is', async () => {
    const { signals, codes, lifecycle: life } = lifecycle();
    let release: () => void = () => undefined;
    life.onStop('wait', () => new Promise<void>((resolve) => (release = resolve)));
    signals.emit('SIGINT');
    signals.emit('SIGINT');
    expect(codes).toEqual([]);
    release();
    await until(() => codes.length > 0);
    expect(codes).toEqual([0]);
  });

  test.each(['uncaughtException', 'unhandledRejection'])('ends at once with 1 at an %s, and runs no steps', (name) => {
    const { signals, codes, lines, lifecycle: life } = lifecycle();
    let ran = false;
    life.onStop('step', () => {
      ran = true;
    });
    signals.emit(name, new Error('oops'));
    expect(codes).toEqual([1]);
    expect(ran).toBe(false);
    expect(lines[0]).toMatch(/^ending now/);
  });

  test('goes on when a module that somebody brought along forgets a promise, and says which', () => {
    const { signals, codes, lines } = lifecycle();
    MODULES.add('file:///machines.mjs');
    const error = new Error('forgotten');
    error.stack = 'Error: forgotten\n    at audit (file:///machines.mjs:3:9)';
    signals.emit('unhandledRejection', error);
    MODULES.clear();
    expect([codes, lines]).toEqual([[], [expect.stringMatching(/^a module seems to have a promise/)]]);
    signals.emit('unhandledRejection', error);
    expect(codes).toEqual([1]);
  });

  test('goes on when a timer of such a module throws, and says which', () => {
    const { signals, codes, lines } = lifecycle();
    MODULES.add('file:///machines.mjs');
    const error = new Error('late');
    error.stack = 'Error: late\n    at Timeout._onTimeout (file:///machines.mjs:3:9)';
    signals.emit('uncaughtException', error);
    MODULES.clear();
    expect([codes, lines]).toEqual([[], [expect.stringMatching(/^a module seems to have thrown/)]]);
    signals.emit('uncaughtException', error);
    expect(codes).toEqual([1]);
  });

  test('goes on when a peer resets a connection that nobody listens to, but only if it has a module', () => {
    const { signals, codes } = lifecycle();
    const error = Object.assign(new Error('read ECONNRESET'), {
      code: 'ECONNRESET',
      stack: 'Error: read ECONNRESET\n    at TCP.onStreamRead (node:internal/stream_base_commons:217:20)',
    });
    MODULES.add('file:///machines.mjs');
    signals.emit('uncaughtException', error);
    MODULES.clear();
    expect(codes).toEqual([]);
    signals.emit('uncaughtException', error);
    expect(codes).toEqual([1]);
  });

  test.each(['lmdb', '@grpc'])('ends at an uncaught error of the package %s, although it has a module', (name) => {
    const { signals, codes } = lifecycle();
    const stack = `Error: failed\n    at ${join('/', 'node_modules', name, 'write.js')}:1:1`;
    MODULES.add('file:///machines.mjs');
    signals.emit('unhandledRejection', Object.assign(new Error('failed'), { stack }));
    MODULES.clear();
    expect(codes).toEqual([1]);
  });

  const own = (file: string): string => new URL(`../../../shared/${file}.js`, import.meta.url).href;
  const withFrames = (error: Error, ...places: string[]): Error =>
    Object.assign(error, { stack: ['Error: x', ...places.map((place) => `    at f (${place}:1:1)`)].join('\n') });
  const protobuf = join('/', 'node_modules', '@bufbuild', 'wire.js');
  test.each<[string, Error, number[]]>([
    ['another file of the module, called by Synod', withFrames(new Error(), '/orders.cjs', own('replica/store')), []],
    ['Synod, called by another file', withFrames(new Error(), own('replica/rows'), 'file:///orders.mjs'), []],
    ['the rows that it lent to the module', withFrames(new Error(), own('replica/machine-state')), []],
    ['a call of the client', withFrames(new ClientError('UNAVAILABLE', '', 'none'), own('client/client')), []],
    ['a common package alone', withFrames(new Error(), protobuf), []],
    ['a common package, called by Synod', withFrames(new Error(), protobuf, own('replica/store')), [1]],
    ['Synod, called by Node', withFrames(new Error(), own('replica/store'), 'node:internal/timers'), [1]],
    ['a broken rule, whoever called', withFrames(new InvariantError('R4'), own('replica/store'), '/a.js'), [1]],
    ['Synod, without a stack', withFrames(new SynodError('INTERNAL', '')), [1]],
  ])('with a module, goes on unless an error is only Synod’s: one of %s', (_, error, expected) => {
    const { signals, codes } = lifecycle();
    MODULES.add('file:///machines.mjs');
    signals.emit('unhandledRejection', error);
    MODULES.clear();
    expect(codes).toEqual(expected);
  });

  test('goes on when it has no file left for a connection, and ends at any other error of that kind', () => {
    const { signals, codes, lines } = lifecycle();
    const error = (syscall: string): Error =>
      Object.assign(new Error(`${syscall} EMFILE`), { code: 'EMFILE', syscall });
    for (let i = 0; i < 3; i++) signals.emit('uncaughtException', error('accept'));
    expect([codes, lines]).toEqual([[], [expect.stringMatching(/^no connection can be taken/)]]);
    signals.emit('uncaughtException', error('open'));
    expect(codes).toEqual([1]);
  });

  test('leaves the reason for its end, as one sentence', () => {
    const left: string[] = [];
    const made = new Lifecycle({
      log: silentLog,
      graceMs: 1,
      signals: new EventEmitter(),
      exit: () => undefined,
      leave: (reason) => left.push(reason),
    });
    made.refuse('the disk is older than it once was');
    made.die('the journal could not be written (R4)', new Error('the disk is full'));
    expect(left).toEqual([
      'the disk is older than it once was',
      'the journal could not be written (R4): the disk is full',
    ]);
  });

  test('ends with 78 where no start can succeed until a person did something', () => {
    const { codes, lifecycle: life } = lifecycle();
    life.refuse('the disk is older than it once was');
    expect(codes).toEqual([78]);
  });
});

test('SIGHUP and SIGUSR2 end no role, except that a terminal which closes does', () => {
  const { signals, codes, lines } = lifecycle();
  signals.emit('SIGHUP');
  signals.emit('SIGUSR2');
  expect([codes, lines]).toEqual([[], ['SIGHUP does nothing here', 'SIGUSR2 does nothing here']]);
  expect(lifecycle(1_000, true).signals.listenerCount('SIGHUP')).toBe(0);
});

test('SIGUSR1 has a listener, without which Node opens its debugger', () => {
  const { signals, codes } = lifecycle();
  expect(signals.listenerCount('SIGUSR1')).toBe(1);
  signals.emit('SIGUSR1');
  expect(codes).toEqual([]);
});

test('a debugger that was opened before there was a listener is closed', () => {
  inspector.open(0, '127.0.0.1');
  expect(inspector.url()).toBeDefined();
  lifecycle();
  expect(inspector.url()).toBeUndefined();
});
