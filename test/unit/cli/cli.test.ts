/**
 * Goal: synodctl prints what a person or a script needs, and its exit code and one line on standard error say what happened (R15).
 * Method: command lines run in this process against fake members on loopback.
 */
import { once } from 'node:events';
import { createServer } from 'node:http';
import { createServer as createTcpServer } from 'node:net';
import type { AddressInfo } from 'node:net';
import { copyFileSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, jest, test } from '@jest/globals';
import { proposeMany } from '../../../services/cli/commands/propose-many.ts';
import { Printer } from '../../../services/cli/commands/propose-printer.ts';
import type { Context } from '../../../services/cli/context.ts';
import { findEndpoints, parseEndpoints } from '#shared/ops/endpoints.ts';
import type { Io } from '../../../services/cli/io.ts';
import { noLogsText } from '../../../services/cli/commands/log-rows.ts';
import { run } from '../../../services/cli/program.ts';
import { errorLine, EXIT, worseCode } from '../../../services/cli/exit.ts';
import { SynodError } from '#shared/base/errors.ts';
import { table } from '#shared/ops/table.ts';
import { UsageError } from '#shared/base/usage.ts';
import { ageText, bytesText, showName } from '#shared/ops/text.ts';
import { linesOf, parseValue, showValue } from '#shared/ops/values.ts';
import { SynodClient } from '#shared/client/client.ts';
import { ClientError } from '#shared/client/index.ts';
import type { ProposeStream, StreamAnswer } from '#shared/client/index.ts';
import { markBegun, openDiskIdentity, partOf, readConfigurations, writeConfigurations } from '#shared/journal/index.ts';
import { realClock } from '#shared/process/clock.ts';
import { openDirectoryDisk } from '#shared/process/disk.ts';
import { service } from '#shared/rpc/methods.ts';
import { serve } from '#shared/rpc/serve.ts';
import { VERSION } from '#shared/process/version.ts';
import { Process } from '#shared/wire/gen/synod/v1/common.ts';
import { LearnerServiceService, LearnerServiceStatusResponse } from '#shared/wire/gen/synod/v1/learner_service.ts';
import { ProposerServiceService } from '#shared/wire/gen/synod/v1/proposer_service.ts';
import { silentLog } from '../../support/silent-log.ts';
import { until } from '../../support/until.ts';
import {
  BALLOT_TEXT,
  FakeLog,
  deadAddress,
  fakeAcceptor,
  fakeLearner,
  fakeProposer,
} from '../../support/fake-roles.ts';
import type { FakeLearner, FakeProposer } from '../../support/fake-roles.ts';
import { firstOf, nextOf } from '../../support/configurations.ts';
import { IDENTITY as JOURNAL, open as openJournalOn } from '../journal/support.ts';
import { NO_UTF8, ORDINARY, OTHER_ENCODINGS } from '../../support/saved.ts';

let log: FakeLog;
let proposer: FakeProposer;
let learner: FakeLearner;
const cleanups: (() => void)[] = [];
beforeEach(async () => {
  log = new FakeLog();
  proposer = await fakeProposer(log);
  learner = await fakeLearner(log);
  cleanups.push(proposer.stop, learner.stop);
});
afterEach(() => {
  for (const cleanup of cleanups.splice(0).reverse()) cleanup();
});

interface Result {
  readonly code: number;
  readonly out: string[];
  readonly err: string[];
}

const TIMED = new Set(['propose', 'log', 'logs', 'subscribe', 'leader', 'status']);

async function synodctl(args: readonly string[], given: Partial<Io> = {}): Promise<Result> {
  const out: string[] = [];
  const err: string[] = [];
  const endpoints = `proposer=${proposer.address},learner=${learner.address}`;
  // A machine that stalls would use up the default of 5 s.
  const isTimed = TIMED.has(args[0] ?? '') && !args.some((arg) => /^--(timeout|file|$)/.test(arg));
  const code = await run(isTimed ? [...args, '--timeout', '60'] : args, {
    out: (line) => out.push(line),
    err: (line) => err.push(line),
    env: { SYNOD_ENDPOINTS: endpoints },
    input: (async function* () {})(),
    piped: false,
    listens: async () => false,
    signal: new AbortController().signal,
    ...given,
  });
  return { code, out, err };
}

function ignore(): void {
  // The server has nothing to say that these tests want to know.
}

async function* lines(...chunks: (string | Uint8Array)[]): AsyncGenerator<string | Uint8Array> {
  yield* chunks;
}

/** A file with this content, removed after the test. */
function fileOf(content: string | Uint8Array): string {
  const folder = mkdtempSync(join(tmpdir(), 'synod-cli-'));
  cleanups.push(() => rmSync(folder, { recursive: true }));
  writeFileSync(join(folder, 'values'), content);
  return join(folder, 'values');
}

