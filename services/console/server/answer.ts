/**
 * Runs API routes: checks rights and input, limits concurrency, writes the audit log, and sends responses with
 * backpressure.
 */
import { hash } from 'node:crypto';
import { once } from 'node:events';
import type { IncomingMessage, ServerResponse } from 'node:http';
import { text } from 'node:stream/consumers';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { SynodError, shortened } from '#shared/base/errors.ts';
import { marksIn } from '#shared/base/json-marks.ts';
import { sizeText } from '#shared/process/config/units.ts';
import type { Log } from '#shared/base/log.ts';
import { BoundedMap } from '#shared/base/bounded-map.ts';
import { toSynodError, sendError } from './failure.ts';
import { Refusal } from './guard.ts';
import { parseStoreUser } from './login.ts';
import type { User } from './login.ts';
import type { AnyRoute, Call } from './route.ts';

type Kind = AnyRoute['kind'];

export interface Limits {
  /**
   * The maximum number of concurrent requests. Each kind has its own limit, so that read-only users cannot crowd out
   * actions.
   */
  readonly running: Readonly<Record<Kind, number>>;
  /** The maximum size of a request body. Actions get more, because they may carry a store value encoded as text. */
  readonly bytes: Readonly<Record<Kind, number>>;
  /** The interval between keepalive lines on a feed. */
  readonly keepaliveMs: number;
  /** A client is disconnected if it takes longer than this to read one response, or one value of a feed. */
  readonly readMs: number;
}

export const LIMITS: Limits = {
  running: { query: 64, feed: 128, act: 8 },
  bytes: { query: 256 * 1024, feed: 256 * 1024, act: 512 * 1024 },
  keepaliveMs: 4_000,
  readMs: 30_000,
};

/**
 * How many actions are remembered by their `Idempotency-Key`. A browser retries immediately, so a small number is
 * enough.
 */
const REMEMBERED_MAX = 256;

export interface RouteRequest {
  readonly name: string;
  readonly route: AnyRoute;
  readonly user: User;
  readonly request: IncomingMessage;
  readonly response: ServerResponse;
}

export class Answers {
  readonly #limits: Limits;
  readonly #log: Log;
  readonly #running: Readonly<Record<Kind, Set<Promise<void>>>> = { query: new Set(), feed: new Set(), act: new Set() };
  /** The results of recent actions, for answering retries. */
  readonly #outcomes = new BoundedMap<string, Promise<unknown>>(REMEMBERED_MAX);

  constructor(limits: Limits, log: Log) {
    this.#limits = limits;
    this.#log = log;
  }

  /**
   * Serves one request. Throws a SynodError if it is refused before its body is read; later errors are sent to the
   * client instead.
   */
  async answer(asked: RouteRequest): Promise<void> {
    const { kind } = asked.route;
    requireRight(asked);
    requireLength(asked.request, this.#limits.bytes[kind]);
    const [running, max] = [this.#running[kind], this.#limits.running[kind]];
    if (running.size >= max)
      throw new SynodError(
        'RESOURCE_EXHAUSTED',
        `the console serves ${max} requests of the kind "${kind}", which is its limit: close some tabs, or try again`,
      );
    const work = this.#serve(asked);
    running.add(work);
    await work.finally(() => running.delete(work));
  }

  /** Resolves when all currently running actions have ended. */
  actsEnded(): Promise<unknown> {
    return Promise.allSettled(this.#running.act);
  }

  /**
   * Resolves only once the route has ended and the response is sent. Until then the request counts against the limit,
   * so clients that disconnect cannot pile up work.
   */
  async #serve(asked: RouteRequest): Promise<void> {
    const { name, route, user, request, response } = asked;
    const gone = new AbortController();
    response.once('close', () => gone.abort());
    const call = { signal: gone.signal, who: user.name, storeUser: parseStoreUser(request) };
    try {
      const input = await readInput(request, route);
      if (route.kind !== 'act' && (await hasDisconnected(request))) return;
      if (route.kind === 'feed') await this.#feed(route.run(input, call), response, call);
      else {
        const run = (): Promise<unknown> => route.run(input, call);
        const output = await (route.kind === 'act' ? this.#actOnce(asked, input, run) : run());
        const body = JSON.stringify(output ?? null);
        response.writeHead(200, { 'content-type': 'application/json' }).end(body);
      }
    } catch (thrown) {
      const error = toSynodError(thrown, route.kind === 'act' ? 'unknown' : 'none');
      if (error !== thrown && error.code === 'INTERNAL' && !gone.signal.aborted)
        this.#log.error(
          { request: name, stack: thrown instanceof Error ? thrown.stack : error.message },
          'a request failed',
        );
      sendError(response, error);
    }
    await this.#waitFor('close', response, call);
  }

  /**
   * Runs an action at most once per idempotency key. A browser resends a request on its own if the connection breaks
   * before the response; the retry then gets the first attempt's result.
   */
  #actOnce(asked: RouteRequest, input: unknown, run: () => Promise<unknown>): Promise<unknown> {
    const given = asked.request.headers['idempotency-key'];
    if (given === undefined || given === '') return this.#audited(asked, input, run);
    // Hash the route, user and input too, so that a different action with a reused key is not taken for a retry.
    const key = hash('sha256', JSON.stringify([asked.name, asked.user.name, given, input]));
    const outcome = this.#outcomes.get(key) ?? this.#audited(asked, input, run);
    this.#outcomes.set(key, outcome);
    return outcome;
  }

  async #audited({ name, user, request }: RouteRequest, input: unknown, run: () => Promise<unknown>): Promise<unknown> {
    const storeUser = parseStoreUser(request)?.name;
    const fields = { audit: true, act: name, who: user.name, storeUser, input: formatForAudit(input) };
    this.#log.info(fields, 'an act begins');
    try {
      const output = await run();
      this.#log.info(fields, 'an act is done');
      return output;
    } catch (thrown) {
      const { code, outcome, message } = toSynodError(thrown, 'unknown');
      this.#log.warn({ ...fields, code, outcome, error: message }, 'an act failed');
      throw thrown;
    }
  }

