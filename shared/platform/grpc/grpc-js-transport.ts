/** The server of grpc-js behind a port that `serve` knows. */
import type { Http2Server, Settings } from 'node:http2';
import type { Socket } from 'node:net';
import { Server, ServerCredentials, ServerInterceptingCall, status } from '@grpc/grpc-js';
import type { ServerInterceptor } from '@grpc/grpc-js';
import { SERVER_LIMITS } from '../../grpc-server/limits.ts';
import { connectionLimits } from './descriptors.ts';
import { outliveStreams } from './guarded-session.ts';
import { KeptSessions } from './kept-sessions.ts';
import { serverOptions } from './options.ts';
import type { Transport, TransportOptions } from './transport.ts';

export function grpcJsTransport({
  ageMsMax,
  streamWindowBytes,
  connectionWindowBytes,
  limits,
  room,
  log,
}: TransportOptions): Transport {
  log.warn(
    {},
    'with grpc.server grpc-js, whoever reaches this port can shut out the other callers of this role, also members, and may be able to fill its memory: use grpc.server synod unless you trust the whole network',
  );
  // The room divides calls and memory by its servers, also if it does not see their connections.
  const connections: never[] = [];
  const server = new Server({ ...serverOptions(ageMsMax), interceptors: [refuseCompressed] });
  openWindow(server, streamWindowBytes);
  const kept = new KeptSessions(limits['requests.size.max'] ?? SERVER_LIMITS.unfinishedBytesMax, log);
  return {
    addService: (definition, implementation) => {
      server.addService(definition, implementation);
    },
    listen: async (host, port) => {
      const bound = await bind(server, `${host.includes(':') ? `[${host}]` : host}:${String(port)}`);
      for (const listening of (server as unknown as Inner).http2Servers.keys()) {
        listening.maxConnections = connectionLimits(limits['connections.max']).connectionsMax;
        prepareSessions(listening, connectionWindowBytes, kept);
      }
      room?.servers.add(connections);
      return bound;
    },
    close: (address, graceMs) => stop(server, address, graceMs).finally(() => room?.servers.delete(connections)),
  };
}

/**
 * Compressed requests are refused: values are opaque bytes, and a small message that unpacks to a large one is the cheapest way
 * to fill a server's memory. The encoding is read off the call of grpc-js itself, so that other calls cost nothing; a test
 * watches that it is still found there.
 */
const refuseCompressed: ServerInterceptor = (_method, call) => {
  const encoding = (call as { incomingEncoding?: string }).incomingEncoding;
  // grpc-js needs no more of what comes back than the interface of the call that it gave, whatever its types say.
  // eslint-disable-next-line @typescript-eslint/no-unsafe-class-instance-assignment
  if (encoding === undefined || encoding === 'identity') return call as ServerInterceptingCall;
  return new ServerInterceptingCall(call, {
    start: () => {
      call.sendStatus({
        code: status.UNIMPLEMENTED,
        details: `messages compressed with ${encoding} are not taken; send them with grpc-encoding identity`,
      });
    },
  });
};

/** grpc-js has no option for windows of a server. A test watches that they are found where they are set here. */
interface Inner {
  readonly commonServerOptions: { settings?: Settings };
  readonly http2Servers: ReadonlyMap<Http2Server, unknown>;
}

function openWindow(server: Server, bytes: number): void {
  const { commonServerOptions } = server as unknown as Inner;
  commonServerOptions.settings = { ...commonServerOptions.settings, initialWindowSize: bytes };
}

function prepareSessions(listening: Http2Server, windowBytes: number, kept: KeptSessions): void {
  // Node makes the session in a listener of its own, and a session hides its real socket.
  listening.prependListener('connection', (socket: Socket) => {
    listening.once('session', (session) => {
      session.setLocalWindowSize(windowBytes);
      outliveStreams(session);
      kept.add(session, socket);
    });
  });
}

function bind(server: Server, address: string): Promise<number> {
  return new Promise((resolve, reject) => {
    server.bindAsync(address, ServerCredentials.createInsecure(), (error, port) => {
      if (error === null) resolve(port);
      else reject(error);
    });
  });
}

/** `drain` comes before `tryShutdown`, which alone would wait for open streams for ever. */
function stop(server: Server, address: string, graceMs: number): Promise<void> {
  server.drain(address, graceMs);
  return new Promise((resolve) => {
    // A connection that does not end even after the drain is not waited for.
    const timer = setTimeout(() => {
      server.forceShutdown();
      resolve();
    }, graceMs + 250);
    server.tryShutdown(() => {
      clearTimeout(timer);
      resolve();
    });
  });
}
