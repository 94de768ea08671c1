/**
 * What a member can do to a cluster with correct messages, because members believe one another (docs/run/security.md). A fuzzer that said such
 * things would find nothing else, so these messages are left out. Everything else must do no harm.
 */
import { isConfiguration } from '../../shared/membership/successor.ts';
import { readConfiguration, readHistory, readMember } from '../../shared/wire/codec/configuration.ts';
import { readAddress } from '../../shared/wire/codec/fields.ts';
import { readRemembered } from '../../shared/wire/codec/introduction.ts';
import { readListedMembers, readMemberNames, readMembers } from '../../shared/wire/codec/members.ts';
import { readSuccessor } from '../../shared/wire/codec/succession.ts';
import { FollowRequest, Introduction } from '../../shared/wire/gen/synod/v1/acceptor.ts';
import { AcceptorServiceService, IntroduceRequest } from '../../shared/wire/gen/synod/v1/acceptor_service.ts';
import {
  BallotRequest,
  ChangeMembersRequest,
  ChangeRequest,
  ConfigurationServiceService,
  ExchangeRequest,
  PlanRequest,
} from '../../shared/wire/gen/synod/v1/configuration_service.ts';
import { FaultServiceAddRequest, FaultServiceService } from '../../shared/wire/gen/synod/v1/fault_service.ts';
import { LearnerServiceService } from '../../shared/wire/gen/synod/v1/learner_service.ts';
import {
  ProposerServiceReachRequest,
  ProposerServiceService,
} from '../../shared/wire/gen/synod/v1/proposer_service.ts';
import type { Known } from './known.ts';

/** The member calls any address that an operator names. No test may call strangers. */
function namesStranger(frame: Buffer, { members }: Known): boolean {
  const { address } = readMember(ProposerServiceReachRequest.decode(frame).acceptor, 'acceptor');
  return !members.some((member) => member.address === address);
}

const LIES: Readonly<Record<string, (frame: Buffer, known: Known) => boolean>> = {
  // What an acceptor says of its own start is stored, and nobody is a witness for a disk of which a later start is known (R5).
  [AcceptorServiceService.introduce.path]: (frame, { members }) => {
    const { introduction } = IntroduceRequest.decode(frame);
    if (introduction === undefined) return false;
    const said = Buffer.from(Introduction.encode(introduction).finish());
    return !members.some((member) => member.introduction?.equals(said));
  },
  // An acceptor ends when a learner remembers more of its disk than it has (R5).
  [AcceptorServiceService.follow.path]: (frame) => {
    const { remembered } = FollowRequest.decode(frame).hello ?? {};
    return remembered !== undefined && readRemembered(remembered, 'remembered').start > 0;
  },
  // An operator may change the acceptors.
  [ConfigurationServiceService.change.path]: (frame, { history }) =>
    readConfiguration(ChangeRequest.decode(frame).successor).previous === history.at(-1)?.id,
  // An operator may remove members, and add some at any address, which the others then call. No test may call strangers.
  [ConfigurationServiceService.changeMembers.path]: (frame) => {
    const { add, remove } = ChangeMembersRequest.decode(frame);
    return readListedMembers(add, 'add').length + readMemberNames(remove, 'remove').length > 0;
  },
  // The acceptor calls any address that an operator names. No test may call strangers.
  [ConfigurationServiceService.plan.path]: (frame, { members }) => {
    const { replace, add } = PlanRequest.decode(frame);
    const named = [...replace, ...add].flatMap(({ address }) =>
      address === '' ? [] : readAddress(address, 'address'),
    );
    return named.some((address) => !members.some((member) => member.address === address));
  },
  [ProposerServiceService.reach.path]: namesStranger,
  [LearnerServiceService.reach.path]: namesStranger,
  // An acceptor that has voted for a successor has it chosen.
  [ConfigurationServiceService.ballot.path]: (frame, { history }) => {
    const successor = readSuccessor(BallotRequest.decode(frame));
    const present = history.at(-1)!;
    if (successor === undefined) return false;
    if (!isConfiguration(successor)) return successor.configuration === present.number;
    return successor.number === present.number + 1 && successor.previous === present.id;
  },
  // An acceptor closes its configuration when another says that a later one is chosen, and takes a later list of members in the same way.
  [ConfigurationServiceService.exchange.path]: (frame, { history }) => {
    const { history: told, members } = ExchangeRequest.decode(frame);
    const hasList = members !== undefined && readMembers(members).number > 0;
    return hasList || readHistory(told).some(({ number }) => number > history.at(-1)!.number);
  },
  // Faults are made for members that are not there.
  [FaultServiceService.add.path]: (frame) =>
    FaultServiceAddRequest.decode(frame).fault?.peers.some(({ id }) => id < 50) === true,
};

export function isLie(path: string, frame: Buffer, known: Known): boolean {
  const check = LIES[path];
  if (check === undefined) return false;
  try {
    return check(frame, known);
  } catch {
    // Nobody can read it, so nobody believes it.
    return false;
  }
}