describe('propose', () => {
  test('prints log, slot, ballot and value', async () => {
    expect(await synodctl(['propose', 'hello'])).toEqual({
      code: 0,
      out: [`default  slot 0  ballot ${BALLOT_TEXT}  hello`],
      err: [],
    });
  });

  test('with --quiet prints only errors', async () => {
    expect(await synodctl(['propose', '--quiet', 'a', 'b'])).toEqual({ code: 0, out: [], err: [] });
    expect(log.texts()).toEqual(['a', 'b']);
    proposer.faults.push({ code: 3, outcome: 'none', message: 'no room' });
    expect(await synodctl(['propose', '-q', 'c'])).toMatchObject({
      code: 1,
      err: [expect.stringContaining('no room')],
    });
  });

  test('prints who promised and who voted when it is asked to, of one value and of several', async () => {
    const shown = ({ out }: Result): string[] => out.map((line) => line.replace(/ {2}after [\d.]+ ms$/, ''));
    const one = await synodctl(['propose', 'hello', '--progress']);
    expect(one).toMatchObject({ code: 0, err: [] });
    expect(shown(one)).toEqual([
      `default  promised by acceptor 1  ballot ${BALLOT_TEXT}`,
      `default  accepted by acceptor 1  slot 0  ballot ${BALLOT_TEXT}`,
      `default  slot 0  ballot ${BALLOT_TEXT}  hello`,
    ]);
    const two = await synodctl(['propose', 'a', 'b', '--progress']);
    expect(shown(two).filter((line) => line.includes('accepted'))).toEqual(
      [1, 2].map((n) => `default  value ${n}  accepted by acceptor 1  slot 0  ballot ${BALLOT_TEXT}`),
    );
    expect((await synodctl(['propose', 'a', 'b'])).out).toHaveLength(2);
    const [first] = (await synodctl(['propose', 'hello', '--progress', '--json'])).out;
    expect(JSON.parse(first!)).toEqual({
      log: 'default',
      value: 1,
      progress: { kind: 'promised', acceptor: 1, ballot: BALLOT_TEXT },
      ms: expect.any(Number),
    });
  });

  test('takes many values, from arguments, a file or standard input, and answers in their order', async () => {
    const file = fileOf('c\nd\n');
    expect((await synodctl(['propose', 'a', 'b'])).code).toBe(0);
    expect((await synodctl(['propose', '--file', file])).code).toBe(0);
    const { code, out } = await synodctl(['propose'], { piped: true, input: lines('e\nf', 'g\n') });
    expect(code).toBe(0);
    expect(out).toEqual([4, 5].map((slot, at) => `default  slot ${slot}  ballot ${BALLOT_TEXT}  ${['e', 'fg'][at]!}`));
    expect(log.texts()).toEqual(['a', 'b', 'c', 'd', 'e', 'fg']);
  });

  test.each(ORDINARY)('lines with %s are the same values, from a file and from standard input', async (_, save) => {
    const given = save('café\n b \n');
    const fromFile = await synodctl(['propose', '--file', fileOf(given)]);
    const input = lines(given.subarray(0, 2), given.subarray(2));
    const fromInput = await synodctl(['propose'], { piped: true, input });
    expect([fromFile.code, fromInput.code, log.texts()]).toEqual([0, 0, ['café', ' b ', 'café', ' b ']]);
  });

  test.each(OTHER_ENCODINGS)('lines in %s are refused, with the encoding', async (_, save) => {
    const given = save('a\nb\n');
    const fromFile = await synodctl(['propose', '--file', fileOf(given)]);
    const fromInput = await synodctl(['propose'], { piped: true, input: lines(given) });
    expect(fromFile).toMatchObject({ code: 2, err: [expect.stringMatching(`line 1 of .*values: ${NO_UTF8}`)] });
    expect(fromInput).toMatchObject({ code: 1, err: [expect.stringContaining(`of standard input: ${NO_UTF8}`)] });
    expect(log.texts()).toEqual([]);
  });

  test.each([
    ['alone', 'a\rb\r'],
    ['and a final LF', 'a\rb\r\n'],
    ['beyond the size of any value', 'a\r'.repeat(5_000_000)],
  ])('lines that end in CR %s are refused, with the cause', async (_, given) => {
    const fromFile = await synodctl(['propose', '--file', fileOf(given)]);
    const fromInput = await synodctl(['propose'], { piped: true, input: lines(given.slice(0, -1), given.slice(-1)) });
    const err = [expect.stringContaining('carriage return (CR) without a line feed')];
    expect([fromFile, fromInput, log.texts()]).toMatchObject([{ code: 2, err }, { code: 1, err }, []]);
  });

  test('bytes that are no text are given in base64', async () => {
    expect((await synodctl(['propose', '--base64', '--file', fileOf('\uFEFFY2Fm6Q==\r\n')])).code).toBe(0);
    expect(log.values.map((value) => Buffer.from(value).toString('latin1'))).toEqual(['caf\xe9']);
    // An argument of the command line has lost such bytes before a program can see them.
    const argument = await synodctl(['propose', 'caf\ufffd']);
    expect([argument.code, argument.err.join()]).toEqual([2, expect.stringContaining('must be UTF-8')]);
  });

  test('a file is checked before anything of it is proposed, and the line at fault is named', async () => {
    for (const [bad, text] of [
      ['a\n\nb\n', 'line 2 of'],
      [`a\nb\n${'x'.repeat(1_572_865)}\n`, 'line 3 of'],
    ] as const) {
      const { code, err, out } = await synodctl(['propose', '--file', fileOf(bad)]);
      expect([code, out, err.join().includes(text)]).toEqual([2, [], true]);
    }
    expect((await synodctl(['propose', 'a', '', 'b'])).err.join()).toContain('VALUE 2: the value is empty');
    expect(log.texts()).toEqual([]);
    // Control: without the empty line it goes through.
    expect((await synodctl(['propose', '--file', fileOf('a\nb\n')])).code).toBe(0);
    expect(log.texts()).toEqual(['a', 'b']);
  });

  test('a line of standard input that is no value ends the proposing: it is named, with what was chosen before it', async () => {
    const input = lines('a\nb\n\nc\n');
    const { code, out, err } = await synodctl(['propose'], { piped: true, input });
    expect([code, out.length, log.texts()]).toEqual([1, 2, ['a', 'b']]);
    expect(err).toEqual([
      'synodctl: line 3 of standard input: the value is empty: at least one byte is needed; ' +
        '2 of the 2 values before it were chosen, and nothing from there on was sent [PARTIAL]',
    ]);
  });

  test('a load of which not all was chosen ends with one error: how much was, what is not known, and where to go on', async () => {
    proposer.breakStreamAfter = 30;
    log.expireOnBreak = true;
    const file = fileOf(Array.from({ length: 3_000 }, (_, i) => `${i + 1}\n`).join(''));
    const { code, out, err } = await synodctl(['propose', '--file', file, '--json']);
    // The first message had its effect, and its answers were lost with the session.
    const { error } = JSON.parse(err[0]!) as { error: Record<string, unknown> };
    const { chosen, next } = error as { chosen: number; next: number };
    expect([code, err.length, error['outcome'], out.length]).toEqual([3, 1, 'unknown', chosen]);
    const [[from, to] = [0, 0]] = error['unknown'] as [number, number][];
    expect(from).toBe(1);
    expect([chosen, next]).toEqual([next - 1 - to, next]);
    // Nothing from there on is in the log, and nothing is there twice: whoever goes on there doubles nothing.
    const lines = log.texts().map(Number);
    expect([Math.max(...lines) < next, new Set(lines).size]).toEqual([true, lines.length]);
  });

  test('the slot to look from is not above a line of unknown outcome, although lines around it were chosen later', async () => {
    const printer = new Printer({ print: () => undefined } as unknown as Context, 'x', false, 'line');
    const answer = (firstSequence: number, how: object): void => {
      printer.answered({ firstSequence, count: 1, ...how } as StreamAnswer);
    };
    // Line 3 is in slot 11. Line 2 had to be sent again.
    const meanwhile = [
      () => undefined,
      () => answer(1, { kind: 'chosen', firstSlot: 10 }),
      () => answer(2, { kind: 'chosen', firstSlot: 12 }),
      () => {
        answer(3, { kind: 'refused', error: new ClientError('DEADLINE_EXCEEDED', 'no answer', 'unknown') });
        answer(4, { kind: 'chosen', firstSlot: 13 });
      },
    ];
    const stream = { write: async () => meanwhile.shift()?.(), finish: async () => undefined };
    const lines = ['1', '2', '3', '4'].map((line) => Buffer.from(line));
    await expect(
      proposeMany(() => stream as unknown as ProposeStream, lines, false, printer, new AbortController().signal),
    ).rejects.toThrow('Whether line 3 was chosen is not known: look with synodctl log --log x --from 11.');
  });

  /** Proposes two lines, and reads the rest of the input once they are chosen. */
  async function loadWithPause(rest: (stream: ProposeStream) => Promise<string>): Promise<Result> {
    const opened = jest.spyOn(SynodClient.prototype, 'proposeStream');
    cleanups.push(() => opened.mockRestore());
    const out: string[] = [];
    async function* input(): AsyncGenerator<string> {
      yield 'a\nb\n';
      await until(() => out.length === 2);
      yield await rest(opened.mock.results[0]!.value as ProposeStream);
    }
    return synodctl(['propose'], { piped: true, input: input(), out: (line) => out.push(line) });
  }

  test('a load goes on when a proxy cancels its idle stream', async () => {
    const { code } = await loadWithPause(async (stream) => {
      proposer.breakStreams({ code: 1, outcome: 'unknown' });
      await until(() => stream.isClosed || proposer.streamed.filter(({ hello }) => hello !== undefined).length === 2);
      return 'c\n';
    });
    expect([code, log.texts()]).toEqual([0, ['a', 'b', 'c']]);
  });

  /** Proposes a file of three lines. After the first one, the proposer answers nothing for 12 seconds of the client's clock. */
  async function loadWithSilence(...flags: string[]): Promise<Result> {
    const now = jest.spyOn(realClock, 'now').mockReturnValue(0);
    cleanups.push(() => now.mockRestore());
    log.window = 1;
    const out = jest.fn<Io['out']>().mockImplementationOnce(() => (proposer.silent = true));
    const load = synodctl(['propose', '--file', fileOf('a\nb\nc\n'), ...flags], { out });
    await until(() => proposer.streamed.flatMap(({ proposals }) => proposals).length === 2);
    now.mockReturnValue(12_000);
    proposer.silent = false;
    return load;
  }

  test('a load outlasts a silence of the proposers that is longer than the time limit of one value', async () => {
    expect(await loadWithSilence()).toMatchObject({ code: 0, err: [] });
    expect(log.texts()).toEqual(['a', 'b', 'c']);
  });

  test('control: with the time limit of one value, a load does not outlast that silence', async () => {
    const { code, err } = await loadWithSilence('--timeout', '5');
    expect([code, err]).toEqual([3, [expect.stringContaining('within 5000 ms (--timeout)')]]);
  });

  test('a load whose idle stream ends for good fails, and says where to go on', async () => {
    const { code, err } = await loadWithPause(async (stream) => {
      proposer.breakStreams({ code: 7, outcome: 'unknown', message: 'not allowed' });
      await until(() => stream.isClosed);
      return 'c\n';
    });
    const said = 'synodctl: not allowed. 2 lines were chosen. Nothing from line 3 on was chosen: go on there [PARTIAL]';
    expect([code, err]).toEqual([1, [said]]);
  });

  test('a load whose input cannot be read fails, and says what was chosen', async () => {
    const { code, err } = await loadWithPause(() => Promise.reject(new Error('read EIO')));
    expect([code, err]).toEqual([1, [expect.stringContaining('read EIO; 2 of the 2 values before it were chosen')]]);
  });

  test('Ctrl-C during a load ends it with the same summary: what was chosen, and where to continue', async () => {
    const interrupt = new AbortController();
    const input = (async function* () {
      yield 'a\nb\nc\n';
      await new Promise(() => undefined);
    })();
    const out: string[] = [];
    const { code, err } = await synodctl(['propose'], {
      piped: true,
      input,
      signal: interrupt.signal,
      out: (line) => {
        if (out.push(line) === 3) interrupt.abort();
      },
    });
    expect([code, log.texts()]).toEqual([1, ['a', 'b', 'c']]);
    expect(err).toEqual([
      'synodctl: interrupted. 3 lines were chosen. Nothing from line 4 on was chosen: go on there [PARTIAL]',
    ]);
  });

  test('Ctrl-C before anything was chosen is no success: nothing was done', async () => {
    const interrupt = new AbortController();
    const input = (async function* () {
      interrupt.abort();
      yield '';
      await new Promise(() => undefined);
    })();
    expect(await synodctl(['propose'], { piped: true, input, signal: interrupt.signal })).toMatchObject({
      code: 130,
      err: ['synodctl: interrupted; nothing was sent'],
    });
  });

  test('no values are the same clear error from a file and from standard input, and nothing is sent', async () => {
    const none = {
      code: 2,
      out: [],
      err: ['synodctl: no input: give at least one VALUE, or one per line in a file or on standard input'],
    };
    expect(await synodctl(['propose', '--file', fileOf('')])).toEqual(none);
    expect(await synodctl(['propose'], { piped: true })).toEqual(none);
    expect([proposer.streamed, proposer.requests, log.sessions]).toEqual([[], [], 0]);
  });

  test('the name of a log cannot break a line: it is written out, and exact in JSON', async () => {
    const name = 'x\u001b[31m\ny';
    const { out } = await synodctl(['propose', 'v', '--log', name]);
    expect(out).toEqual([`"x\\u001b[31m\\ny"  slot 0  ballot ${BALLOT_TEXT}  v`]);
    const json = await synodctl(['propose', 'v', '--log', name, '--json']);
    expect(JSON.parse(json.out[0]!)).toMatchObject({ log: name });
    const moved = await synodctl(['leader', 'move', name, '2']);
    expect(moved.out.join()).toContain('"x\\u001b[31m\\ny" is led by proposer 2');
    proposer.faults.push({ code: 9, outcome: 'none', message: `log "${name}" is closed` });
    expect((await synodctl(['leader', 'move', name, '2'])).err.join()).not.toMatch(/[\p{Cc}\p{Cf}]/u);
    expect(table(['log', 'end'], [[name, '1']])).toHaveLength(2);
  });

  test('a log can be named in the quoted form of the tables, in an option and in an argument', async () => {
    const shown = String.raw`"orders\u0000"`;
    const { out } = await synodctl(['propose', 'v', '--log', shown, '--json']);
    expect(JSON.parse(out[0]!)).toMatchObject({ log: 'orders\0' });
    expect((await synodctl(['leader', 'move', shown, '2'])).out.join()).toContain(`${shown} is led by proposer 2`);
  });

  test('proposes a decree', async () => {
    const { out } = await synodctl(['propose', '--protocol', 'basic', '--log', 'd', 'me']);
    expect(out).toEqual([`d  slot 0  ballot ${BALLOT_TEXT}  me`]);
    expect(proposer.requests[0]?.protocol).toBe(1);
  });

  test('proposes FAST, in a log or a decree, and prints the way that it took', async () => {
    const decree = await synodctl(['propose', '--protocol', 'fast', '--decree', '--log', 'd', 'me']);
    expect(decree.out[0]).toMatch(/^d {2}slot 0 .* me {2}fast, 1 round$/);
    const inLog = await synodctl(['propose', '--protocol', 'fast', '--log', 'f', 'me', '--json']);
    expect(JSON.parse(inLog.out[0] ?? '')).toMatchObject({ log: 'f', own: true, path: 'fast', rounds: 1 });
    const sent = proposer.requests
      .filter(({ retry }) => !retry)
      .map(({ protocol, decree: isDecree, session }) => [protocol, isDecree, session > 0]);
    expect(sent).toEqual([
      [3, true, false],
      [3, false, expect.anything()],
    ]);
    expect((await synodctl(['propose', '--decree', 'x'])).err.join()).toContain('give --protocol basic or fast');
  });

  test.each([
    [['propose'], 'give at least one VALUE'],
    [['propose', ''], 'the value is empty'],
    [['propose', 'a', '', 'b'], 'the value is empty|an empty line is no value'],
    [['propose', '--file', '/nowhere/at/all'], 'cannot be read'],
    [['propose', 'a', '--file', 'b'], 'give values or --file, not both'],
    [['propose', 'a', 'b', '--protocol', 'basic'], 'one value is proposed at a time'],
    [['propose', 'a', '--timeout', '2 days'], '--timeout must be a duration such as 50ms, 10s or 2m, from 1ms'],
    [['propose', 'a', '--log', ''], 'the log has no name'],
    [['propose', '--base64', '%'], 'is not base64'],
    [['log', '--from', '9223372036854775807'], '--from must be a whole number from 0 to 2^53 − 1, not'],
  ])('%j: a wrong command line is told apart, and nothing is proposed', async (args, text) => {
    const { code, err } = await synodctl(args);
    expect([1, 2]).toContain(code);
    expect(text.split('|').some((each) => err.join(' ').includes(each))).toBe(true);
    expect(log.texts().filter((value) => value !== 'a')).toEqual([]);
  });
});

