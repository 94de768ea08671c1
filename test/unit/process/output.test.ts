/** Goal: whoever reads a process's lines, or does not, the process goes on, and what was lost is counted. Method: a reader that takes what the test says. */
import { spawn, spawnSync } from 'node:child_process';
import { closeSync, mkdtempSync, openSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, test } from '@jest/globals';
import { leaveReason } from '#shared/process/lifecycle.ts';
import { Output } from '#shared/process/telemetry/output.ts';
import { until } from '../../support/until.ts';

/** Imports take URLs: a path would be cut at `#`. */
const urlOf = (name: string): string => new URL(name, import.meta.url).href;

/** Takes `room` bytes, then fails with `code`. */
class Reader {
  read = '';
  room = Infinity;
  code = 'EAGAIN';
  write = (bytes: Uint8Array): number => {
    if (this.room === 0) throw Object.assign(new Error(this.code), { code: this.code });
    const count = Math.min(this.room, bytes.length);
    this.room -= count;
    this.read += Buffer.from(bytes.subarray(0, count)).toString();
    return count;
  };
}

const numbered = (count: number, from = 0): string[] => Array.from({ length: count }, (_, i) => `line ${i + from}\n`);

test.each(['EAGAIN', 'ENOSPC', 'EPIPE', 'EIO'])(
  'lines wait while a write fails with %s, and come in order',
  async (code) => {
    const reader = new Reader();
    const output = new Output({ write: reader.write });
    reader.code = code;
    reader.room = 10;
    for (const line of numbered(50)) output.write(line);
    expect(reader.read).toBe('line 0\nlin');
    reader.room = Infinity;
    await until(() => reader.read.length > 10);
    expect(reader.read).toBe(numbered(50).join(''));
    expect(output.dropped).toBe(0);
  },
);

test('what does not fit into the queue is dropped, counted, and told once writing works again', async () => {
  const reader = new Reader();
  const output = new Output({ write: reader.write, bytesMax: 70 });
  output.onDropped = (lines) => {
    output.write(`${lines} lost\n`);
  };
  reader.room = 0;
  for (const line of numbered(15)) output.write(line);
  expect(output.dropped).toBe(5);
  reader.room = Infinity;
  await until(() => reader.read.endsWith('lost\n'));
  expect(reader.read).toBe(`${numbered(10).join('')}5 lost\n`);
  output.write('more\n');
  expect(reader.read).toMatch(/5 lost\nmore\n$/);
});

/** An output whose exit may take 100 ms, and the time that it let pass. */
function ending(
  reader: Reader,
  onPause: (now: number) => void,
): { readonly output: Output; readonly now: () => number } {
  let time = 0;
  const now = (): number => time;
  const pause = (ms: number): void => {
    time += ms;
    onPause(time);
  };
  return { output: new Output({ write: reader.write, lastMs: 100, now, pause }), now };
}

test('at the end, the last line is tried longest, behind what is left of one that was begun', () => {
  const reader = new Reader();
  const { output, now } = ending(reader, (time) => {
    if (time > 60) reader.room = Infinity;
  });
  reader.room = 3;
  for (const line of numbered(100)) output.write(line);
  output.finish();
  expect(reader.read).toBe('line 0\nline 99\n');
  expect(now()).toBeLessThan(100);
});

test('a reader that never goes on holds up the end for a bounded time', () => {
  const reader = new Reader();
  reader.room = 0;
  const { output, now } = ending(reader, () => undefined);
  for (const line of numbered(3)) output.write(line);
  output.finish();
  expect([reader.read, now()]).toEqual(['', 100]);
});

