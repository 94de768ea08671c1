/**
 * The members of a store and their alarms, as etcd's clients list them. A learner enters itself, or takes over a member that an
 * operator has added for it. Until then that member has no name, as in etcd.
 */
import { copyOf } from '../base/bytes.ts';
import { AlarmMember, AlarmRequest_AlarmAction as Action, AlarmType, Member } from '../wire/gen-store/etcd/rpc.ts';
import type { AlarmRequest, MemberUpdateRequest } from '../wire/gen-store/etcd/rpc.ts';
import { Refusal } from './errors.ts';
import { COMMON, KIND, kindIn, rowKey } from './rows.ts';
import type { StoreRows } from './rows.ts';

/** Clients can add members that never start, and raise alarms for any member id, so both have a limit. */
const UNSTARTED_MAX = 100;
const ALARMS_MAX = 100;

export class Members {
  /** In the order of their ids. */
  all: readonly Member[] = [];
  /** The alarms that are on, in the order of their members and kinds. */
  alarms: readonly AlarmMember[] = [];
  /** Whether an alarm NOSPACE is on, so that the store refuses to grow. */
  isFull = false;
  /** The member that `MoveLeader` has named. Clients are told that it leads, but it has no more work than the others. */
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

  /** If two learners want the same member, the first gets it. No learner gets two. */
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

  /** A learner takes over a member only once it has caught up, so a member that has started is in sync. */
  promote(id: bigint): void {
    const member = this.#require(id);
    if (!member.isLearner) throw new Refusal('can only promote a learner member');
    if (!isStarted(member)) throw new Refusal('can only promote a learner member which is in sync with leader');
    this.put({ ...member, isLearner: false });
  }

  /** The last full member stays, because clients take their endpoints from the list. */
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

  /** Answers etcd's `Alarm`: with the alarms that are on, or with the one that was switched. */
  alarm({ action, memberID, alarm }: AlarmRequest): readonly AlarmMember[] {
    if (action === Action.GET) return this.alarms.filter((each) => alarm === AlarmType.NONE || each.alarm === alarm);
    // Clients can send any number for an enum.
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

  /** Learners may always raise their own alarm, so only the requests of clients are limited. */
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
