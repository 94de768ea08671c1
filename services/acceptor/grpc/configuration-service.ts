/** Implements the gRPC ConfigurationService, which reads and changes the set of acceptors (R17). */
import { shortened, SynodError } from '#shared/base/errors.ts';
import type { Configurations } from '../reconfiguration/configurations.ts';
import type { Newcomer } from '#shared/reconfiguration/plan.ts';
import { isFast } from '#shared/paxos/ballot.ts';
import { idsOf } from '#shared/membership/configuration.ts';
import type { Configuration } from '#shared/membership/configuration.ts';
import { service } from '#shared/rpc/methods.ts';
import type { ServedService } from '#shared/rpc/methods.ts';
import { QUORUM_MAX, readConfiguration, writeConfiguration } from '#shared/wire/codec/configuration.ts';
import {
  hexOf,
  INCARNATION_BYTES,
  member,
  readAddress,
  readBallot,
  readText,
  TEXT_MAX,
} from '#shared/wire/codec/fields.ts';
import { ANY_ROLE, checkHeader, readClientHeader, readHeader } from '#shared/wire/codec/header.ts';
import { writeMembers } from '#shared/wire/codec/members.ts';
import {
  readExchange,
  readSuccessor,
  readWanted,
  writeExchanged,
  writeHandedOver,
  writeListed,
  writeRegister,
  writeStanding,
} from '#shared/wire/codec/succession.ts';
import { withSharedAnswers } from '#shared/wire/encoded.ts';
import type { Header as WireHeader } from '#shared/wire/gen/synod/v1/common.ts';
import { ConfigurationServiceService } from '#shared/wire/gen/synod/v1/configuration_service.ts';
import type * as wire from '#shared/wire/gen/synod/v1/configuration_service.ts';
import { served } from '#shared/wire/raw.ts';
import type { Call } from '#shared/wire/calls.ts';
import type { MemberChanges } from './member-changes.ts';

const METHODS = served({ ...ConfigurationServiceService, get: withSharedAnswers(ConfigurationServiceService.get) });

export function configurationService(
  own: Configurations,
  changes: MemberChanges,
  cluster: string,
  hasLearner: () => boolean,
): ServedService {
  const expected = { cluster, configuration: '', hasChanged: true };
  const anybody = (header: WireHeader | undefined, call: Call): void => {
    checkHeader(readClientHeader(header), expected, ANY_ROLE, call);
  };
  const acceptor = (header: WireHeader | undefined, call: Call): number =>
    checkHeader(readHeader(header), expected, ['acceptor'], call).id;
  let getting: Promise<wire.GetResponse> | undefined;
  return service(METHODS, {
    get: ({ header }, call) => {
      anybody(header, call);
      // Concurrent requests share one result, because any client may call Get and each result costs a member-priority
      // call to every acceptor.
      return (getting ??= onGet(own).finally(() => (getting = undefined)));
    },
    plan: (request, call) => {
      anybody(request.header, call);
      return onPlan(own, request, hasLearner);
    },
    change: async ({ header, successor, ifReached }, call) => {
      anybody(header, call);
      // Record who made the change: the certificate's name, or else the caller's host without its ephemeral port.
      const by = shortened(call.hasCertificate ? call.source : call.peer.replace(/:\d+$/, ''), TEXT_MAX);
      const chosen = await own.changes.change(readConfiguration(successor, 'successor'), by, ifReached);
      return { chosen: writeConfiguration(chosen) };
    },
    changeMembers: (request, call) => {
      anybody(request.header, call);
      return changes.change(request);
    },
    exchange: async (request, call) => {
      acceptor(request.header, call);
      return writeExchanged(await own.peer.exchange(readExchange(request)));
    },
    ballot: (request, call) => onBallot(own, request, acceptor(request.header, call)),
    list: async ({ header, ...listing }, call) => {
      acceptor(header, call);
      return writeListed(await own.peer.list(listing));
    },
    handOver: async ({ header, number, logs }, call) => {
      acceptor(header, call);
      return writeHandedOver(await own.peer.handOver(number, readWanted(logs)));
    },
  });
}

async function onGet(own: Configurations): Promise<wire.GetResponse> {
  const others = (await own.contacts.askAll()).filter(({ disk }) => disk !== own.disk);
  const { history, standing, proposed } = own;
  return {
    history: history.map(writeConfiguration),
    standing: writeStanding(standing),
    others: others.map(writeStanding),
    proposed: proposed === undefined ? undefined : writeConfiguration(proposed),
    members: writeMembers(own.members.list),
  };
}

async function onPlan(
  own: Configurations,
  request: wire.PlanRequest,
  hasLearner: () => boolean,
): Promise<wire.PlanResponse> {
  const { present, successor } = await own.changes.plan({
    replace: request.replace.map(readNewcomer),
    add: request.add.map(readNewcomer),
    remove: request.remove,
    quorum: request.quorum === '' ? undefined : readText(request.quorum, 'quorum', QUORUM_MAX),
  });
  const standings = await own.contacts.ask([...present.members, ...successor.members]);
  // A standby cannot vote until it becomes a member, so it counts as available as soon as it answers.
  const available = standings.filter(({ speaks, isMember }) => speaks || !isMember).map(({ disk }) => disk);
  const unreachable = ({ members }: Configuration): number[] =>
    idsOf({ members: members.filter(({ disk }) => !available.includes(disk)) });
  const full = standings.filter(({ lacksSpace }) => lacksSpace).map(({ disk }) => disk);
  return {
    present: writeConfiguration(present),
    successor: writeConfiguration(successor),
    silentNow: unreachable(present),
    silentThen: unreachable(successor),
    fullThen: idsOf({ members: successor.members.filter(({ disk }) => full.includes(disk)) }),
    noLearner: !hasLearner(),
  };
}

function readNewcomer({ acceptor, address }: wire.Newcomer): Newcomer {
  return {
    acceptor: member(acceptor, 'acceptor'),
    address: address === '' ? undefined : readAddress(address, 'address'),
  };
}

/**
 * Handles phase 1 or 2 of the decree on the next configuration or list of members. The ballot must belong to the
 * calling acceptor (R2), which must be a member.
 */
async function onBallot(
  own: Configurations,
  request: wire.BallotRequest,
  caller: number,
): Promise<wire.BallotResponse> {
  const id = hexOf(request.configuration, INCARNATION_BYTES, 'configuration');
  const ballot = readBallot(request.ballot, 'ballot');
  const members = own.history.find((each) => each.id === id)?.members;
  if (isFast(ballot) || ballot.proposer !== caller)
    throw new SynodError('INVALID_ARGUMENT', `ballot is no classic ballot of acceptor ${caller}`);
  if (members?.some(({ acceptor }) => acceptor === caller) === false)
    throw new SynodError('PERMISSION_DENIED', `acceptor ${caller} is no member of configuration ${id}: ask a member`);
  const decree = { configuration: id, memberList: request.memberList };
  return writeRegister(await own.peer.ballot(decree, ballot, readSuccessor(request)));
}