  async #feed(values: AsyncIterable<unknown>, response: ServerResponse, call: Call): Promise<void> {
    // `x-accel-buffering: no` stops nginx from buffering the lines.
    response.writeHead(200, { 'content-type': 'application/x-ndjson', 'x-accel-buffering': 'no' }).flushHeaders();
    const beat = setInterval(() => {
      if (!response.writableNeedDrain && !response.destroyed) response.write('{}\n');
    }, this.#limits.keepaliveMs);
    try {
      for await (const value of values) {
        if (!response.write(`${JSON.stringify({ value })}\n`)) await this.#waitFor('drain', response, call);
        if (call.signal.aborted) return;
      }
      response.end();
    } finally {
      clearInterval(beat);
    }
  }

  /**
   * Waits for an event of the response. Also resolves if the client disconnects, or is disconnected for reading too
   * slowly.
   */
  async #waitFor(event: 'drain' | 'close', response: ServerResponse, { signal, who }: Call): Promise<void> {
    const { readMs } = this.#limits;
    const timer = setTimeout(() => {
      this.#log.warn({ who, readMs }, 'a reader is too slow, and is cut off');
      response.destroy();
    }, readMs);
    await once(response, event, { signal }).catch(() => undefined);
    clearTimeout(timer);
  }
}

function requireRight({ route, user }: RouteRequest): void {
  if (route.kind !== 'act' || user.rights.includes(route.right)) return;
  const remedy = `this needs a console with --allow ${route.right}, and a user who is not a reader`;
  throw new SynodError('PERMISSION_DENIED', `you lack the right "${route.right}": ${remedy}`);
}

/**
 * Enforces the size limit. Checking the header is enough, because Node reads at most `content-length` bytes of the
 * body.
 */
function requireLength({ headers }: IncomingMessage, max: number): void {
  const given = headers['content-length'];
  if (given === undefined) throw new Refusal(411, 'INVALID_ARGUMENT', 'the request must have a content-length');
  if (Number(given) > max)
    throw new Refusal(413, 'INVALID_ARGUMENT', `the request has ${given} bytes, and the limit is ${sizeText(max)}`);
}

/** The maximum number of strings, commas and brackets in a request body. No route needs nearly as many. */
const MARKS_MAX = 1_000;

function parseBody(body: string): unknown {
  let marks = 0;
  for (const _ of marksIn(body))
    if (++marks > MARKS_MAX)
      throw new SynodError('INVALID_ARGUMENT', `the body of the request has more than ${String(MARKS_MAX)} parts`);
  try {
    return JSON.parse(body);
  } catch {
    throw new SynodError('INVALID_ARGUMENT', 'the body of the request is not JSON');
  }
}

async function readInput(request: IncomingMessage, route: AnyRoute): Promise<unknown> {
  const body = parseBody(await text(request).catch(() => ''));
  const result = route.input.safeParse(body);
  if (result.success) return result.data;
  const faults = result.error.issues.slice(0, 3).map(({ path, message }) => `${path.join('.') || 'input'}: ${message}`);
  throw new SynodError('INVALID_ARGUMENT', shortened(faults.join('; ')));
}

/**
 * Checks whether the client has already disconnected, which Node notices one event-loop turn after it reads the
 * request. Node accepts only one connection per turn, so serving clients that gave up in the kernel's accept queue
 * would lengthen the turns and keep that queue full.
 */
async function hasDisconnected({ socket }: IncomingMessage): Promise<boolean> {
  await nextTurn();
  await nextTurn();
  return !socket.writable;
}

/**
 * Formats an action's input for the audit log. Values and secrets are hidden, because readers of the log may have no
 * right to read the store.
 */
function formatForAudit(input: unknown): string {
  const hidden = (name: string, value: unknown): unknown =>
    /value|text|password|secret/i.test(name) ? '(hidden)' : value;
  return shortened(JSON.stringify(input ?? null, hidden));
}
