/**
 * The standard gRPC health service. It reports only on the whole server, which clients request with an empty service
 * name.
 */
import { SynodError } from '#shared/base/errors.ts';
import type { Stream } from '#shared/wire/calls.ts';
import { HealthCheckResponse_ServingStatus as Status, HealthService } from '#shared/wire/gen/health/v1/health.ts';
import type {
  HealthCheckRequest as Request,
  HealthCheckResponse as Response,
} from '#shared/wire/gen/health/v1/health.ts';
import { withShortRequests } from './methods.ts';
import type { ServedService } from './methods.ts';

export class Health {
  #now: Response = { status: Status.NOT_SERVING };
  readonly #watches = new Set<Stream<Response>>();

  readonly service: ServedService = {
    definition: withShortRequests(HealthService),
    handlers: {
      check: ({ service }: Request) => {
        if (service === '') return this.#now;
        throw new SynodError('NOT_FOUND', 'only the health of the whole server is known: name no service');
      },
      list: () => ({ statuses: { '': this.#now } }),
      watch: ({ service }: Request, watch: Stream<Response>) => {
        if (service !== '') {
          watch.send({ status: Status.SERVICE_UNKNOWN });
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
    const status = isServing ? Status.SERVING : Status.NOT_SERVING;
    if (status === this.#now.status) return;
    this.#now = { status };
    for (const watch of this.#watches) watch.send(this.#now);
  }
}
