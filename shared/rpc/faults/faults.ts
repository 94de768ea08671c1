/**
 * Fault injection for tests: drops or delays messages between this process and others, as requested through
 * FaultService. If the setting `faults` is off, no message passes through this code.
 */
import { shortened } from '#shared/base/errors.ts';
import { randomBytes } from 'node:crypto';
import type { Clock, Random } from '#shared/base/clock.ts';
import type { ChannelOptions } from '../link/channel.ts';
import type { Route } from '../server/call.ts';
import type { Log } from '#shared/base/log.ts';
import { faultsAreOff, faultText, readFault, writeFault } from '#shared/wire/codec/fault.ts';
import type { Fault } from '#shared/wire/codec/fault.ts';
import { ANY_ROLE, checkHeader, readClientHeader, writeHeader } from '#shared/wire/codec/header.ts';
import type { Header, Role } from '#shared/wire/codec/header.ts';
import type { Header as WireHeader } from '#shared/wire/gen/synod/v1/common.ts';
import { FaultServiceService } from '#shared/wire/gen/synod/v1/fault_service.ts';
import { served } from '#shared/wire/raw.ts';
import { realClock, realRandom } from '#shared/process/clock.ts';
import type { Call } from '#shared/wire/calls.ts';
import { service } from '../methods.ts';
import type { ServedService } from '../methods.ts';
import type { Metrics } from '#shared/process/telemetry/metrics.ts';
import { ClientCall } from './client-call.ts';
import type { CallPorts } from './judged-call.ts';
import { judgedRoute } from './server-call.ts';
import { FaultTable } from './table.ts';

export interface FaultsOptions {
  /** The setting `faults`. */
  readonly on: boolean;
  readonly self: Header;
  readonly log: Log;
  readonly metrics?: Metrics;
  readonly clock?: Clock;
  readonly random?: Random;
}

/**
 * Methods that faults never affect. They are needed to heal faults, and for a supervisor to see that the process is
 * alive.
 */
const EXEMPT = /^\/(synod\.v1\.FaultService|grpc\.health\.v1\.Health|grpc\.reflection\.)/;

export class Faults {
  readonly #options: FaultsOptions;
  readonly #table: FaultTable;
  readonly #ports: CallPorts;
  #dropped = 0;
  #delayed = 0;

  constructor(options: FaultsOptions) {
    const { clock = realClock, random = realRandom, on, log } = options;
    this.#options = options;
    this.#table = new FaultTable(clock, random);
    const counted = this.#register(options.metrics);
    this.#ports = {
      table: this.#table,
      clock,
      count: (what) => {
        if (what === 'dropped') this.#dropped++;
        else this.#delayed++;
        counted(what);
      },
    };
    if (!on) return;
    log.warn(
      {},
      'faults are switched on (faults): messages may be lost or held on purpose; this process is under test',
    );
    this.#table.onChange(() => {
      log.warn({ faults: this.lines() }, 'the faults that are made here on purpose have changed');
    });
  }

  get on(): boolean {
    return this.#options.on;
  }

  /** Describes each active fault in one line. */
  lines(): string[] {
    return this.#table.list().map((fault) => shortened(faultText(fault)));
  }

  /** Returns the fields about faults in the `process` part of `Status`. */
  status(): { faultsOn: boolean; faults: string[] } {
    return { faultsOn: this.on, faults: this.lines() };
  }

  /** Returns the `Channel` options that apply faults to calls to this member. Empty if faults are off. */
  towards(role: Role, id: number): Pick<ChannelOptions, 'around'> {
    if (!this.on) return {};
    return { around: (begin) => (listener) => new ClientCall(begin, listener, { role, id }, this.#ports) };
  }

  /** The `serve` options that apply faults to incoming calls. Empty if faults are off. */
  get served(): { readonly around?: (path: string, route: Route) => Route } {
    if (!this.on) return {};
    return { around: (path, route) => (EXEMPT.test(path) ? route : judgedRoute(path, route, this.#ports)) };
  }

  /** The FaultService. Every role serves it, but refuses its calls if faults are off. */
  get service(): ServedService {
    const open = (request: { readonly header: WireHeader | undefined }, call: Call): void => {
      const { self, on } = this.#options;
      checkHeader(readClientHeader(request.header), self, ANY_ROLE, call);
      if (!on) throw faultsAreOff(self.role, self.id);
    };
    return service(served(FaultServiceService), {
      add: (request, call) => {
        open(request, call);
        return { fault: writeFault(this.add(readFault(request.fault, drawId))) };
      },
      list: (request, call) => {
        open(request, call);
        const faults = this.#table.list().map(writeFault);
        const header = writeHeader(this.#options.self);
        return { header, faults, messagesDropped: this.#dropped, messagesDelayed: this.#delayed };
      },
      heal: (request, call) => {
        open(request, call);
        const healed = this.heal(request.ids.length === 0 ? undefined : request.ids);
        return { healed: healed.map(writeFault) };
      },
    });
  }

  /** The number of messages that faults have dropped since the start. */
  get dropped(): number {
    return this.#dropped;
  }

  get delayed(): number {
    return this.#delayed;
  }

  /** Removes the faults with these ids, or all faults. Returns the removed ones. */
  heal(ids?: readonly string[]): Fault[] {
    return this.#table.heal(ids);
  }

  /** Activates a fault. Throws RESOURCE_EXHAUSTED if too many are active. */
  add(fault: Fault): Fault {
    this.#table.add(fault);
    return fault;
  }

  /** Removes all faults at shutdown, and discards the delayed messages. */
  stop(): void {
    // Turn each fault into a cut first, so that delayed items are dropped instead of delivered. A delayed call that
    // started now, on a closed connection, would hang until its deadline.
    for (const fault of this.#table.list()) this.#table.add({ ...fault, action: { kind: 'cut' } });
    this.#table.heal();
  }

  #register(metrics: Metrics | undefined): (what: 'dropped' | 'delayed') => void {
    if (metrics === undefined) return () => undefined;
    const prefix = `synod_${this.#options.self.role}_faults`;
    metrics.gaugeOf(`${prefix}_active`, 'Active injected faults', () => this.#table.size);
    const dropped = metrics.counter(`${prefix}_messages_dropped_total`, 'Messages dropped by injected faults', {});
    const delayed = metrics.counter(`${prefix}_messages_delayed_total`, 'Messages delayed by injected faults', {});
    return (what) => {
      (what === 'dropped' ? dropped : delayed).inc({});
    };
  }
}

function drawId(): string {
  return randomBytes(4).toString('hex');
}
