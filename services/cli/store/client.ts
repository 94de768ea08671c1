/** Calls to a store with the API of etcd, Synod's or etcd's own: at an address that answers, as a user, with errors that say what is wrong. */
import { Metadata } from '@grpc/grpc-js';
import { ClientError, errorReader } from '../../../shared/client/index.ts';
import { securedBy } from '../../../shared/client/tls.ts';
import { connect } from '../../../shared/platform/grpc/connection.ts';
import type { Connection } from '../../../shared/platform/grpc/connection.ts';
import { FOR_VALUES } from '../../../shared/platform/grpc/options.ts';
import type { Method } from '../../../shared/platform/grpc/methods.ts';
import { AuthService, ClusterService, LeaseService } from '../../../shared/wire/gen-store/etcd/rpc.ts';
import type { LeaseKeepAliveResponse } from '../../../shared/wire/gen-store/etcd/rpc.ts';
import { OUTCOME_TRAILER } from '../../../shared/wire/status.ts';
import type { ReceivedStatus } from '../../../shared/wire/status.ts';
import { isOtherRole, messagesOf } from '../../../shared/client/errors.ts';
import type { StorePlace } from './place.ts';

export interface StoreCall {
  /** It does the same when it is made twice, so another address may be asked where one is silent. */
  readonly repeatable?: boolean;
  /** Milliseconds. Default: that of the place. */
  readonly timeoutMs?: number;
  readonly signal?: AbortSignal;
}

/** How long an address may take to accept a connection. Milliseconds. */
const CONNECT_MS = 2_000;
/** In which Synod says what etcd's texts cannot. */
const CAUSE_TRAILER = 'synod-cause';

export class StoreClient {
  readonly #place: StorePlace;
  readonly #connections = new Map<string, Connection>();
  /** Which address is asked. */
  #at = 0;
  /** Undefined before the login; empty where there are no users. */
  #token: string | undefined;
  /** The store behind each address, as its answers name it. */
  readonly #stores = new Map<string, bigint>();

  constructor(place: StorePlace) {
    this.#place = place;
  }

