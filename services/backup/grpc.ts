/** The backup's gRPC client for one learner. It connects in the same way as synodctl. */
import { SynodError } from '#shared/base/errors.ts';
import { RESERVED_LOG_PREFIX } from '#shared/base/limits.ts';
import { DEFAULT_TIMING } from '#shared/base/timing.ts';
import { clientHeader } from '#shared/client/client.ts';
import { errorReader, messagesOf } from '#shared/client/errors.ts';
import type { TlsFiles } from '#shared/client/index.ts';
import { securedBy } from '#shared/client/tls.ts';
import { decodeJson, encodeJson } from '#shared/machine/json.ts';
import type { StoresList } from '#shared/machine/stores.ts';
import { groupOf } from '#shared/membership/groups.ts';
import type { Copy, CopyPart } from '#shared/replica/parts.ts';
import { connect } from '#shared/rpc/connection.ts';
import type { Connection } from '#shared/rpc/connection.ts';
import type { LearnerLog } from '#shared/wire/gen/synod/v1/learner.ts';
import { LearnerServiceService as service } from '#shared/wire/gen/synod/v1/learner_service.ts';
import type { CatchUpResponse } from '#shared/wire/gen/synod/v1/learner_service.ts';
import type { Learner, Listing, Question } from './learner.ts';

const CALL = { timeoutMs: DEFAULT_TIMING.callMs };
/** The readiness checks that a learner must pass. If one fails, its list of logs may be stale. */
const CURRENT: readonly string[] = ['acceptors', 'lag', 'copies'];

export class GrpcLearner implements Learner {
  readonly address: string;
  readonly #connection: Connection;
  readonly #copies = new Set<Copy>();

  constructor(address: string, tls: TlsFiles | undefined) {
    this.address = address;
    const options = { fromStatus: errorReader(address, 'learner'), secured: securedBy(tls, 'learner') };
    this.#connection = connect(address, options);
  }

  async cluster(): Promise<string> {
    const { header } = await this.#connection.unary(service.status, { header: clientHeader() }, CALL);
    const cluster = header?.cluster ?? '';
    // Test the permission for CatchUp by copying a log that does not exist. An authorized caller gets NOT_FOUND, and an
    // unauthorized one gets PERMISSION_DENIED.
    const copy = this.copy(cluster, { log: `${RESERVED_LOG_PREFIX}backup`, from: 0, layout: 0, whole: false });
    await copy.parts
      .next()
      .catch(unlessNotFound)
      .finally(() => {
        copy.close();
      });
    return cluster;
  }

  async list(cluster: string): Promise<Listing> {
    const header = clientHeader(cluster);
    const status = await this.#connection.unary(service.status, { header }, CALL);
    const { process, stopped, lacking, stalled, members } = status;
    if (process?.failedChecks.some((check) => CURRENT.includes(check)) === true)
      throw new SynodError(
        'UNAVAILABLE',
        `the learner at ${this.address} is not ready: ${process.notReady.join('; ')}`,
      );
    const logs: LearnerLog[] = [];
    for (let more = true; more;) {
      const request = { header, log: '', after: logs.at(-1)?.log ?? '', limit: 0, all: true };
      const page = await this.#connection.unary(service.logs, request, CALL);
      logs.push(...page.logs);
      more = page.more;
    }
    const placements = members?.placements ?? [];
    // Check that the list of members did not change meanwhile. If a move ended during the listing, the pages would lack
    // a store that `placements` still assigns to this learner.
    const after = placements.length === 0 ? status : await this.#connection.unary(service.status, { header }, CALL);
    if (after.members?.number !== members?.number)
      throw new SynodError('UNAVAILABLE', `the list of members changed while ${this.address} listed its logs`);
    const log = stopped[0]?.log ?? lacking[0] ?? stalled[0];
    const doubt = log === undefined ? undefined : `log "${log}" does not go on there`;
    return { logs, doubt, group: groupOf(status), placements };
  }

  async stores(cluster: string): Promise<StoresList> {
    const request = { header: clientHeader(cluster), machine: 'stores', question: encodeJson({}), linearizable: false };
    return decodeJson((await this.#connection.unary(service.ask, request, CALL)).answer) as StoresList;
  }

  async isEnded(cluster: string, log: string): Promise<boolean> {
    const asked = this.#connection.unary(service.end, { header: clientHeader(cluster), log }, CALL);
    return (await asked.catch(unlessNotFound)) === undefined;
  }

  /** Starts a CatchUp stream. It has no deadline, because the connection's pings detect a dead learner. */
  copy(cluster: string, question: Question): Copy {
    const connection = this.#connection;
    if (connection.isClosed) throw new SynodError('CANCELLED', `the connection to ${this.address} is closed`);
    const stream = connection.serverStream(service.catchUp, { header: clientHeader(cluster), ...question });
    // Errors normally reach the stream's reader. After the last part there is none, and an unhandled error event would
    // end the process.
    stream.on('error', () => undefined);
    const copy: Copy = {
      from: this.address,
      parts: partsOf(messagesOf<CatchUpResponse>(stream, connection)),
      close: () => {
        this.#copies.delete(copy);
        stream.cancel();
      },
    };
    this.#copies.add(copy);
    return copy;
  }

  close(): void {
    for (const copy of this.#copies) copy.close();
    this.#connection.close();
  }
}

async function* partsOf(messages: AsyncIterable<CatchUpResponse>): AsyncGenerator<CopyPart> {
  for await (const { part } of messages) if (part !== undefined) yield part;
}

function unlessNotFound(error: unknown): undefined {
  if (error instanceof SynodError && error.code === 'NOT_FOUND') return undefined;
  throw error;
}
