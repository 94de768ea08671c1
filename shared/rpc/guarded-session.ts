/** Limits what the answers on an HTTP/2 session may cost this process, where grpc-js has no option for it. */
import type { ClientHttp2Session, IncomingHttpHeaders } from 'node:http2';
import type { ReadAhead } from './read-ahead.ts';

const OUTLIVE_MS = 1_000;

/**
 * Calls on this session take no compressed answers, and say so: a few kilobytes would become megabytes, which flow control does not see.
 * A call fails if its answer is compressed all the same.
 */
export function guardSession(session: ClientHttp2Session, readAhead: ReadAhead | undefined): void {
  let isKept = false;
  const request = session.request.bind(session);
  session.request = (headers, options) => {
    // Not before, because grpc-js removes all listeners once the session is connected.
    if (!isKept) outliveStreams(session);
    isKept = true;
    const stream = request({ ...headers, 'grpc-accept-encoding': 'identity' }, options);
    // This listener comes before those of grpc-js.
    stream.once('response', (answer: IncomingHttpHeaders) => {
      if ('grpc-encoding' in answer) answer['grpc-encoding'] = 'identity';
    });
    readAhead?.follow(stream);
    return stream;
  };
}

/**
 * Keeps the native part of a connected session until its streams are freed. Node frees them a turn after they end, and aborts the process if
 * it collects the session before that while one still holds headers, as after an invalid header. Seen in Node 20 and 24.
 */
function outliveStreams(session: ClientHttp2Session): void {
  const key = Object.getOwnPropertySymbols(session).find(({ description }) => description === 'kHandle');
  const handle: unknown = key === undefined ? undefined : Reflect.get(session, key);
  session.once('close', () => {
    setTimeout(() => handle, OUTLIVE_MS).unref();
  });
}