describe('exit codes', () => {
  test('0 for help, which shows an example and the codes, of every command', async () => {
    for (const command of [
      ...[['propose'], ['log'], ['subscribe'], ['logs'], ['status'], ['quorum']],
      ...[
        ['leader', 'move'],
        ['learner', 'forget'],
        ...['partition', 'drop', 'delay', 'heal', 'list'].map((name) => ['fault', name]),
        ['journal', 'verify'],
        ['journal', 'dump'],
      ],
    ]) {
      const { code, out } = await synodctl([...command, '--help']);
      expect([command, code]).toEqual([command, 0]);
      expect(out.join('\n')).toContain(`Example:\n  synodctl ${command.join(' ')}`);
      expect(out.join('\n')).toContain('3 outcome unknown');
    }
  });

  test('1 for what is refused, with outcome none', async () => {
    proposer.faults.push({ code: 3, outcome: 'none', message: 'no room for one more log' });
    expect(await synodctl(['propose', 'x'])).toEqual({
      code: 1,
      out: [],
      err: ['synodctl: no room for one more log [INVALID_ARGUMENT, outcome none: nothing was changed]'],
    });
  });

  test('3 for an outcome that is not known, also as JSON', async () => {
    proposer.faults.push({ code: 9, outcome: 'unknown', message: 'the session expired' });
    const { code, err } = await synodctl(['propose', 'x', '--json']);
    expect(code).toBe(3);
    expect(err.map((line) => JSON.parse(line) as unknown)).toEqual([
      { error: { code: 'FAILED_PRECONDITION', message: 'the session expired', outcome: 'unknown' } },
    ]);
  });

  test('4 for a dead port, with the address and what to start', async () => {
    const dead = deadAddress();
    const named = await synodctl(['propose', 'x', '--endpoints', `proposer=${dead}`]);
    expect(named.code).toBe(4);
    expect(named.err).toHaveLength(1);
    expect(named.err[0]).toContain(`nobody answers at ${dead}: the connection is refused`);
    const found = await synodctl(['propose', 'x'], { env: {} });
    expect(found.code).toBe(4);
    expect(found.err[0]).toContain('no proposer answers at 127.0.0.1:7201, 127.0.0.1:7202');
    expect(found.err[0]).toContain('start a cluster with npm start');
  });

  test('2 where the command line names no member of the role that is needed', async () => {
    const { code, err } = await synodctl(['log', '--endpoints', `proposer=${proposer.address}`]);
    expect([code, err]).toEqual([2, ['synodctl: no learner is named in --endpoints: add learner=HOST:PORT']]);
    const dead = deadAddress();
    expect((await synodctl(['status', '--endpoints', `learner=${dead}`])).code).toBe(4);
  });

  test('what answers at a wrong port is told apart: another role, and what speaks no gRPC', async () => {
    const role = await synodctl(['log', '--endpoints', `learner=${proposer.address}`]);
    expect([role.code, role.err.join()]).toEqual([
      1,
      expect.stringContaining(`what answers at ${proposer.address} is not a learner`),
    ]);
    const web = createServer((_request, response) => response.end('hello'));
    await new Promise<void>((resolve) => web.listen(0, '127.0.0.1', resolve));
    cleanups.push(() => void web.close());
    const address = `127.0.0.1:${(web.address() as AddressInfo).port}`;
    const page = await synodctl(['log', '--endpoints', `learner=${address}`]);
    expect([page.code, page.err]).toEqual([
      4,
      [expect.stringContaining(`what listens at ${address} does not speak gRPC`)],
    ]);
    expect(page.err.join()).not.toMatch(/Resolution note|\d{4}-\d\d-\d\dT/);
  });

  test('a member of another role is not taken for one that is down', async () => {
    const other = await serve({
      address: '127.0.0.1:0',
      facing: 'clients',
      services: [service({ method: ProposerServiceService.status }, { method: () => new Promise(() => undefined) })],
      log: { debug: ignore, info: ignore, warn: ignore, error: ignore, fatal: ignore },
    });
    cleanups.push(() => void other.close(0));
    for (const [command, role] of [
      ['log', 'a learner'],
      ['status', 'an acceptor'],
      ['logs', 'an acceptor'],
    ] as const) {
      const { code, err } = await synodctl([command, '--endpoints', `${role.split(' ')[1]!}=${other.address}`]);
      expect([code, err]).toEqual([1, [expect.stringContaining(`what answers at ${other.address} is not ${role}`)]]);
      expect(err.join()).not.toMatch(/nobody|no status/);
    }
  });

  test('the time of a call has the name that the command line gives it, for one value and for many', async () => {
    proposer.silent = true;
    // On a stalled machine, the time limit can pass before anything is sent.
    const sent = async (...values: string[]): Promise<Result> => {
      const result = await synodctl(['propose', ...values, '--timeout', '1']);
      return result.code === EXIT.unreachable ? sent(...values) : result;
    };
    const [one, many] = [await sent('a'), await sent('a', 'b')];
    expect([one.code, many.code]).toEqual([3, 1]);
    for (const { err } of [one, many]) expect(err.join()).toMatch(/ within 1000 ms \(--timeout\)/);
  });

  test('a value over the limit is refused with the limit in bytes, which is no setting', async () => {
    const { code, err } = await synodctl(['propose', 'x'.repeat(1_572_865)]);
    expect([code, err.join()]).toEqual([
      1,
      expect.stringContaining('the limit is 1572864 bytes (1.5 MiB); it is fixed'),
    ]);
    expect((await synodctl(['propose', 'x'.repeat(1_572_864), '--timeout', '60'])).code).toBe(0);
  });

  test('of several outcomes, one that is not known is told before any other', () => {
    expect(worseCode(EXIT.unknown, EXIT.unreachable)).toBe(EXIT.unknown);
    expect(worseCode(EXIT.unreachable, EXIT.unknown)).toBe(EXIT.unknown);
    expect(worseCode(EXIT.refused, EXIT.ok)).toBe(EXIT.refused);
  });

  test('1 for a folder without a journal', async () => {
    const folder = mkdtempSync(join(tmpdir(), 'synod-cli-'));
    cleanups.push(() => rmSync(folder, { recursive: true }));
    const { code, err } = await synodctl(['journal', 'verify', folder]);
    expect([code, err.join()]).toEqual([1, expect.stringContaining('holds no journal')]);
  });
});

