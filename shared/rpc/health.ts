/** gRPC's health service. It speaks for the whole server, whose name is empty. */
import { service as HEALTH } from 'grpc-health-check';
import { SynodError } from '../base/errors.ts';
import type { Stream } from '../wire/calls.ts';
import { withShortRequests } from './methods.ts';
import type { ServedService } from './methods.ts';

interface Request {
  readonly service: string;
}

interface Response {
  readonly status: 'SERVING' | 'NOT_SERVING' | 'SERVICE_UNKNOWN';
}

export class Health {
  #now: Response = { status: 'NOT_SERVING' };
  readonly #watches = new Set<Stream<Response>>();

  readonly service: ServedService = {
    definition: withShortRequests(HEALTH),
    handlers: {
      Check: ({ service }: Request) => {
        if (service === '') return this.#now;
        throw new SynodError('NOT_FOUND', 'only the health of the whole server is known: name no service');
      },
      List: () => ({ statuses: { '': this.#now } }),
      Watch: ({ service }: Request, watch: Stream<Response>) => {
        if (service !== '') {
          watch.send({ status: 'SERVICE_UNKNOWN' });
          watch.end();
          return;
        }
        this.#watches.add(watch);
        watch.onCancelled(() => this.#watches.delete(watch));
        watch.send(this.#now);
      },
    },
  };

  set(isServing: boolean): void {
    const status = isServing ? 'SERVING' : 'NOT_SERVING';
    if (status === this.#now.status) return;
    this.#now = { status };
    for (const watch of this.#watches) watch.send(this.#now);
  }
}
