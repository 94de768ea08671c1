/** Implements the gRPC AcceptorService. */
import { assert } from '#shared/base/assert.ts';
import { SynodError } from '#shared/base/errors.ts';
import type { CallAnswer } from '../calls.ts';
import type { Core } from '../core.ts';
import type { Configurations } from '../reconfiguration/configurations.ts';
import { initialise } from '../reconfiguration/founding.ts';
import type { Named } from '#shared/reconfiguration/peer.ts';
import type { Owner } from '#shared/paxos/ballot.ts';
import type { Accept, Prepare } from '#shared/paxos/messages.ts';
import { service } from '#shared/rpc/methods.ts';
import type { Handlers, ServedService } from '#shared/rpc/methods.ts';
import { SortedNames } from '#shared/base/sorted-names.ts';
import { readAccept, readPrepare, writeAcceptResponse, writePrepareResponse } from '#shared/wire/codec/acceptor.ts';
import { bytesOf, ID_BYTES, logName, need, writeOrNone } from '#shared/wire/codec/fields.ts';
import { ANY_ROLE, checkHeader, readClientHeader, readHeader } from '#shared/wire/codec/header.ts';
import type { Expected, Header } from '#shared/wire/codec/header.ts';
import {
  readDisks,
  readIntroduction,
  writeIntroduceResponse,
  writeIntroduction,
} from '#shared/wire/codec/introduction.ts';
import { withSharedAnswers } from '#shared/wire/encoded.ts';
import { AcceptorServiceService } from '#shared/wire/gen/synod/v1/acceptor_service.ts';
import type {
  AcceptorServiceStatusResponse,
  AcceptRequest,
  AcceptResponse,
  IntroduceRequest,
  IntroduceResponse,
  PrepareRequest,
  PrepareResponse,
  TipRequest,
  TipResponse,
} from '#shared/wire/gen/synod/v1/acceptor_service.ts';
import type { Header as WireHeader } from '#shared/wire/gen/synod/v1/common.ts';
import { raw, served } from '#shared/wire/raw.ts';
import type { Followers } from '../followers.ts';
import type { ListedAcceptors } from './listed-acceptors.ts';
import type { MemberChanges } from './member-changes.ts';
import type { Peers } from './peers.ts';
import { checkOwner, ownerOf } from '../sessions.ts';
import type { StreamPorts } from '../member-stream.ts';
import type { Sessions } from '../sessions.ts';
import { logsResponse } from './status.ts';
import type { Call } from '#shared/wire/calls.ts';
import { memo } from '#shared/process/memo.ts';

const BOTH_WAYS = { requestStream: true, responseStream: true } as const;
const DEFINITION = {
  ...served({ ...AcceptorServiceService, status: withSharedAnswers(AcceptorServiceService.status) }),
  session: { ...raw(AcceptorServiceService.session), ...BOTH_WAYS },
  follow: { ...raw(AcceptorServiceService.follow), ...BOTH_WAYS },
};

export interface ServiceParts {
  readonly own: Configurations;
  /**
   * The expected header and the core of the newest configuration, for calls that are valid in only one configuration
   * (R17).
   */
  readonly present: Pick<StreamPorts, 'expected' | 'core'>;
  /** The expected header for all other calls. */
  readonly self: Expected;
  readonly listed: ListedAcceptors;
  readonly peers: Peers;
  readonly sessions: Sessions;
  readonly followers: Followers;
  readonly changes: MemberChanges;
  readonly status: () => Promise<AcceptorServiceStatusResponse>;
}

export function acceptorService(parts: ServiceParts): ServedService {
  const { own, present, self, sessions, followers, changes } = parts;
  const anybody = (header: WireHeader | undefined, call: Call): void => {
    checkHeader(readClientHeader(header), self, ANY_ROLE, call);
  };
  const names = new SortedNames();
  const status = memo(parts.status);
  const handlers: Handlers<typeof DEFINITION> = {
    prepare: (request, call) => onPrepare(parts, request, call),
    accept: (request, call) => onAccept(parts, request, call),
    session: (stream) => sessions.open(stream),
    follow: (stream) => followers.open(stream),
    tip: (request, call) => {
      checkHeader(readClientHeader(request.header), present.expected, ANY_ROLE, call);
      return onTip(present.core(), request, call);
    },
    initialise: (request, call) => {
      anybody(request.header, call);
      const { disk, acceptors, ...answer } = initialise(own, readDisks(request.roster, 'roster'));
      return { ...answer, disk: bytesOf(disk, ID_BYTES, 'disk'), acceptors: [...acceptors] };
    },
    introduce: (request, call) => onIntroduce(parts, request, call),
    forget: (request, call) => {
      anybody(request.header, call);
      return changes.forget(request);
    },
    excuse: (request, call) => {
      checkHeader(readHeader(request.header), { ...self, hasChanged: true }, ['acceptor'], call);
      return changes.excuse(request);
    },
    status: async (request, call) => {
      const header = readClientHeader(request.header);
      // Another acceptor calls Status to confirm an introduction. It may be in a newer configuration, or ask about a
      // closed one, so answer with the start number of the configuration that it names.
      const epoch = header.role === 'acceptor' ? own.epochOf(namedBy(header)) : undefined;
      checkHeader(header, epoch === undefined ? self : { ...self, hasChanged: true }, ANY_ROLE, call);
      const answer = await status();
      return epoch === undefined
        ? answer
        : { ...answer, introduction: writeIntroduction(epoch.core.membership.present) };
    },
    logs: async (request, call) => {
      anybody(request.header, call);
      const core = present.core();
      // During a state transfer, wait until the requested log has been copied. Otherwise the response would claim that
      // it does not exist.
      if (core.gate !== undefined && request.log !== '') await onTip(core, request, call);
      return logsResponse(core, request, [...followers.status()], names);
    },
  };
  return service(DEFINITION, handlers);
}