describe('reading', () => {
  beforeEach(() => {
    for (const [at, text] of ['one', 'two', 'a\tb'].entries()) log.apply(Buffer.alloc(16), 1, at, Buffer.from(text));
    log.apply(Buffer.alloc(16), 1, 4, Buffer.from([255, 254]));
  });

  test('log prints slots in order, values readable', async () => {
    expect((await synodctl(['log'])).out).toEqual([
      `slot 0  ballot ${BALLOT_TEXT}  one`,
      `slot 1  ballot ${BALLOT_TEXT}  two`,
      `slot 2  ballot ${BALLOT_TEXT}  "a\\tb"`,
      `slot 3  ballot ${BALLOT_TEXT}  base64://4=`,
    ]);
  });

  test('log asks every learner for all up to the end that it found first: another one may be behind', async () => {
    for (let at = 4; at < 1_500; at++) log.apply(Buffer.alloc(16), 1, at + 1, Buffer.from(String(at)));
    expect((await synodctl(['log', '--limit', '10000'])).out).toHaveLength(1_500);
    // On a machine that stalls, the client repeats a read.
    const reads = new Set(learner.reads.map(({ from, to, linearizable }) => `${from} ${to} ${linearizable}`));
    expect([...reads]).toEqual(['0 undefined true', '1000 1500 true']);
  });
});

