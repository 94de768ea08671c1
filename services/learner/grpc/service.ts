/** The gRPC service of a learner: who may call which method, and which part answers it. */
import { SynodError } from '#shared/base/errors.ts';
import { service } from '#shared/rpc/methods.ts';
import type { MemberPorts } from '#shared/host/member.ts';
import { reachNewcomer } from '#shared/host/newcomer.ts';
import { requireOperator } from '#shared/wire/rights.ts';
import { isStoreLog } from '#shared/machine/stores.ts';
import type { ServedService } from '#shared/rpc/methods.ts';
import { ANY_ROLE, checkHeader, readClientHeader, readHeader } from '#shared/wire/codec/header.ts';
import type { Expected } from '#shared/wire/codec/header.ts';
import { withSharedAnswers } from '#shared/wire/encoded.ts';
import type { Header as WireHeader } from '#shared/wire/gen/synod/v1/common.ts';
import { LearnerServiceService } from '#shared/wire/gen/synod/v1/learner_service.ts';
import type {
  ForgetLearnerRequest,
  ForgetLearnerResponse,
  SessionsRequest,
} from '#shared/wire/gen/synod/v1/learner_service.ts';
import { served } from '#shared/wire/raw.ts';
import type { LearnerNode } from '../node.ts';
import { serveCopy } from './copies.ts';
import type { LearnerMetrics, ReadKind } from '../metrics.ts';
import type { Machines } from '../serve/machines.ts';
import type { Peers } from './peers.ts';
import type { ReportedBackup } from '../reported-backup.ts';
import type { Reads } from '../serve/reads.ts';
import type { SessionTables } from '../serve/session-tables.ts';
import type { StatusPages } from './status.ts';
import type { Subscriptions } from '../serve/subscriptions.ts';
import type { Call } from '#shared/wire/calls.ts';
import { memo } from '#shared/process/memo.ts';

const DEFINITION = served({ ...LearnerServiceService, status: withSharedAnswers(LearnerServiceService.status) });

export interface ServiceParts {
  readonly expected: Expected;
  readonly reads: Reads;
  readonly machines: Machines;
  readonly subscriptions: Subscriptions;
  readonly sessionTables: SessionTables;
  readonly peers: Peers;
  readonly copies: Pick<LearnerNode, 'copies' | 'applier'>;
  readonly placement: LearnerNode['placement'];
  readonly forget: (request: ForgetLearnerRequest) => Promise<ForgetLearnerResponse>;
  readonly status: StatusPages;
  readonly backup: ReportedBackup;
  readonly metrics: LearnerMetrics;
  /** The addresses in `--acceptors`, and the ports needed to connect to one. */
  readonly listed: ReadonlyMap<number, string>;
  readonly ports: MemberPorts;
  /**
   * Throws until a quorum of acceptors has confirmed this learner's cluster id. No subscribers are accepted before
   * that.
   */
  readonly requireConfirmed: () => void;
}

export function learnerService(parts: ServiceParts): ServedService {
  const { expected, reads, machines, subscriptions, sessionTables, peers, copies, forget, status, metrics } = parts;
  const { requireConfirmed } = parts;
  const guardStore = (log: string, call: Call): void => {
    // Only operators may read a store's log, because it contains all keys regardless of the store's user permissions.
    if (isStoreLog(log)) requireOperator(call, 'the commands of a store');
    parts.placement.requireFollowed(log);
  };
  const client = <T extends { readonly header: WireHeader | undefined }>(request: T, call: Call): T => {
    checkHeader(readClientHeader(request.header), expected, ANY_ROLE, call);
    return request;
  };
  const present = memo(async () => ({
    ...status.status(),
    backup: parts.backup.report,
    backupExpected: parts.backup.isExpected,
    activity: await metrics.activity(),
  }));
  const proposer = (request: SessionsRequest, call: Call): SessionsRequest => {
    checkHeader(readHeader(request.header), expected, ['proposer'], call);
    return request;
  };
  return service(DEFINITION, {
    read: (request, call) => {
      guardStore(request.log, call);
      const kind = request.linearizable ? 'linearizable' : 'local';
      return counted(metrics, kind, reads.read(client(request, call), call));
    },
    end: (request, call) => counted(metrics, 'end', reads.end(client(request, call), call)),
    subscribe: (request, call) => {
      guardStore(request.log, call);
      const checked = client(request, call);
      requireConfirmed();
      return subscriptions.serve(checked, call);
    },
    execute: (request, call) => machines.execute(client(request, call), call),
    ask: (request, call) => machines.ask(client(request, call), call),
    logs: (request, call) => status.logs(client(request, call)),
    status: (request, call) => {
      client(request, call);
      return present();
    },
    reportBackup: (request, call) => {
      const { report } = client(request, call);
      if (report === undefined) throw new SynodError('INVALID_ARGUMENT', 'the request has no report');
      parts.backup.take(report);
      return {};
    },
    forgetLearner: (request, call) => forget(client(request, call)),
    reach: (request, call) => reachNewcomer(client(request, call).acceptor, parts.listed, parts.ports, call.timeoutMs),
    sessions: (request, call) => counted(metrics, 'sessions', sessionTables.send(proposer(request, call), call)),
    compare: (stream) => peers.serve(stream),
    catchUp: (request, call) => {
      checkHeader(readHeader(request.header), expected, ['learner', 'client'], call);
      return serveCopy(copies, request, call);
    },
  });
}

async function counted<T>(metrics: LearnerMetrics, kind: ReadKind, answer: Promise<T>): Promise<T> {
  try {
    const value = await answer;
    metrics.read(kind, 'answered');
    return value;
  } catch (error) {
    const late = error instanceof SynodError && (error.code === 'DEADLINE_EXCEEDED' || error.code === 'UNAVAILABLE');
    metrics.read(kind, late ? 'late' : 'refused');
    throw error;
  }
}
