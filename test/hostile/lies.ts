/**
 * Recognizes well-formed messages that can legitimately harm a cluster, because members trust one another
 * (docs/run/security.md). The fuzzer does not send these, since their effects would hide real bugs. Every other message
 * must be harmless.
 */
import { isConfiguration } from '#shared/membership/successor.ts';
import { readConfiguration, readHistory, readMember } from '#shared/wire/codec/configuration.ts';
import { readAddress } from '#shared/wire/codec/fields.ts';
import { readRemembered } from '#shared/wire/codec/introduction.ts';
import { readListedMembers, readMemberNames, readMembers } from '#shared/wire/codec/members.ts';
import { readSuccessor } from '#shared/wire/codec/succession.ts';
import { FollowRequest, Introduction } from '#shared/wire/gen/synod/v1/acceptor.ts';
import { AcceptorServiceService, IntroduceRequest } from '#shared/wire/gen/synod/v1/acceptor_service.ts';
import {
  BallotRequest,
  ChangeMembersRequest,
  ChangeRequest,
  ConfigurationServiceService,
  ExchangeRequest,
  PlanRequest,
} from '#shared/wire/gen/synod/v1/configuration_service.ts';
import { FaultServiceAddRequest, FaultServiceService } from '#shared/wire/gen/synod/v1/fault_service.ts';
import { LearnerServiceService } from '#shared/wire/gen/synod/v1/learner_service.ts';
import { ProposerServiceReachRequest, ProposerServiceService } from '#shared/wire/gen/synod/v1/proposer_service.ts';
import type { Known } from './known.ts';

/**
 * Whether a Reach request names an address outside the test cluster. The member would connect to it, which no test may
 * cause.
 */
function namesStranger(frame: Buffer, { members }: Known): boolean {
  const { address } = readMember(ProposerServiceReachRequest.decode(frame).acceptor, 'acceptor');
  return !members.some((member) => member.address === address);
}

const LIES: Readonly<Record<string, (frame: Buffer, known: Known) => boolean>> = {
  // R5: an acceptor's report of its own start is stored. After a forged later start, no member would vouch for the real
  // disk.
  [AcceptorServiceService.introduce.path]: (frame, { members }) => {
    const { introduction } = IntroduceRequest.decode(frame);
    if (introduction === undefined) return false;
    const encoded = Buffer.from(Introduction.encode(introduction).finish());
    return !members.some((member) => member.introduction?.equals(encoded));
  },
  // R5: an acceptor exits if a learner remembers more of its disk than the disk contains.
  [AcceptorServiceService.follow.path]: (frame) => {
    const { remembered } = FollowRequest.decode(frame).hello ?? {};
    return remembered !== undefined && readRemembered(remembered, 'remembered').start > 0;
  },
  // A valid successor would really change the acceptors.
  [ConfigurationServiceService.change.path]: (frame, { history }) =>
    readConfiguration(ChangeRequest.decode(frame).successor).previous === history.at(-1)?.id,
  // This would really remove members, or add some at addresses that the others then connect to. No test may connect
  // outside its cluster.
  [ConfigurationServiceService.changeMembers.path]: (frame) => {
    const { add, remove } = ChangeMembersRequest.decode(frame);
    return readListedMembers(add, 'add').length + readMemberNames(remove, 'remove').length > 0;
  },
  // The acceptor would connect to the addresses in the plan. No test may connect outside its cluster.
  [ConfigurationServiceService.plan.path]: (frame, { members }) => {
    const { replace, add } = PlanRequest.decode(frame);
    const named = [...replace, ...add].flatMap(({ address }) =>
      address === '' ? [] : readAddress(address, 'address'),
    );
    return named.some((address) => !members.some((member) => member.address === address));
  },
  [ProposerServiceService.reach.path]: namesStranger,
  [LearnerServiceService.reach.path]: namesStranger,
  // If an acceptor voted for a valid successor, it would go on to get that successor chosen.
  [ConfigurationServiceService.ballot.path]: (frame, { history }) => {
    const successor = readSuccessor(BallotRequest.decode(frame));
    const present = history.at(-1)!;
    if (successor === undefined) return false;
    if (!isConfiguration(successor)) return successor.configuration === present.number;
    return successor.number === present.number + 1 && successor.previous === present.id;
  },
  // An acceptor believes a report that a later configuration is chosen, and closes its own. It adopts a later member
  // list in the same way.
  [ConfigurationServiceService.exchange.path]: (frame, { history }) => {
    const { history: claimed, members } = ExchangeRequest.decode(frame);
    const hasList = members !== undefined && readMembers(members).number > 0;
    return hasList || readHistory(claimed).some(({ number }) => number > history.at(-1)!.number);
  },
  // Injected faults may only name members that do not exist (ids from 50 on).
  [FaultServiceService.add.path]: (frame) =>
    FaultServiceAddRequest.decode(frame).fault?.peers.some(({ id }) => id < 50) === true,
};

export function isLie(path: string, frame: Buffer, known: Known): boolean {
  const check = LIES[path];
  if (check === undefined) return false;
  try {
    return check(frame, known);
  } catch {
    // A message that cannot be decoded is rejected by the server too, so it is safe to send.
    return false;
  }
}