/** A file on which a write ends when the test says so. */
class SlowFile {
  readonly reader = new Reader();
  readonly #begun: { bytes: Uint8Array; done: (written: number) => void }[] = [];
  #isWritten = false;
  begin = (bytes: Uint8Array, done: (written: number) => void): void => {
    expect(this.#begun.push({ bytes, done })).toBe(1);
  };
  isWritten = (): boolean => this.#isWritten;

  /** The write ends, and the event loop hears of it. */
  end(): void {
    const { bytes, done } = this.#begun.pop()!;
    done(this.reader.room === 0 ? 0 : this.reader.write(bytes));
  }

  /** The write ends while the process exits. */
  endUnheard(): void {
    this.reader.write(this.#begun.pop()!.bytes);
    this.#isWritten = true;
  }
}

test('a file that stalls holds up nothing: one write is under way, and lines wait in order or are dropped', () => {
  const file = new SlowFile();
  const output = new Output({ write: file.reader.write, file, bytesMax: 70 });
  output.onDropped = (lines) => {
    output.write(`${lines} lost\n`);
  };
  for (const line of numbered(15)) output.write(line);
  expect([file.reader.read, output.dropped]).toEqual(['', 5]);
  for (let i = 0; i < 3; i++) file.end();
  expect(file.reader.read).toBe(`${numbered(10).join('')}5 lost\n`);
});

test('a file whose disk gets full within a line goes on there', () => {
  const file = new SlowFile();
  const output = new Output({ write: file.reader.write, file });
  file.reader.room = 17;
  for (const line of numbered(5)) output.write(line);
  for (let i = 0; i < 3; i++) file.end();
  expect(file.reader.read).toBe('line 0\nline 1\nlin');
  file.reader.room = Infinity;
  output.finish();
  expect(file.reader.read).toBe(numbered(5).join(''));
});

test('the last words do not go to the thread pool, which may be blocked', () => {
  const file = new SlowFile();
  const output = new Output({ write: file.reader.write, file, lastMs: 0 });
  output.expectEnd();
  output.write('why\n');
  output.finish();
  expect(file.reader.read).toBe('why\n');
});

test('at the end, the lines that wait follow the write that is under way, and none comes twice', () => {
  const file = new SlowFile();
  let time = 0;
  const pause = (ms: number): void => {
    time += ms;
    if (time === 20) file.endUnheard();
  };
  const output = new Output({ write: file.reader.write, file, now: () => time, pause });
  for (const line of numbered(5)) output.write(line);
  output.finish();
  expect([file.reader.read, time]).toEqual([numbered(5).join(''), 20]);
});

test.each([
  ['', ''],
  // The mode belongs to the pipe, and Node sets it back when a process ends.
  [', also after another process that shared it has ended', 'process.stdout._handle.setBlocking(true);'],
])(
  'a process whose pipe nobody reads goes on, says later what is missing, and says why it ends%s',
  async (_, meanwhile) => {
    const script = `
    const { createLogger } = await import(${JSON.stringify(urlOf('../../../shared/process/telemetry/logger.ts'))});
    const log = createLogger({ role: 'acceptor', id: 1, level: 'info' });
    ${meanwhile}
    for (let i = 0; i < 20_000; i++) log.info({ i, audit: true }, 'a line of a role');
    process.once('SIGTERM', () => { log.fatal({}, 'the reason'); process.exit(78); });
    process.stderr.write('went on');
    setInterval(() => undefined, 1000);
  `;
    const folder = mkdtempSync(join(tmpdir(), 'synod-output-'));
    writeFileSync(join(folder, 'role.mjs'), script);
    const child = spawn(process.execPath, ['--import', urlOf('../replica/typescript.mjs'), join(folder, 'role.mjs')], {
      stdio: ['ignore', 'pipe', 'pipe'],
    });
    let said = '';
    let read = '';
    child.stderr.on('data', (text: Buffer) => (said += text.toString()));
    const code = new Promise((resolve) => child.once('close', resolve));
    try {
      // Node reads ahead of who asks: nothing is read until there is a listener.
      await until(() => said === 'went on' || child.exitCode !== null);
      expect(said).toBe('went on');
      child.stdout.on('data', (text: Buffer) => (read += text.toString()));
      await until(() => read.includes('this log lacks lines'));
      child.kill('SIGTERM');
      expect(await code).toBe(78);
      const lines = read.trimEnd().split('\n');
      expect(JSON.parse(lines.at(-1) ?? '')).toMatchObject({ level: 'fatal', msg: 'the reason' });
      expect(lines.length).toBeLessThan(20_000);
    } finally {
      child.kill('SIGKILL');
      rmSync(folder, { recursive: true });
    }
  },
);

test('a file has all lines of both streams and of the console, once and in order, as soon as its process has exited', () => {
  const script = `
    const { queueDirectWrites, standardError, standardOutput } = await import(${JSON.stringify(urlOf('../../../shared/process/telemetry/output.ts'))});
    queueDirectWrites();
    // A line that went past the queue, and so waited for the disk, would overtake others.
    const ways = [(line) => standardOutput().write(line + '\\n'), console.log, console.error];
    for (let i = 0; i < 99; i++) {
      ways[i % 3]('line ' + i);
      if (i % 10 === 0) await new Promise(setImmediate);
    }
    standardError().write('line 99\\n');
    process.exit(78);
  `;
  const folder = mkdtempSync(join(tmpdir(), 'synod-output-'));
  writeFileSync(join(folder, 'role.mjs'), script);
  const log = openSync(join(folder, 'log'), 'a');
  const args = ['--import', urlOf('../replica/typescript.mjs'), join(folder, 'role.mjs')];
  const { status } = spawnSync(process.execPath, args, { stdio: ['ignore', log, log] });
  closeSync(log);
  const read = readFileSync(join(folder, 'log'), 'utf8');
  rmSync(folder, { recursive: true });
  expect([status, read]).toEqual([78, numbered(100).join('')]);
});

test('an empty write holds up no later line', () => {
  const lengths: number[] = [];
  const output = new Output({ write: ({ length }) => lengths.push(length) && length });
  for (const line of ['', 'a\n']) output.write(line);
  expect(lengths).toEqual([2]);
});

test('what the console prints to a pipe that nobody reads is dropped, not kept', async () => {
  const script = `
    const { linesDropped, queueDirectWrites } = await import(${JSON.stringify(urlOf('../../../shared/process/telemetry/output.ts'))});
    queueDirectWrites();
    for (let i = 0; i < 200; i++) console.log('x'.repeat(100_000));
    process.exit(process.stdout.writableLength === 0 && linesDropped() > 0 ? 0 : 1);
  `;
  const loader = ['--import', urlOf('../replica/typescript.mjs')];
  const child = spawn(process.execPath, [...loader, '--input-type=module', '-e', script]);
  expect(await new Promise((resolve) => child.once('exit', resolve))).toBe(0);
});

test('a start survives a standard error that cannot be written, and does not end with code 0 if it never finishes', async () => {
  const script = `
    const { runMain } = await import(${JSON.stringify(urlOf('../../../shared/host/main.ts'))});
    runMain(async () => {
      await new Promise((done) => process.stdin.on('end', done).resume());
      process.stderr.write('a warning', () => console.log('it goes on'));
      await new Promise(() => undefined);
    });
  `;
  const args = ['--import', urlOf('../replica/typescript.mjs'), '--input-type=module', '-e', script];
  const child = spawn(process.execPath, args);
  let said = '';
  child.stdout.on('data', (text: Buffer) => (said += text.toString()));
  child.stderr.once('close', () => child.stdin.end()).destroy();
  const code = await new Promise((resolve) => child.once('close', resolve));
  expect([code, said]).toEqual([78, 'it goes on\n']);
});

test.each([
  ['that is denied a file says so in a sentence', 'EACCES', 78, /^permission was denied at the start: no\. [^\n]*\n$/],
  ['that fails for an unknown reason prints its stack', 'EOTHER', 1, /^Error: no\n +at /],
])('a start %s', async (_, code, exit, text) => {
  const script = `
    const { runMain } = await import(${JSON.stringify(urlOf('../../../shared/host/main.ts'))});
    runMain(() => Promise.reject(Object.assign(new Error('no'), { code: '${code}' })));
  `;
  const loader = ['--import', urlOf('../replica/typescript.mjs')];
  const child = spawn(process.execPath, [...loader, '--input-type=module', '-e', script]);
  let said = '';
  child.stderr.on('data', (part: Buffer) => (said += part.toString()));
  expect(await new Promise((resolve) => child.once('close', resolve))).toBe(exit);
  expect(said).toMatch(text);
});

test('the reason for an end is left as one sentence where somebody asks for it, and nowhere else', () => {
  const folder = mkdtempSync(join(tmpdir(), 'synod-reason-'));
  const file = join(folder, 'termination-log');
  leaveReason('nobody asks', file);
  expect(() => readFileSync(file)).toThrow('ENOENT');
  writeFileSync(file, 'a much longer text of an earlier end');
  leaveReason('the disk is another', file);
  expect(readFileSync(file, 'utf8')).toBe('the disk is another');
  rmSync(folder, { recursive: true });
});

test.each([true, false])('the last line gets into a full queue only if the end is announced: %s', (isAnnounced) => {
  const reader = Object.assign(new Reader(), { room: 0 });
  const output = new Output({ write: reader.write, bytesMax: 14 });
  for (const line of numbered(2)) output.write(line);
  if (isAnnounced) output.expectEnd();
  output.write('why\n');
  reader.room = Infinity;
  output.finish();
  expect(reader.read.endsWith('why\n')).toBe(isAnnounced);
});
