/** Functions that call the console's server, and hooks that hold the responses. */
import { useEffect, useRef, useState } from 'preact/hooks';
import type { InputOf, NameOf, OutputOf } from '../api/index.ts';
import { STORE_USER_HEADER } from '../api/protocol.ts';
import type { Failure, FeedLine, StoreUser } from '../api/protocol.ts';
import { FEEDS_MAX, withConnection } from './connections.ts';
import { t } from './language.ts';
import { currentStoreUser, currentToken, setStoreUser, setToken } from './token.ts';

/** The initial and the maximum delay before a failed request is retried. */
const RETRY_MS = 1_000;
const RETRY_MS_MAX = 5_000;
/** Error codes that a retry cannot fix. */
const FINAL = ['INVALID_ARGUMENT', 'PERMISSION_DENIED', 'UNAUTHENTICATED'];
/** Error codes after which a query is retried. */
const TEMPORARY = ['UNAVAILABLE', 'DEADLINE_EXCEEDED', 'RESOURCE_EXHAUSTED'];
/** A feed counts as broken after this long without data. The server sends a keepalive at least every 5 s. */
const SILENT_MS_MAX = 15_000;

export class RequestError extends Error {
  readonly failure: Failure;
  constructor(failure: Failure) {
    super(failure.message);
    this.failure = failure;
  }
}

/**
 * Converts a thrown error to a Failure. Anything other than an error response means that the server could not be
 * reached.
 */
export function toFailure(error: unknown): Failure {
  if (error instanceof RequestError) return error.failure;
  const message = t('The console’s server does not answer.');
  return { code: 'UNAVAILABLE', message, outcome: 'unknown', isOwn: true };
}

export function isFinal({ code }: Failure): boolean {
  return FINAL.includes(code);
}

async function post(
  name: string,
  input: unknown,
  signal: AbortSignal | null,
  { token = currentToken(), storeUser = currentStoreUser() } = {},
): Promise<Response> {
  const headers = {
    'content-type': 'application/json',
    // This key lets the server recognize a request that the browser has resent on its own.
    'idempotency-key': crypto.getRandomValues(new Uint32Array(4)).join('-'),
    ...(token === undefined ? {} : { authorization: `Bearer ${token}` }),
    ...(storeUser === undefined ? {} : { [STORE_USER_HEADER]: new URLSearchParams({ ...storeUser }).toString() }),
  };
  const response = await fetch(`api/${name}`, { method: 'POST', headers, body: JSON.stringify(input), signal });
  // The token is no longer valid, typically because the console has restarted with a new one. Sign out.
  if (response.status === 401 && token !== undefined && token === currentToken()) setToken(undefined);
  if (!response.ok) throw new RequestError(((await response.json()) as { error: Failure }).error);
  return response;
}

/** Sends a query or an action. If it rejects, pass the error to `toFailure`. */
export async function request<Name extends NameOf<'query' | 'act'>>(
  name: Name,
  input: InputOf<Name>,
  signal: AbortSignal | null = null,
): Promise<OutputOf<Name>> {
  return (await (await post(name, input, signal)).json()) as OutputOf<Name>;
}

/** Checks a token with the server, and stores it if it is valid. If it rejects, pass the error to `toFailure`. */
export async function signIn(token: string): Promise<void> {
  await post('session', {}, AbortSignal.timeout(SILENT_MS_MAX), { token }).catch((error: unknown) => {
    const failure = toFailure(error);
    if (failure.code !== 'UNAUTHENTICATED') throw error;
    throw new RequestError({
      ...failure,
      message: t('This is not the token of this console.'),
      isOwn: true,
    });
  });
  setToken(token);
}

/**
 * Checks credentials with the store, and keeps them if they are valid. If it rejects, pass the error to `toFailure`.
 */
export async function logInToStore(store: string, storeUser: StoreUser): Promise<void> {
  await post('store.login', { store }, null, { storeUser });
  setStoreUser(storeUser);
}

/** Opens a feed and passes its values to `take`. Resolves when the server ends the feed. */
async function follow(
  name: string,
  input: unknown,
  signal: AbortSignal,
  take: (value: unknown) => void,
): Promise<void> {
  const feed = async (): Promise<void> => readFeed(await within(SILENT_MS_MAX, post(name, input, signal)), take);
  if (await withConnection(signal, feed)) return;
  const message = t(
    'Too many windows of the console are open: a browser can keep {feedsMax} live lists up to date, and a window has one or two. Close or hide a window, and this one goes on.',
    { feedsMax: FEEDS_MAX },
  );
  throw new RequestError({ code: 'RESOURCE_EXHAUSTED', message, outcome: 'none', isOwn: true });
}

