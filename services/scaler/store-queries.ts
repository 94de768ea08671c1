/** The scaler's gRPC client for asking the learners about stores. */
import { messageOf, SynodError } from '#shared/base/errors.ts';
import { DEFAULT_TIMING } from '#shared/base/timing.ts';
import { decodeJson, encodeJson } from '#shared/machine/json.ts';
import type { StoreEntry, StoresList } from '#shared/machine/stores.ts';
import { connect } from '#shared/rpc/connection.ts';
import type { Connection, ConnectOptions } from '#shared/rpc/connection.ts';
import { writeHeader } from '#shared/wire/codec/header.ts';
import type { Header } from '#shared/wire/gen/synod/v1/common.ts';
import { LearnerServiceService as Service } from '#shared/wire/gen/synod/v1/learner_service.ts';
import type { LearnerSet } from './kubernetes.ts';
import { addressOf } from './decisions.ts';

const CALL = { timeoutMs: DEFAULT_TIMING.callMs };

export class StoreQueries {
  readonly #header: Header;
  readonly #options: ConnectOptions;
  readonly #connect: typeof connect;
  /** The learner that last listed the stores. It is asked first, so a pod that is down delays only one round. */
  #asked: Connection | undefined;

  constructor(cluster: string, options: ConnectOptions, connectTo = connect) {
    this.#header = writeHeader({ cluster, configuration: '', role: 'client', id: 0, incarnation: undefined });
    this.#options = options;
    this.#connect = connectTo;
  }

  /**
   * Lists the stores with a linearizable read. A stale read could omit new stores, whose Services would then be
   * deleted.
   */
  async listStores(sets: readonly LearnerSet[]): Promise<readonly StoreEntry[]> {
    const request = { header: this.#header, machine: 'stores', question: encodeJson({}), linearizable: true };
    const addresses = sets.flatMap((set) => set.ids.map((id) => addressOf(set, id)));
    const failures: string[] = [];
    for (const address of new Set([this.#asked?.address ?? [], addresses].flat())) {
      const connection = (this.#asked ??= this.#connect(address, this.#options));
      try {
        return (decodeJson((await connection.unary(Service.ask, request, CALL)).answer) as StoresList).stores;
      } catch (error) {
        failures.push(`${address}: ${messageOf(error)}`);
        connection.close();
        this.#asked = undefined;
      }
    }
    throw new SynodError('UNAVAILABLE', `no learner lists the stores: ${failures.join('; ')}`);
  }

  /** Returns the numbers of the stores that this learner serves. Returns none if it has no pod or does not respond. */
  async listServed(sets: readonly LearnerSet[], id: number): Promise<readonly number[]> {
    const set = sets.find(({ ids }) => ids.includes(id));
    if (set === undefined) return [];
    const connection = this.#connect(addressOf(set, id), this.#options);
    try {
      const { stores } = await connection.unary(Service.status, { header: this.#header }, CALL);
      return stores.flatMap(({ number, url }) => (url === '' ? [] : number));
    } catch {
      return [];
    } finally {
      connection.close();
    }
  }
}