describe('operating', () => {
  test('leader move warns if no learner answers', async () => {
    const move = (at: string): Promise<Result> =>
      synodctl(['leader', 'move', 'orders', '2', '--endpoints', `proposer=${proposer.address},learner=${at}`]);
    expect(await move(deadAddress())).toMatchObject({ code: 0, err: [expect.stringContaining('no learner answers')] });
    expect(await move(learner.address)).toMatchObject({ code: 0, err: [] });
  });

  test('leader move asks the proposer that leads when another one names it, once', async () => {
    const other = await fakeProposer(log, 2);
    cleanups.push(other.stop);
    const named = { code: 9, outcome: 'none', message: 'led by proposer 2; ask it', leader: other.address } as const;
    proposer.faults.push(named);
    expect(await synodctl(['leader', 'move', 'orders', '1'])).toMatchObject({ code: 0, err: [] });
    // Control: a refusal that names nobody is passed on, and so is the second one.
    proposer.faults.push({ code: 9, outcome: 'none', message: 'not known to be alive' });
    expect((await synodctl(['leader', 'move', 'orders', '1'])).err.join()).toContain('not known to be alive');
    proposer.faults.push(named);
    other.faults.push({ ...named, message: 'led by proposer 1; ask it', leader: proposer.address });
    expect((await synodctl(['leader', 'move', 'orders', '1'])).err.join()).toContain('led by proposer 1');
  });

  test('an address of another role does not keep a command from the next one', async () => {
    const endpoints = `proposer=${learner.address},proposer=${proposer.address}`;
    expect(await synodctl(['leader', 'move', 'a', '2', '--endpoints', endpoints])).toMatchObject({ code: 0, err: [] });
  });

  test('what one address swallows, another one is asked for', async () => {
    // It takes connections and never says a word, like a host that is gone.
    const silent = createTcpServer((socket) => cleanups.push(() => void socket.destroy())).listen(0, '127.0.0.1');
    await once(silent, 'listening');
    cleanups.push(() => void silent.close());
    const swallows = `127.0.0.1:${(silent.address() as AddressInfo).port}`;
    const endpoints = `proposer=${swallows},proposer=${proposer.address}`;
    expect(await synodctl(['leader', 'move', 'orders', '2', '--endpoints', endpoints])).toMatchObject({
      code: 0,
      err: [],
    });
    const alone = await synodctl([
      'leader',
      'move',
      'orders',
      '2',
      '--timeout',
      '1',
      '--endpoints',
      `proposer=${swallows}`,
    ]);
    expect([alone.code, alone.err.join()]).toEqual([4, expect.stringContaining('no connection within 1000 ms')]);
  });

  test('learner forget asks the next learner when the first one has the request and does not answer', async () => {
    const first = await fakeLearner(log);
    cleanups.push(first.stop);
    first.timesOut = true;
    const disk = 'ab'.repeat(16);
    const forget = (endpoints: string) => synodctl(['learner', 'forget', disk, '--endpoints', endpoints]);
    expect(await forget(`learner=${first.address},learner=${learner.address}`)).toEqual({
      code: 0,
      out: [`the learner with disk ${disk} is forgotten: it is no longer on the list of members`],
      err: [],
    });
    expect([first.forgets.length, learner.forgets.length]).toEqual([1, 1]);
    // Control: with nobody else to ask, the outcome is unknown.
    expect((await forget(`learner=${first.address}`)).code).toBe(3);
  });

  test('learner forget is done although one acceptor was not reached, because that one follows the list', async () => {
    learner.missing.push(4);
    const { code, out } = await synodctl([
      'learner',
      'forget',
      'ab'.repeat(16),
      '--json',
      '--endpoints',
      `learner=${learner.address}`,
    ]);
    expect([code, JSON.parse(out.join())]).toEqual([0, expect.objectContaining({ missing: [4] })]);
  });

  test("status names Synod's own logs as what a journal is kept for only with --all", async () => {
    const acceptor = await fakeAcceptor('log "synod.probe.1": slots 0 to 9 above its trim floor');
    cleanups.push(acceptor.stop);
    const endpoints = `acceptor=${acceptor.address}`;
    const { code, out } = await synodctl(['status', '--endpoints', endpoints]);
    expect([code, out.join()]).toEqual([0, expect.not.stringContaining('synod.')]);
    expect((await synodctl(['status', '--all', '--endpoints', endpoints])).out.join()).toContain(
      'kept: log "synod.probe.1"',
    );
  });

  test("status does not take many of Synod's own logs for a table that is cut", async () => {
    const acceptor = await fakeAcceptor('', undefined, { logs: 24 });
    cleanups.push(acceptor.stop);
    const { out } = await synodctl(['status', '--endpoints', `acceptor=${acceptor.address}`]);
    expect(out.at(-1)).toBe("and 24 of Synod's own logs (--all)");
  });

  test('status says that a log is not there only if a working cluster says so', async () => {
    const acceptor = await fakeAcceptor('');
    cleanups.push(acceptor.stop);
    const endpoints = `acceptor=${acceptor.address}`;
    expect((await synodctl(['status', '--endpoints', endpoints])).out.at(-1)).toMatch(/ know no logs; others may/);
    const named = await synodctl(['status', '--log', 'nope', '--endpoints', endpoints]);
    expect(named.out.join('\n')).toMatch(/^The members that answer know no log "nope"; others may/m);
    expect([noLogsText(true), noLogsText(true, 'nope')].join('\n')).toMatch(/^No logs yet.*\nThere is no log "nope"/);
  });

  test('--version prints the version', async () => {
    expect(await synodctl(['--version'])).toMatchObject({ code: 0, out: [VERSION], err: [] });
  });

  test('journal verify names the owner of a journal that is refused', async () => {
    const folder = mkdtempSync(join(tmpdir(), 'synod-cli-'));
    cleanups.push(() => rmSync(folder, { recursive: true }));
    const disk = await openDirectoryDisk(folder);
    const owner = { cluster: 'c1', configuration: 'c2', role: 'acceptor', id: 3 };
    await markBegun(disk, await openDiskIdentity(disk, owner, () => 'd7'.repeat(16)));
    writeFileSync(join(folder, '0000000000.seg'), Buffer.alloc(16_384));
    const { code, out } = await synodctl(['journal', 'verify', folder]);
    expect(code).toBe(5);
    expect(out[0]).toBe(`${folder}: acceptor 3 of cluster c1, disk ${'d7'.repeat(16)}`);
  });

  test('journal verify refuses, as a start does, a journal that is gone or belongs to another disk', async () => {
    const folder = mkdtempSync(join(tmpdir(), 'synod-cli-'));
    cleanups.push(() => rmSync(folder, { recursive: true }));
    const disk = await openDirectoryDisk(folder);
    const owner = { cluster: 'c1', configuration: 'c2', role: 'acceptor', id: 3 };
    const diskIdentity = await openDiskIdentity(disk, owner, () => 'd7'.repeat(16));
    const verified = () => synodctl(['journal', 'verify', folder]).then(({ code, err }) => `${code} ${err.join()}`);
    expect(await verified()).toMatch(/^1 .*has not begun/);
    await markBegun(disk, diskIdentity);
    expect(await verified()).toMatch(/^5 .*its promises and votes are gone/);
    await (await openJournalOn(disk)).journal.close();
    expect(await verified()).toMatch(/^5 .*belong to another journal/);
  });

  test('journal verify does not judge a journal that a start does not read (R17)', async () => {
    const folder = mkdtempSync(join(tmpdir(), 'synod-cli-'));
    cleanups.push(() => rmSync(folder, { recursive: true }));
    const disk = await openDirectoryDisk(folder);
    const owner = { cluster: JOURNAL.cluster, configuration: 'c2', role: 'acceptor', id: JOURNAL.acceptor };
    await openDiskIdentity(disk, owner, () => JOURNAL.disk);
    const verified = () => synodctl(['journal', 'verify', folder]).then(({ code, err }) => `${code} ${err.join()}`);
    writeFileSync(join(folder, '0000000001.seg'), 'damaged');
    writeFileSync(join(folder, 'configuration-2.0000000000.seg'), 'damaged');
    expect(await verified()).toMatch(/^5 the journal of configuration 2 is damaged, but was only made ready/);
    rmSync(join(folder, 'configuration-2.0000000000.seg'));
    const history = [firstOf(), nextOf(firstOf(), [1, 2, 4])];
    await writeConfigurations(disk, { ...(await readConfigurations(disk)), history, journals: [] });
    expect(await verified()).toMatch(/^0 the journal of configuration 1 is no longer needed/);
  });

  test('journal verify names the segments of a later configuration as the folder does', async () => {
    const folder = mkdtempSync(join(tmpdir(), 'synod-cli-'));
    cleanups.push(() => rmSync(folder, { recursive: true }));
    const disk = await openDirectoryDisk(folder);
    await (await openJournalOn(partOf(disk, 2))).journal.close();
    const name = 'configuration-2.0000000000.seg';
    const printed = async () => (await synodctl(['journal', 'verify', folder])).out.join('\n');
    expect(await printed()).toContain(`\n${name} `);
    const { out } = await synodctl(['journal', 'verify', folder, '--json']);
    expect(JSON.parse(out.join())).toMatchObject({ segments: [{ name }] });
    writeFileSync(join(folder, 'configuration-2.roster'), '');
    writeFileSync(join(folder, name), 'damaged');
    expect(await printed()).toMatch(new RegExp(`verdict: refused .*file ${name}`));
  });

  test('journal verify reads both copies of the identity, as a start does', async () => {
    const root = mkdtempSync(join(tmpdir(), 'synod-cli-'));
    cleanups.push(() => rmSync(root, { recursive: true }));
    const [folder, other] = [join(root, 'own'), join(root, 'other')];
    const owner = { cluster: JOURNAL.cluster, configuration: 'c2', role: 'acceptor', id: JOURNAL.acceptor };
    const disk = await openDirectoryDisk(folder);
    await openDiskIdentity(disk, owner, () => JOURNAL.disk);
    await openDiskIdentity(await openDirectoryDisk(other), owner, () => 'd7'.repeat(16));
    await (await openJournalOn(disk)).journal.close();
    mkdirSync(join(folder, 'journal'));
    expect((await synodctl(['journal', 'verify', folder])).code).toBe(0);
    copyFileSync(join(other, 'identity.copy.json'), join(folder, 'identity.copy.json'));
    const { code, err } = await synodctl(['journal', 'verify', folder]);
    expect([code, err.join()]).toEqual([5, expect.stringContaining('name different disks')]);
  });

  test.each([
    [2, 'raise journal.bytes.max'],
    [1, 'Its disk is full'],
  ])('status says what a journal of %i of 2 bytes without room needs', async (bytes, why) => {
    const acceptor = await fakeAcceptor('', { bytes, hasRoom: false });
    cleanups.push(acceptor.stop);
    const { out } = await synodctl(['status', '--json', '--endpoints', `acceptor=${acceptor.address}`]);
    expect(out.join()).toContain(why);
  });

  test('status says once why an acceptor does not take part, and still what else is not ready', async () => {
    const process = {
      ...Process.decode(new Uint8Array(0)),
      notReady: ['disk: a sync hangs', 'event-loop: 900 ms late'],
      failedChecks: ['disk', 'event-loop'],
    };
    const acceptor = await fakeAcceptor('', undefined, { process, speaks: false, silentBecause: 'a sync hangs' });
    cleanups.push(acceptor.stop);
    const { out } = await synodctl(['status', '--json', '--endpoints', `acceptor=${acceptor.address}`]);
    expect(JSON.parse(out.join())).toMatchObject({ members: [{ notes: ['a sync hangs; event-loop: 900 ms late'] }] });
  });

  test('status tells of stores that do not go on or are full, although it hides the logs of stores', async () => {
    const { status, logs } = LearnerServiceService;
    const stores = [false, true].map((isFull, i) => ({
      number: i + 1,
      url: `http://s${i}`,
      name: 'store',
      failure: '',
      isFull,
      groups: ['default'],
      copiedBytes: 0,
    }));
    stores.push({ ...stores[0]!, number: 3, url: '', name: 'store', failure: 'its port is in use', isFull: false });
    const said = {
      ...LearnerServiceStatusResponse.decode(new Uint8Array(0)),
      stalled: ['synod.machine.store.1'],
      stores,
    };
    const handlers = { status: () => said, logs: () => ({ logs: [], more: false }) };
    const services = [service({ status, logs }, handlers)];
    const server = await serve({ services, address: '127.0.0.1:0', facing: 'clients', log: silentLog });
    cleanups.push(() => void server.close(0));
    const { out } = await synodctl(['status', '--json', '--endpoints', `learner=${server.address}`]);
    const { findings } = JSON.parse(out.join()) as { findings: { code: string }[] };
    expect(findings.map(({ code }) => code)).toEqual(['store-full', 'log-stalled', 'store-unserved', 'not-asked']);
    expect(out.join()).toContain('kv alarm --off --endpoint s1"');
  });

  test('status says who is down, and works as long as anybody answers', async () => {
    const dead = deadAddress();
    const endpoints = `proposer=${dead},acceptor=${dead},learner=${learner.address}`;
    const { code, out, err } = await synodctl(['status', '--endpoints', endpoints]);
    // The fake learner has no Status either: then nobody answers.
    expect([code, out]).toEqual([4, []]);
    expect(err.join()).toContain(dead);
  });
});