async function onPrepare(parts: ServiceParts, request: PrepareRequest, call: Call): Promise<PrepareResponse> {
  const message: Prepare = readPrepare(need(request.prepare, 'prepare'));
  const answer = await propose(parts, request.header, message, call);
  assert(isPhase1(answer), 'R10', () => `a Prepare was answered by ${answer.kind}`);
  return writePrepareResponse(answer);
}

async function onAccept(parts: ServiceParts, request: AcceptRequest, call: Call): Promise<AcceptResponse> {
  const message: Accept = readAccept(need(request.accept, 'accept'));
  const answer = await propose(parts, request.header, message, call);
  assert(isPhase2(answer), 'R9', () => `an Accept was answered by ${answer.kind}`);
  return writeAcceptResponse(answer);
}

/**
 * Passes a proposer's message to the state machine. Resolves once all state that the answer depends on is durable (R3).
 */
function propose(
  { present }: ServiceParts,
  header: WireHeader | undefined,
  message: Prepare | Accept,
  call: Call,
): Promise<CallAnswer> {
  const owner: Owner = ownerOf(checkHeader(readHeader(header), present.expected, ['proposer'], call));
  checkOwner(message, owner);
  const core = present.core();
  core.membership.admit();
  return core.calls.ask(call.timeoutMs, (from) => ({ kind: 'proposer', from, owner, message }));
}

function isPhase1(
  answer: CallAnswer,
): answer is Extract<CallAnswer, { kind: 'promised' | 'would-promise' | 'rejected' }> {
  return answer.kind === 'promised' || answer.kind === 'would-promise' || answer.kind === 'rejected';
}

function isPhase2(answer: CallAnswer): answer is Extract<CallAnswer, { kind: 'accepted' | 'rejected' }> {
  return answer.kind === 'accepted' || answer.kind === 'rejected';
}

/** Returns a log's highest slot, watermark and floor, by posting a Fetch of zero slots. */
async function onTip(core: Core, request: Pick<TipRequest, 'log'>, call: Call): Promise<TipResponse> {
  const log = logName(request.log);
  core.membership.admit();
  const message = { kind: 'fetch', log, from: 0, to: 0, values: false } as const;
  const answer = await core.calls.ask(call.timeoutMs, (from) => ({ kind: 'learner', from, disk: '', message }));
  assert(answer.kind === 'fetched', 'R13', () => `a question for the end of a log was answered by ${answer.kind}`);
  const { highest, watermark, floor } = answer;
  return { tip: writeOrNone(highest), watermark, floor };
}

/**
 * R5: answers another acceptor's introduction, even while this acceptor may not vote yet. Otherwise acceptors that
 * start together would wait for one another for ever.
 */
async function onIntroduce(
  { own, self, listed, peers }: ServiceParts,
  request: IntroduceRequest,
  call: Call,
): Promise<IntroduceResponse> {
  const header = readHeader(request.header);
  const named = namedBy(header);
  const { id } = checkHeader(header, named.number > 1 ? { ...self, hasChanged: true } : self, ['acceptor'], call);
  const introduction = readIntroduction(request.introduction);
  const { endpoints } = await own.peer.awaitEpoch(named);
  const endpoint = endpoints.find(({ acceptor }) => acceptor === id);
  // An acceptor may introduce only itself, and must belong to the configuration that it names.
  if (introduction.acceptor !== id || endpoint === undefined)
    throw new SynodError(
      'FAILED_PRECONDITION',
      `acceptor ${id} introduces acceptor ${introduction.acceptor}, and the acceptors are ${endpoints.map(({ acceptor }) => acceptor).join(', ')}`,
    );
  const isConfirmed =
    // A client certificate that contains a member id already proves who is calling, so no call back is needed.
    call.caller?.id !== undefined ||
    (id !== own.acceptor && (await listed.confirm(introduction, peers.member(id, own.addressOf(endpoint)), named)));
  return writeIntroduceResponse(await own.peer.introduce(named, introduction, !isConfirmed));
}

function namedBy({ configuration: id, configurationNumber: number = 1 }: Header): Named {
  return { id, number };
}