async function readFeed({ body }: Response, take: (value: unknown) => void): Promise<void> {
  const reader = (body as ReadableStream<BufferSource>).pipeThrough(new TextDecoderStream()).getReader();
  for (let rest = ''; ;) {
    const { done, value: part } = await within(SILENT_MS_MAX, reader.read());
    if (done) return;
    const lines = (rest + part).split('\n');
    rest = lines.pop() ?? '';
    for (const line of lines) {
      const { value, error } = JSON.parse(line) as FeedLine<unknown>;
      if (error !== undefined) throw new RequestError(error);
      if (value !== undefined) take(value);
    }
  }
}

function within<T>(ms: number, promise: Promise<T>): Promise<T> {
  return new Promise((resolve, reject) => {
    const timer = setTimeout(() => reject(new Error('silent')), ms);
    promise.finally(() => clearTimeout(timer)).then(resolve, reject);
  });
}

/**
 * The state of a request. If neither field is set, the first response is pending. If both are set, the value is stale.
 */
export interface Loaded<T> {
  readonly value?: T | undefined;
  readonly failure?: Failure | undefined;
}

/**
 * Runs a query, and repeats it whenever the input or `version` changes, or after a temporary failure. A null input
 * sends nothing. Never returns the response to a different input.
 */
export function useQuery<Name extends NameOf<'query'>>(
  name: Name,
  input: InputOf<Name> | null,
  version: unknown = 0,
): Loaded<OutputOf<Name>> {
  const key = JSON.stringify([name, input]);
  const [loaded, setLoaded] = useState<Loaded<OutputOf<Name>> & { key?: string }>({});
  useEffect(() => {
    if (input === null) return undefined;
    const stop = new AbortController();
    const ask = (): void => {
      if (stop.signal.aborted) return;
      request(name, input, stop.signal).then(
        (value) => stop.signal.aborted || setLoaded({ key, value }),
        (error: unknown) => {
          if (stop.signal.aborted) return;
          const failure = toFailure(error);
          setLoaded({ key, failure });
          if (TEMPORARY.includes(failure.code)) setTimeout(ask, RETRY_MS_MAX);
        },
      );
    };
    ask();
    return () => stop.abort();
  }, [key, version]);
  return loaded.key === key ? loaded : {};
}

/**
 * Passes every value of a feed to `take`, and reopens the feed after a temporary failure. A null input opens nothing.
 * `isFirst` marks the first value after each opening. Returns the failure while the feed is broken.
 */
export function useEach<Name extends NameOf<'feed'>>(
  name: Name,
  input: InputOf<Name> | null,
  take: (value: OutputOf<Name>, isFirst: boolean) => void,
): Failure | undefined {
  const key = JSON.stringify([name, input]);
  const [broken, setBroken] = useState<{ key: string; failure: Failure }>();
  const [attempt, setAttempt] = useState(0);
  const isSeen = useIsVisible();
  const latest = useRef({ key, take });
  latest.current = { key, take };
  const againMs = useRef(RETRY_MS);
  useEffect(() => {
    if (input === null || !isSeen) return undefined;
    const stop = new AbortController();
    let timer: number | undefined;
    let isFirst = true;
    follow(name, input, stop.signal, (value) => {
      if (stop.signal.aborted || latest.current.key !== key) return;
      setBroken(undefined);
      againMs.current = RETRY_MS;
      latest.current.take(value as OutputOf<Name>, isFirst);
      isFirst = false;
    }).catch((error: unknown) => {
      if (stop.signal.aborted) return;
      const failure = toFailure(error);
      setBroken({ key, failure });
      if (isFinal(failure)) return;
      timer = setTimeout(() => setAttempt(attempt + 1), againMs.current);
      againMs.current = Math.min(2 * againMs.current, RETRY_MS_MAX);
    });
    return () => {
      stop.abort();
      clearTimeout(timer);
    };
  }, [key, attempt, isSeen]);
  return broken?.key === key ? broken.failure : undefined;
}

/** The latest value of a feed. */
export function useFeed<Name extends NameOf<'feed'>>(name: Name, input: InputOf<Name> | null): Loaded<OutputOf<Name>> {
  const key = JSON.stringify([name, input]);
  const [last, setLast] = useState<{ key: string; value: OutputOf<Name> }>();
  const failure = useEach(name, input, (value) => setLast({ key, value }));
  return { value: last?.key === key ? last.value : undefined, failure };
}

/** Returns the last defined value, so that it stays on screen while the response to a new input is pending. */
export function useLastDefined<T>(value: T | undefined): T | undefined {
  const kept = useRef(value);
  kept.current = value ?? kept.current;
  return kept.current;
}

/** Whether the tab is visible. A hidden tab closes its feeds, because connections are scarce (see connections.ts). */
function useIsVisible(): boolean {
  const [isSeen, setIsSeen] = useState(!document.hidden);
  useEffect(() => {
    const changed = (): void => setIsSeen(!document.hidden);
    document.addEventListener('visibilitychange', changed);
    return () => document.removeEventListener('visibilitychange', changed);
  }, []);
  return isSeen;
}