describe('finding a cluster', () => {
  const io = (env: Record<string, string>, up: string[]) => ({ env, listens: async (at: string) => up.includes(at) });

  test('looks at the ports of a local cluster, and knows who is missing', async () => {
    const found = await findEndpoints({}, io({}, ['127.0.0.1:7202', '127.0.0.1:7204', '127.0.0.1:7301']));
    expect(found.reachable('proposer')).toEqual(['127.0.0.1:7202', '127.0.0.1:7204']);
    expect(found.of('proposer').map(({ id, listening }) => [id, listening])).toEqual([
      [1, false],
      [2, true],
      [3, false],
      [4, true],
    ]);
    expect(found.of('acceptor')).toHaveLength(3);
    expect(() => found.reachable('acceptor')).toThrow('no acceptor answers at 127.0.0.1:7101');
  });

  test('flags come before the environment, endpoints before a port base', async () => {
    const env = { SYNOD_PORT_BASE: '9000', SYNOD_ENDPOINTS: 'proposer=h:1' };
    const source = async (options: object, of = env) => (await findEndpoints(options, io(of, []))).source;
    expect(await source({ endpoints: 'proposer=h:2', portBase: '8000' })).toBe('--endpoints');
    expect(await source({ portBase: '8000' })).toBe('the local cluster on port base 8000');
    expect(await source({})).toBe('SYNOD_ENDPOINTS');
    expect(await source({}, { ...env, SYNOD_ENDPOINTS: '' })).toBe('the local cluster on port base 9000');
  });

  test('a list names roles in any order, several of each', () => {
    const found = parseEndpoints('learners=l:1, proposer=p:1,proposer=p:2', '--endpoints');
    expect(found.of('proposer').map(({ id, address }) => [id, address])).toEqual([
      [1, 'p:1'],
      [2, 'p:2'],
    ]);
    expect(() => found.reachable('acceptor')).toThrow('no acceptor is named in --endpoints: add acceptor=HOST:PORT');
  });
});

