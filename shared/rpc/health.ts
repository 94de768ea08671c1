/**
 * gRPC's health service. It speaks for the whole server, whose name is empty. Its callers need no certificate, so nothing that they send is
 * kept: a watch for any other name hears that there is no such service, and ends.
 */
import { status as STATUS } from '@grpc/grpc-js';
import type { sendUnaryData, ServerUnaryCall, ServerWritableStream, ServiceDefinition } from '@grpc/grpc-js';
import { service } from 'grpc-health-check';
import type { Services } from './server/grpc-js.ts';

interface Asked {
  readonly service: string;
}

interface Said {
  readonly status: 'SERVING' | 'NOT_SERVING' | 'SERVICE_UNKNOWN';
}

/** Each keeps its call, with the headers (R14). */
const WATCHES_MAX = 1_000;

/** A longer request is not decoded, which could take long: it can only name a service that is not known. */
const REQUEST_BYTES_MAX = 256;
const METHODS: ServiceDefinition = Object.fromEntries(
  Object.entries(service).map(([name, method]) => {
    const requestDeserialize = (bytes: Buffer): object =>
      bytes.length > REQUEST_BYTES_MAX ? { service: 'unknown' } : method.requestDeserialize(bytes);
    return [name, { ...method, requestDeserialize }];
  }),
);

export class Health {
  #said: Said = { status: 'NOT_SERVING' };
  readonly #watches = new Set<ServerWritableStream<Asked, Said>>();

  set(isServing: boolean): void {
    const status = isServing ? 'SERVING' : 'NOT_SERVING';
    if (status === this.#said.status) return;
    this.#said = { status };
    for (const watch of this.#watches) watch.write(this.#said);
  }

  addTo(services: Services): void {
    services.addService(METHODS, {
      check: ({ request }: ServerUnaryCall<Asked, Said>, callback: sendUnaryData<Said>) => {
        if (request.service === '') callback(null, this.#said);
        else
          callback({
            code: STATUS.NOT_FOUND,
            details: 'only the health of the whole server is known: name no service',
          });
      },
      list: (_call: unknown, callback: sendUnaryData<{ readonly statuses: Readonly<Record<string, Said>> }>) => {
        callback(null, { statuses: { '': this.#said } });
      },
      watch: (watch: ServerWritableStream<Asked, Said>) => {
        if (watch.request.service !== '') {
          watch.write({ status: 'SERVICE_UNKNOWN' });
          watch.end();
          return;
        }
        if (this.#watches.size >= WATCHES_MAX) {
          const details = `${String(WATCHES_MAX)} callers watch the health of this server (the limit): use Check`;
          watch.emit('error', { code: STATUS.RESOURCE_EXHAUSTED, details });
          return;
        }
        this.#watches.add(watch);
        // The server may end it, too, if its caller does not read.
        watch.once('close', () => this.#watches.delete(watch));
        watch.write(this.#said);
      },
    });
  }
}