  /** One request, one answer. Rejects with a ClientError. */
  call<Req, Res>(method: Method<Req, Res>, request: Req, options: StoreCall = {}): Promise<Res> {
    const { timeoutMs = this.#place.timeoutMs, signal } = options;
    const tuning = signal === undefined ? { timeoutMs } : { timeoutMs, signal };
    return this.using((connection) => connection.unary(method, request, tuning), options.repeatable);
  }

  /** Does something with a connection. Where nobody answers, and the work may be repeated, the next address has its turn. */
  async using<T>(run: (connection: Connection) => Promise<T>, repeatable = false): Promise<T> {
    let hasLoggedInAgain = false;
    for (let others = this.#place.addresses.length - 1; ;) {
      try {
        return await run(await this.connection());
      } catch (error) {
        if (!(error instanceof ClientError)) throw error;
        if (isLoggedOut(error) && !hasLoggedInAgain && this.#place.user !== undefined) {
          hasLoggedInAgain = true;
          this.#token = undefined;
          continue;
        }
        const isUnsent = error.code === 'UNAVAILABLE' && error.outcome === 'none';
        const isElsewhere = isUnsent || (repeatable && (error.silent || error.code === 'UNAVAILABLE'));
        if (!isElsewhere || others-- <= 0) throw error;
        this.skip();
      }
    }
  }

  /** Asks the next address from now on. */
  skip(): void {
    this.#at = (this.#at + 1) % this.#place.addresses.length;
  }

  /** A connection that stands, logged in. */
  async connection(): Promise<Connection> {
    const { addresses, tls, tlsSetting, timeoutMs } = this.#place;
    const address = addresses[this.#at] ?? '';
    const connection =
      this.#connections.get(address) ??
      connect(address, {
        ...FOR_VALUES,
        fromStatus: readerOf(address, tlsSetting),
        secured: securedBy(tls),
        metadata: () => this.#metadata(),
      });
    this.#connections.set(address, connection);
    const ms = Math.min(CONNECT_MS, timeoutMs);
    if (!(await connection.connectsOnceFound(ms, timeoutMs))) {
      const why = connection.whyNotConnected(ms);
      throw new ClientError('UNAVAILABLE', why, 'none', { address, unreachable: true });
    }
    this.#token ??= await this.#logIn(connection);
    if (addresses.length > 1 && !this.#stores.has(address)) await this.#requireSame(address, connection);
    return connection;
  }

  /** Whether the calls may count as those of this user. Only the store knows for whom a certificate stands. */
  mayActAs(name: string): boolean {
    const { user, tls } = this.#place;
    return user === undefined ? tls?.cert !== undefined : user.name === name;
  }

  close(): void {
    for (const connection of this.#connections.values()) connection.close();
  }

  /** Addresses of two stores would be taken for one, and what is meant for the first would change the other. */
  async #requireSame(address: string, connection: Connection): Promise<void> {
    const { timeoutMs } = this.#place;
    const { header } = await connection
      .unary(ClusterService.memberList, { linearizable: false }, { timeoutMs })
      .catch((error: unknown) => {
        // Nothing was sent yet, so the next address may be asked.
        const isAway =
          error instanceof ClientError && (error.silent || error.code === 'UNAVAILABLE' || isOtherRole(error));
        throw isAway ? new ClientError('UNAVAILABLE', error.message, 'none', { address, cause: error }) : error;
      });
    const store = header?.clusterId ?? 0n;
    const [known] = this.#stores;
    if (known !== undefined && known[1] !== store)
      throw new ClientError(
        'FAILED_PRECONDITION',
        `${known[0]} and ${address} are not the same store: name one of them`,
        'none',
      );
    this.#stores.set(address, store);
  }

  async #logIn(connection: Connection): Promise<string> {
    const { user, timeoutMs } = this.#place;
    if (user === undefined) return '';
    try {
      return (await connection.unary(AuthService.authenticate, user, { timeoutMs })).token;
    } catch (error) {
      if (error instanceof ClientError && error.message === 'authentication is not enabled') return '';
      throw error;
    }
  }

  #metadata(): Metadata {
    const metadata = new Metadata();
    if (this.#token !== undefined && this.#token !== '') metadata.set('token', this.#token);
    return metadata;
  }
}

/** Runs with a client, and closes it. */
export async function withStore<T>(place: StorePlace, run: (client: StoreClient) => Promise<T>): Promise<T> {
  const client = new StoreClient(place);
  try {
    return await run(client);
  } finally {
    client.close();
  }
}

/** Renews leases, and returns how many seconds each lives again; 0 for one that has ended. */
export function renewLeases(client: StoreClient, ids: readonly bigint[], timeoutMs: number): Promise<number[]> {
  return client.using(async (connection) => {
    const stream = connection.bidi(LeaseService.leaseKeepAlive, { timeoutMs });
    for (const ID of ids) stream.write({ ID });
    stream.end();
    const answers: number[] = [];
    for await (const { TTL } of messagesOf<LeaseKeepAliveResponse>(stream, connection)) answers.push(Number(TTL));
    return answers;
  }, true);
}

export function isRefusal(error: unknown, refusal: string): boolean {
  return error instanceof ClientError && error.message === refusal;
}

function isLoggedOut({ message }: ClientError): boolean {
  return message.startsWith('invalid auth token') || message.startsWith('revision of auth store is old');
}

/** What to do about some refusals of etcd. */
const WAYS_OUT: Readonly<Record<string, string>> = {
  'user name is empty': 'the store has users: give --user NAME:PASSWORD (--to-user for the store that import writes)',
  'database space exceeded':
    'the store is full, or the disk of a learner: delete keys and compact, or make room; then let it go on with synodctl kv alarm --off',
  'required revision has been compacted': 'it cannot be read any more',
};

/** Errors without etcd's prefixes. etcd names no outcome, but what it refuses has no effect. */
function readerOf(address: string, tlsSetting: string | undefined): (status: ReceivedStatus) => ClientError {
  const read = errorReader(address, 'store with the API of etcd', tlsSetting);
  return (status) => {
    const error = read(status);
    const [, said] = /^(?:etcdserver: (?:mvcc: )?|(?=election: |mutex: ))(.*)$/.exec(status.details) ?? [];
    if (said === undefined) return error;
    const wayOut = WAYS_OUT[said];
    const message = status.get(CAUSE_TRAILER) ?? (wayOut === undefined ? said : `${said}: ${wayOut}`);
    const isRefusal = status.get(OUTCOME_TRAILER) === undefined && error.code !== 'UNAVAILABLE';
    return new ClientError(error.code, message, isRefusal ? 'none' : error.outcome, { address, cause: error });
  };
}