describe('values', () => {
  test.each([
    ['plain text', 'plain text'],
    ['Grüße', 'Grüße'],
    ['a\nb', '"a\\nb"'],
    ['\u001b[31mred', '"\\u001b[31mred"'],
    ['\u202ereversed', '"\\u202ereversed"'],
    ['"quoted"', '"\\"quoted\\""'],
    ['base64:AA==', '"base64:AA=="'],
    ['a ', 'a '],
  ])('%j is shown as %j', (text, shown) => {
    expect(showValue(Buffer.from(text), false)).toBe(shown);
  });

  test('a name with a space at either end is shown in quotes', () => {
    expect(['a b', 'a ', ' a'].map(showName)).toEqual(['a b', '"a "', '" a"']);
  });

  test('an error is one line, and a line break in a name does not become a space', () => {
    const error = new UsageError('log "a"\nb" is odd:\n  see c');
    expect(errorLine(error, false)).toBe(String.raw`synodctl: log "a"\u000ab" is odd: see c`);
  });

  test('that is a timeout points to status, since the member that was called may be well', () => {
    const lineOf = (code: 'DEADLINE_EXCEEDED' | 'NOT_FOUND'): string => errorLine(new SynodError(code, 'no'), false);
    expect(lineOf('DEADLINE_EXCEEDED')).toContain('no; see synodctl status [');
    expect(lineOf('NOT_FOUND')).not.toContain('status');
  });

  test('what is no text is shown as base64, and base64 is read back', () => {
    expect(showValue(Buffer.from([0xff]), false)).toBe('base64:/w==');
    expect([...parseValue('/w==', true)]).toEqual([0xff]);
    expect([...parseValue('/w', true)]).toEqual([0xff]);
  });

  test('lines are found across chunks, also inside a letter', async () => {
    const bytes = Buffer.from('ä\r\nö\nü');
    const found: string[] = [];
    const chunks = (async function* () {
      for (const byte of bytes) yield Buffer.from([byte]);
    })();
    for await (const line of linesOf(chunks)) found.push(Buffer.from(line).toString());
    expect(found).toEqual(['ä', 'ö', 'ü']);
  });

  test('sizes and ages are short', () => {
    expect([bytesText(5), bytesText(3 * 1024 * 1024)]).toEqual(['5 B', '3.0 MiB']);
    expect([ageText(850), ageText(65_000), ageText(7_200_000), ageText(90_000_000)]).toEqual([
      '850ms',
      '1m 5s',
      '2h',
      '1d 1h',
    ]);
  });
});

