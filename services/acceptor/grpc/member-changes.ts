/**
 * Handlers for the calls that change the list of members (R18), and for Excuse, with which an acceptor consults the
 * others before it removes a learner.
 */
import { SynodError } from '#shared/base/errors.ts';
import { findMember, isSameMember } from '#shared/membership/member-list.ts';
import type { MembersChange } from '#shared/membership/member-list.ts';
import { CALL_MS } from '#shared/reconfiguration/peer.ts';
import { bytesOf, hexOf, ID_BYTES, member, NOTHING, refuse } from '#shared/wire/codec/fields.ts';
import { writeHeader } from '#shared/wire/codec/header.ts';
import type { Header } from '#shared/wire/codec/header.ts';
import {
  readListedMembers,
  readMemberNames,
  readMembers,
  readPlacements,
  readZone,
  writeMembers,
} from '#shared/wire/codec/members.ts';
import { AcceptorServiceService } from '#shared/wire/gen/synod/v1/acceptor_service.ts';
import type {
  ExcuseRequest,
  ExcuseResponse,
  ForgetRequest,
  ForgetResponse,
} from '#shared/wire/gen/synod/v1/acceptor_service.ts';
import type { ChangeMembersRequest, ChangeMembersResponse } from '#shared/wire/gen/synod/v1/configuration_service.ts';
import type { Needed as WireNeeded } from '#shared/wire/gen/synod/v1/members.ts';
import type { Followers } from '../followers.ts';
import { changeMembers, excuse } from '../members/removal.ts';
import type { MembersChanged, Needed } from '../members/removal.ts';
import type { Configurations } from '../reconfiguration/configurations.ts';
import type { Peers } from './peers.ts';

/** Indexed by the value of the protobuf enum. */
const NEEDED: readonly Needed[] = ['holders', 'one', 'none'];

export class MemberChanges {
  readonly #own: Configurations;
  readonly #followers: Followers;
  readonly #peers: Peers;
  readonly #header: Header;
  #isBusy = false;

  constructor(own: Configurations, followers: Followers, peers: Peers, header: Header) {
    this.#own = own;
    this.#followers = followers;
    this.#peers = peers;
    this.#header = header;
  }

  async change(request: ChangeMembersRequest): Promise<ChangeMembersResponse> {
    const add = readListedMembers(request.add, 'add').map((each) => ({ ...each, isPinned: true }));
    const remove = readMemberNames(request.remove, 'remove');
    if ([...add, ...remove].some(({ role }) => role === 'acceptor'))
      refuse('acceptors are changed with Plan and Change');
    if (add.some(({ address }) => address === '')) refuse('add.address is empty: HOST:PORT is needed');
    const both = add.find((each) => remove.some((name) => isSameMember(name, each)));
    if (both !== undefined) refuse(`${both.role} ${both.id} is named twice, in add and in remove`);
    const leaderZone = request.leaderZone && readZone(request.leaderZone, 'leader_zone');
    const place = readPlacements(request.place, 'place');
    const { members, lost, freed, keptBecause } = await this.#change(
      { add, remove, leaderZone, place },
      readNeeded(request),
    );
    return { members: writeMembers(members), lost: [...lost], freed: [...freed], keptBecause };
  }

  /**
   * Drops a learner from the list without barring it from joining again. Operators commonly forget a lost disk, and
   * then restart its learner on an empty one.
   */
  async forget({ learnerDisk, learner, force }: ForgetRequest): Promise<ForgetResponse> {
    const { core, members } = this.#own;
    if (core === undefined || core.gate !== undefined)
      throw new SynodError('UNAVAILABLE', 'this acceptor does not know the learners yet');
    if (learnerDisk.length === 0 && learner === 0) refuse('learner_disk or learner is needed: who shall be forgotten?');
    const { state } = core.machine;
    const named = learnerDisk.length > 0 ? hexOf(learnerDisk, ID_BYTES, 'learner_disk') : undefined;
    const id = named === undefined ? member(learner, 'learner') : (state.learnerOf(named) ?? 0);
    const [name, disk] = [{ role: 'learner', id } as const, state.learnerDisks.get(id)];
    if (disk === undefined && findMember(members.list, name) === undefined) throw unknownLearner(learner, named);
    const { judges, missing, freed, lost, keptBecause } = await this.#change(
      { drop: [name] },
      force ? 'none' : 'holders',
    );
    return {
      learnerDisk: disk === undefined ? NOTHING : bytesOf(disk, ID_BYTES, 'learner_disk'),
      acceptors: [...judges],
      missing: [...missing],
      freed: [...freed],
      lost: [...lost],
      keptBecause,
    };
  }

  excuse(request: ExcuseRequest): ExcuseResponse {
    const removal = {
      learners: request.learners,
      after: readMembers(request.after, 'after'),
      needed: readNeeded(request),
    };
    const { isFreed: freed, lost, ...answer } = excuse(this.#own, this.#followers, removal);
    return { ...answer, freed, lost: [...lost] };
  }

  /**
   * R14: runs one change at a time. Each change makes every acceptor scan all its logs, in a call that has priority
   * over client requests.
   */
  #change(change: MembersChange, needed: Needed): Promise<MembersChanged> {
    if (this.#isBusy) throw new SynodError('UNAVAILABLE', 'this acceptor is working on another change: try again');
    this.#isBusy = true;
    const own = this.#own;
    return changeMembers(own, change, needed, async (acceptor, removal) => {
      if (acceptor.disk === own.disk) return excuse(own, this.#followers, removal);
      const request = {
        header: writeHeader(this.#header),
        learners: [...removal.learners],
        after: writeMembers(removal.after),
        needed: NEEDED.indexOf(needed) as WireNeeded,
      };
      const { connection } = this.#peers.member(acceptor.acceptor, own.addressOf(acceptor));
      const answer = await connection.unary(AcceptorServiceService.excuse, request, { timeoutMs: CALL_MS.exchange });
      return { ...answer, isFreed: answer.freed };
    }).finally(() => (this.#isBusy = false));
  }
}

function readNeeded({ needed }: { readonly needed: WireNeeded }): Needed {
  return NEEDED[needed] ?? refuse(`needed is ${needed}, which is not known here`);
}

function unknownLearner(learner: number, disk: string | undefined): SynodError {
  const why =
    disk === undefined
      ? `learner ${learner} is not on the list of members`
      : `no learner has disk ${disk}: it may be mistyped (a learner's log and its /status.json name its disk), or its learner has come with another one since`;
  return new SynodError('NOT_FOUND', `there is nothing to forget: ${why}`);
}
