/** Implements the gRPC methods of ProposerService and PeerService on top of a `ProposerNode`. */
import { SynodError } from '#shared/base/errors.ts';
import { service } from '#shared/rpc/methods.ts';
import type { ServedService } from '#shared/rpc/methods.ts';
import type { Host } from '#shared/host/host.ts';
import { reachNewcomer } from '#shared/host/newcomer.ts';
import { SortedNames } from '#shared/base/sorted-names.ts';
import { ANY_ROLE, checkHeader, readClientHeader, readHeader, writeHeader } from '#shared/wire/codec/header.ts';
import type { Expected } from '#shared/wire/codec/header.ts';
import { readHistoryRequest } from '#shared/wire/codec/history.ts';
import { readFinish } from '#shared/wire/codec/peers.ts';
import type { FinishRequest, FinishResponse } from '#shared/wire/gen/synod/v1/peer_service.ts';
import { PeerServiceService } from '#shared/wire/gen/synod/v1/peer_service.ts';
import { withSharedAnswers, withSharedWriter } from '#shared/wire/encoded.ts';
import { ProposeResponse, ProposerServiceService } from '#shared/wire/gen/synod/v1/proposer_service.ts';
import { raw, served } from '#shared/wire/raw.ts';
import { proposerActivity } from '../metrics.ts';
import type { ProposerNode } from '../node.ts';
import type { PeerLinks } from './peers.ts';
import { ProposeStream } from '../propose-stream.ts';
import { checkClient, Propose } from '../propose.ts';
import type { ProposePorts } from '../propose.ts';
import { logsResponse, statusResponse } from '../status.ts';
import type { StatusParts } from '../status.ts';
import type { BidiHandler, Call, UnaryHandler } from '#shared/wire/calls.ts';
import { memo } from '#shared/process/memo.ts';

const CLIENT_DEFINITION = {
  ...ProposerServiceService,
  propose: withSharedWriter(ProposerServiceService.propose, ProposeResponse),
  status: withSharedAnswers(ProposerServiceService.status),
};
const BOTH_WAYS = { requestStream: true, responseStream: true } as const;
const PEER_DEFINITION = {
  ...served(PeerServiceService),
  heartbeats: { ...raw(PeerServiceService.heartbeats), ...BOTH_WAYS },
  forwarding: { ...raw(PeerServiceService.forwarding), ...BOTH_WAYS },
};

export interface ServiceParts {
  readonly host: Host;
  readonly node: ProposerNode;
  readonly peers: PeerLinks;
  readonly propose: ProposePorts;
  readonly status: () => StatusParts;
  /** The addresses in `--acceptors`. */
  readonly listed: ReadonlyMap<number, string>;
}

export function proposerServices(parts: ServiceParts): ServedService[] {
  return [proposerService(parts), peerService(parts)];
}

function proposerService({ host, node, propose: ports, status, listed }: ServiceParts): ServedService {
  const { header } = host;
  const propose = new Propose(node, ports);
  const names = new SortedNames();
  const present = memo(async () => ({
    ...statusResponse(status()),
    activity: await proposerActivity(host.metrics),
  }));
  return service(served(CLIENT_DEFINITION), {
    propose: decoded((request, call) => propose.propose(request, call)),
    proposeWithProgress: (request, stream) => propose.proposeWithProgress(request, stream),
    openSession: decoded((request, call) => propose.openSession(request, call)),
    moveLeader: decoded((request, call) => propose.moveLeader(request, call)),
    proposeStream: (stream) => new ProposeStream(node, ports, stream),
    status: decoded((request, call) => {
      checkHeader(readClientHeader(request.header), header, ANY_ROLE, call);
      return present();
    }),
    logs: decoded((request, call) => {
      checkClient(readClientHeader(request.header), header, call);
      return logsResponse(node.machine, request, names);
    }),
    reach: decoded((request, call) => {
      checkHeader(readClientHeader(request.header), header, ANY_ROLE, call);
      return reachNewcomer(request.acceptor, listed, host, call.timeoutMs);
    }),
    history: decoded((request, call) => {
      const demand = readHistoryRequest(request);
      checkClient(demand.header, header, call);
      return { ...node.history.read(demand), header: writeHeader(header), uptimeMs: Math.round(host.uptimeMs) };
    }),
  });
}

function peerService({ host, node, peers }: ServiceParts): ServedService {
  const serve: BidiHandler<Buffer, Buffer> = (stream) => peers.serve(stream);
  return service(PEER_DEFINITION, {
    heartbeats: serve,
    forwarding: serve,
    finish: decoded((request: FinishRequest, call) => finish(node, host.header, request, call)),
  });
}

function finish(node: ProposerNode, self: Expected, request: FinishRequest, call: Call): FinishResponse {
  checkHeader(readHeader(request.header), self, ['learner', 'proposer'], call);
  const message = readFinish(request.finish);
  node.post(message);
  return { leader: node.machine.leaderOf(message.log) };
}

/**
 * Wraps a handler so that it only sees valid requests. A request that could not be decoded arrives as a SynodError,
 * which is thrown.
 */
function decoded<Req, Res>(handler: UnaryHandler<Req, Res>): UnaryHandler<Req, Res> {
  return (request, call) => {
    if (request instanceof SynodError) throw request;
    return handler(request, call);
  };
}
