/** Goal: a process ends in order when asked, and at once when something is wrong. */
import { describe, expect, test } from '@jest/globals';
import { EventEmitter } from 'node:events';
import inspector from 'node:inspector';
import { InvariantError } from '#shared/base/assert.ts';
import { ClientError } from '#shared/rpc/call-error.ts';
import { Lifecycle, MODULES } from '#shared/process/lifecycle.ts';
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
  test('lets no small buffer keep more than 8 KiB alive', () => {
    Buffer.poolSize = 64 * 1024;
    lifecycle();
    const buffers = Array.from({ length: 100 }, () => Buffer.allocUnsafe(1_000));
    expect(buffers.at(-1)?.buffer.byteLength).toBeLessThan(9 * 1024);
  });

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

  describe.each(['uncaughtException', 'unhandledRejection'])('with a module, at an %s', (event) => {
    function after(error: unknown): { codes: number[]; lines: string[] } {
      const { signals, codes, lines } = lifecycle();
      MODULES.add('/machines.mjs');
      signals.emit(event, error);
      MODULES.clear();
      return { codes, lines };
    }
    let looks = 0;
    const moody = Object.defineProperty(new Error('x'), 'stack', {
      get: () => (looks++ % 2 === 0 ? 'a stack' : (JSON.parse('') as string)),
    });

    test.each<[string, unknown]>([
      ['a plain error', new Error('forgotten')],
      ['an error of Synod’s client', new ClientError('UNAVAILABLE', 'nobody answers', 'none')],
      ['a text that looks like a frame of Synod', new Error('x\n    at /node_modules/lmdb/write.js:1:1\n')],
      ['a million line feeds', new Error(`x${'\n'.repeat(1e6)}y`)],
      ['an error that throws at a second look', moody],
    ])('goes on after %s, and logs it', (_, error) => {
      expect(after(error)).toEqual({ codes: [], lines: [expect.stringContaining('probably of a module')] });
    });

    test('negative control: ends at a broken invariant', () => {
      expect(after(new InvariantError('R4')).codes).toEqual([1]);
    });
  });

  test('goes on when it has no file left for a connection, and ends at any other error of that kind', () => {
    const { signals, codes, lines } = lifecycle();
    const error = (syscall: string): Error =>
      Object.assign(new Error(`${syscall} EMFILE`), { code: 'EMFILE', syscall });
    for (let i = 0; i < 3; i++) signals.emit('uncaughtException', error('accept'));
    expect([codes, lines]).toEqual([[], [expect.stringMatching(/^out of file descriptors/)]]);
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
