/** Requests to the console's server, and hooks that keep their answers. */
import { useEffect, useRef, useState } from 'preact/hooks';
import type { InputOf, NameOf, OutputOf } from '../api/index.ts';
import { STORE_USER_HEADER } from '../api/protocol.ts';
import type { Failure, FeedLine, StoreUser } from '../api/protocol.ts';
import { FEEDS_MAX, withConnection } from './connections.ts';
import { t } from './language.ts';
import { heldStoreUser, heldToken, holdStoreUser, holdToken } from './token.ts';

/** Milliseconds until a request that failed is made again: at first, and at most. */
const AGAIN_MS = 1_000;
const AGAIN_MS_MAX = 5_000;
/** Failures that another try does not mend. */
const FINAL = ['INVALID_ARGUMENT', 'PERMISSION_DENIED', 'UNAUTHENTICATED'];
/** Temporary failures of a query. */
const TEMPORARY = ['UNAVAILABLE', 'DEADLINE_EXCEEDED', 'RESOURCE_EXHAUSTED'];
/** The server writes a line at least every 5 s. */
const SILENT_MS_MAX = 15_000;

export class RequestError extends Error {
  readonly failure: Failure;
  constructor(failure: Failure) {
    super(failure.message);
    this.failure = failure;
  }
}

/** Anything but a refusal means that the server gave no answer. */
export function failureOf(error: unknown): Failure {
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
  { token = heldToken(), storeUser = heldStoreUser() } = {},
): Promise<Response> {
  const headers = {
    'content-type': 'application/json',
    // By this the server knows a request that the browser has repeated.
    'idempotency-key': crypto.getRandomValues(new Uint32Array(4)).join('-'),
    ...(token === undefined ? {} : { authorization: `Bearer ${token}` }),
    ...(storeUser === undefined ? {} : { [STORE_USER_HEADER]: new URLSearchParams({ ...storeUser }).toString() }),
  };
  const response = await fetch(`api/${name}`, { method: 'POST', headers, body: JSON.stringify(input), signal });
  // The console has started again, with another token.
  if (response.status === 401 && token !== undefined && token === heldToken()) holdToken(undefined);
  if (!response.ok) throw new RequestError(((await response.json()) as { error: Failure }).error);
  return response;
}

/** Rejects with an error for `failureOf`. */
export async function request<Name extends NameOf<'query' | 'act'>>(
  name: Name,
  input: InputOf<Name>,
  signal: AbortSignal | null = null,
): Promise<OutputOf<Name>> {
  return (await (await post(name, input, signal)).json()) as OutputOf<Name>;
}

/** Keeps the token if the server takes it. Rejects with an error for `failureOf`. */
export async function signIn(token: string): Promise<void> {
  await post('session', {}, AbortSignal.timeout(SILENT_MS_MAX), { token }).catch((error: unknown) => {
    const failure = failureOf(error);
    if (failure.code !== 'UNAUTHENTICATED') throw error;
    throw new RequestError({
      ...failure,
      message: t('This is not the token of this console.'),
      isOwn: true,
    });
  });
  holdToken(token);
}

/** Keeps the user if the store accepts it. Rejects with an error for `failureOf`. */
export async function logInToStore(store: string, storeUser: StoreUser): Promise<void> {
  await post('store.login', { store }, null, { storeUser });
  holdStoreUser(storeUser);
}

/** Resolves when the server ends the feed. */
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

/** Neither: the first answer is on its way. Both: the value is out of date. */
export interface Loaded<T> {
  readonly value?: T | undefined;
  readonly failure?: Failure | undefined;
}

/**
 * Asks again whenever the input or `version` changes, and after a temporary failure; `null` asks nothing. An answer to another input is
 * never returned.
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
          const failure = failureOf(error);
          setLoaded({ key, failure });
          if (TEMPORARY.includes(failure.code)) setTimeout(ask, AGAIN_MS_MAX);
        },
      );
    };
    ask();
    return () => stop.abort();
  }, [key, version]);
  return loaded.key === key ? loaded : {};
}

/**
 * Gives every value of a feed to `take`, and opens the feed again if it breaks for a cause that may pass; `null` follows nothing. `isFirst` marks the first value of
 * each opening. Returns why the feed is broken, if it is.
 */
export function useEach<Name extends NameOf<'feed'>>(
  name: Name,
  input: InputOf<Name> | null,
  take: (value: OutputOf<Name>, isFirst: boolean) => void,
): Failure | undefined {
  const key = JSON.stringify([name, input]);
  const [broken, setBroken] = useState<{ key: string; failure: Failure }>();
  const [attempt, setAttempt] = useState(0);
  const isSeen = useIsSeen();
  const latest = useRef({ key, take });
  latest.current = { key, take };
  const againMs = useRef(AGAIN_MS);
  useEffect(() => {
    if (input === null || !isSeen) return undefined;
    const stop = new AbortController();
    let timer: number | undefined;
    let isFirst = true;
    follow(name, input, stop.signal, (value) => {
      if (stop.signal.aborted || latest.current.key !== key) return;
      setBroken(undefined);
      againMs.current = AGAIN_MS;
      latest.current.take(value as OutputOf<Name>, isFirst);
      isFirst = false;
    }).catch((error: unknown) => {
      if (stop.signal.aborted) return;
      const failure = failureOf(error);
      setBroken({ key, failure });
      if (isFinal(failure)) return;
      timer = setTimeout(() => setAttempt(attempt + 1), againMs.current);
      againMs.current = Math.min(2 * againMs.current, AGAIN_MS_MAX);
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

/** The last value that was not undefined: it stays on the screen while the answer to another input is on its way. */
export function useKept<T>(value: T | undefined): T | undefined {
  const kept = useRef(value);
  kept.current = value ?? kept.current;
  return kept.current;
}

/** Connections are few (connections.ts), so a tab that nobody sees gives its feeds up. */
function useIsSeen(): boolean {
  const [isSeen, setIsSeen] = useState(!document.hidden);
  useEffect(() => {
    const changed = (): void => setIsSeen(!document.hidden);
    document.addEventListener('visibilitychange', changed);
    return () => document.removeEventListener('visibilitychange', changed);
  }, []);
  return isSeen;
}