describe('a command goes to the cluster that its flags name', () => {
  test.each([
    'log --port-base 41020 end orders',
    'log --port-base 41020 trim orders --below 1',
    'log --port-base 41020 keep orders --slots 1',
    'kv del --all --port-base 41020',
    '--port-base 41020 kv del --all',
  ])('%s, whatever the environment says', async (line) => {
    const env = { SYNOD_ENDPOINT: learner.address, SYNOD_ENDPOINTS: `learner=${learner.address}` };
    const { code, err } = await synodctl(line.split(' '), { env });
    expect([code, err.join()]).toEqual([EXIT.unreachable, expect.stringContaining('port base 41020')]);
  });

  test('the commands of the store take the common option --endpoints', async () => {
    const store = deadAddress();
    const { code, err } = await synodctl(['kv', 'get', 'k', '--endpoints', `learner=l:1,store=${store}`]);
    expect([code, err.join()]).toEqual([EXIT.unreachable, expect.stringContaining(store)]);
  });

  test.each([[['kv', 'del', '--all', '--endpoint', '']], [['import', '--from', '127.0.0.1:1', '--to', '']]])(
    'an empty address is refused, and never means the local cluster: %j',
    async (args) => {
      const { code, err } = await synodctl(args, { env: {} });
      expect([code, err.join()]).toEqual([EXIT.usage, expect.stringContaining('must be HOST:PORT')]);
    },
  );
});

test.each([
  ['acceptor remove 1 --quorum majority --quorum sizes:3,2', 'already given, as majority'],
  ['acceptor add 4 --remove x --remove 2', '"x"'],
])('a repeated option of a change is not dropped: %s', async (line, text) => {
  const { code, err } = await synodctl(line.split(' '));
  expect([code, err.join()]).toEqual([EXIT.usage, expect.stringContaining(text)]);
});
