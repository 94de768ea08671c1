/**
 * The members of a store and their alarms, as etcd's clients list them. A learner registers itself, or claims a member
 * that an operator has added for it. As in etcd, an added member has no name until it is claimed.
 */
import { copyOf } from '#shared/base/bytes.ts';
import { AlarmMember, AlarmRequest_AlarmAction as Action, AlarmType, Member } from '#shared/wire/gen-store/etcd/rpc.ts';
import type { AlarmRequest, MemberUpdateRequest } from '#shared/wire/gen-store/etcd/rpc.ts';
import { Refusal } from './errors.ts';
import { COMMON, KIND, kindIn, rowKey } from './rows.ts';
import type { StoreRows } from './rows.ts';

/** Clients can add members that never start, and raise alarms for any member id, so both have a limit. */
const UNSTARTED_MAX = 100;
const ALARMS_MAX = 100;

export class Members {
  /** All members, sorted by id. */
  all: readonly Member[] = [];
  /** The active alarms, sorted by member and type. */
  alarms: readonly AlarmMember[] = [];
  /** Whether a NOSPACE alarm is active, in which case the store refuses to grow. */
  isFull = false;
  /** The member chosen with `MoveLeader`. It is reported to clients as the leader, but has no special duties. */
  namedLeader: bigint | undefined;
  readonly #rows: StoreRows;

  constructor(rows: StoreRows) {
    this.#rows = rows;
  }

  put(member: Member): void {
    this.#write(memberKey(member.ID), Member.encode(member).finish());
  }

  add({ ID, peerURLs, isLearner }: Member): void {
    if (this.all.some((member) => member.ID === ID)) throw new Refusal('member ID already exist');
    this.#requireUnused(peerURLs, ID);
    if (this.all.filter((member) => !isStarted(member)).length >= UNSTARTED_MAX) throw new Refusal('too many requests');
    this.put({ ID, name: '', peerURLs, clientURLs: [], isLearner });
  }

  /**
   * Lets a learner claim an added member. If two learners claim the same member, the first wins. A learner cannot claim
   * two.
   */
  start({ ID, name, clientURLs }: Member): void {
    const member = this.#require(ID);
    if (isStarted(member) || this.all.some((other) => other.name === name))
      throw new Refusal('member ID already exist');
    this.put({ ...member, name, clientURLs });
  }

  update({ ID, peerURLs }: MemberUpdateRequest): void {
    const member = this.#require(ID);
    this.#requireUnused(peerURLs, ID);
    this.put({ ...member, peerURLs });
  }

  /**
   * Promotes an etcd learner member to a full member. It counts as in sync once it has started, because a learner
   * claims a member only after catching up.
   */
  promote(id: bigint): void {
    const member = this.#require(id);
    if (!member.isLearner) throw new Refusal('can only promote a learner member');
    if (!isStarted(member)) throw new Refusal('can only promote a learner member which is in sync with leader');
    this.put({ ...member, isLearner: false });
  }

  /** Removes a member. The last full member cannot be removed, because clients get their endpoints from this list. */
  remove(id: bigint): void {
    const full = this.all.filter((member) => isStarted(member) && !member.isLearner);
    if (full.length === 1 && full[0]?.ID === id)
      throw new Refusal('re-configuration failed due to not enough started members');
    this.#require(id);
    this.all = this.all.filter(({ ID }) => ID !== id);
    this.#rows.delete(memberKey(id));
  }

  nameLeader(id: bigint): void {
    if (this.all.find(({ ID }) => ID === id)?.isLearner !== false) throw new Refusal('bad leader transferee');
    this.putLeader(id);
  }

  putLeader(id: bigint): void {
    this.#write(rowKey(COMMON, KIND.leader), idBytes(id));
  }

  /**
   * Implements etcd's `Alarm`. Returns the active alarms for GET, and otherwise the alarm that was activated or
   * deactivated.
   */
  alarm({ action, memberID, alarm }: AlarmRequest): readonly AlarmMember[] {
    if (action === Action.GET) return this.alarms.filter((each) => alarm === AlarmType.NONE || each.alarm === alarm);
    // Ignore unknown alarm types. Protobuf lets a client send any number for an enum.
    if (alarm === AlarmType.NONE || !Object.values<number>(AlarmType).includes(alarm)) return [];
    const others = this.alarms.filter((each) => each.memberID !== memberID || each.alarm !== alarm);
    const key = rowKey(COMMON, KIND.alarm, Uint8Array.of(...idBytes(memberID), alarm));
    if (action === Action.ACTIVATE) {
      this.#setAlarms(others);
      this.#write(key, AlarmMember.encode({ memberID, alarm }).finish());
    } else if ((action as number) === (Action.DEACTIVATE as number) && others.length < this.alarms.length) {
      this.#setAlarms(others);
      this.#rows.delete(key);
    } else return [];
    return [{ memberID, alarm }];
  }

  /**
   * Throws a Refusal if there are too many alarms. Only clients are limited; a learner can always raise its own alarm.
   */
  requireRoomForAlarm(): void {
    if (this.alarms.length >= ALARMS_MAX) throw new Refusal('too many requests');
  }

  loadRow(key: Uint8Array, value: Uint8Array): void {
    if (kindIn(key) === KIND.leader) this.namedLeader = new DataView(copyOf(value).buffer).getBigUint64(0);
    else if (kindIn(key) === KIND.alarm) this.#setAlarms([...this.alarms, AlarmMember.decode(value)]);
    else {
      const member = Member.decode(value);
      this.all = [...this.all.filter(({ ID }) => ID !== member.ID), member].sort((a, b) => Number(a.ID - b.ID));
    }
  }

  #setAlarms(alarms: readonly AlarmMember[]): void {
    this.alarms = alarms.toSorted((a, b) => Number(a.memberID - b.memberID) || a.alarm - b.alarm);
    this.isFull = alarms.some(({ alarm }) => alarm === AlarmType.NOSPACE);
  }

  #write(key: Uint8Array, row: Uint8Array): void {
    this.#rows.set(key, row);
    this.loadRow(key, row);
  }

  #require(id: bigint): Member {
    const member = this.all.find(({ ID }) => ID === id);
    if (member === undefined) throw new Refusal('member not found');
    return member;
  }

  #requireUnused(urls: readonly string[], except: bigint): void {
    if (this.all.some(({ ID, peerURLs }) => ID !== except && peerURLs.some((url) => urls.includes(url))))
      throw new Refusal('Peer URLs already exists');
  }
}

export function isStarted({ name }: Member): boolean {
  return name !== '';
}

function memberKey(id: bigint): Uint8Array {
  return rowKey(COMMON, KIND.member, idBytes(id));
}

function idBytes(id: bigint): Uint8Array {
  const bytes = Buffer.alloc(8);
  bytes.writeBigUInt64BE(id);
  return bytes;
}
