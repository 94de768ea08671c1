/**
 * Builds valid requests of any type, as a member or client would send them. Fields are found by reflection and filled
 * according to their names. An unfamiliar field gets an arbitrary value of its type.
 */
import { idOf, successorOf } from '#shared/membership/configuration.ts';
import type { Configuration } from '#shared/membership/configuration.ts';
import { encodeConfiguration } from '#shared/wire/codec/configuration.ts';
import { ANY_ROLE, writeRole } from '#shared/wire/codec/header.ts';
import type { Role } from '#shared/wire/codec/header.ts';
import { PROTOCOL } from '#shared/wire/protocol.ts';
import { RIGHTS } from '#shared/wire/rights.ts';
import type { Field } from '../support/reflect.ts';
import type { Prng } from '../support/prng.ts';
import type { Known, KnownMember } from './known.ts';
import { decode, fieldsOf, messageIn, numbersOf } from './message.ts';
import type { Method, Part, Tree, Value } from './message.ts';

/** The identity that the caller claims. */
export interface Identity {
  readonly role: Role;
  readonly id: number;
  readonly incarnation: Buffer;
  readonly disk: Buffer;
  /** The member that is being called. */
  readonly towards: Pick<KnownMember, 'role' | 'id'>;
}

/**
 * The prefix of all log names that the fuzzer uses. Forged votes can legitimately corrupt a log, so the fuzzer must not
 * touch other logs.
 */
export const HOSTILE = 'hostile-';

/** Ids from this number on belong to no real member. */
const OUTSIDERS = 100;
const NOBODY = 50;
/** Quorum settings that are valid for three acceptors. */
const QUORUMS = ['majority', 'sizes:2,3,3', 'sizes:3,1,3'];
/** Matches methods that accept only callers listed in the server's configuration. */
const KNOWS_ITS_CALLERS = /PeerService|Compare|Introduce|Ballot/;

export function identityFor(prng: Prng, method: Method, target: KnownMember, known: Known): Identity {
  const callers: readonly string[] = RIGHTS.get(method.path) ?? [];
  // In a request's header, readers and operators have the role `client`, whatever their rights.
  const roles = ANY_ROLE.filter((each) => callers.includes(each));
  const isForPeople = roles.length < callers.length || callers.includes('client');
  const isMember = roles.length > 0 && !(isForPeople && prng.chance(0.7));
  const role = prng.chance(0.05) ? prng.pick(ANY_ROLE) : isMember ? prng.pick(roles) : 'client';
  const id = role === 'client' ? 0 : OUTSIDERS + prng.below(8);
  const made = {
    role,
    id,
    towards: target,
    incarnation: Buffer.alloc(8, 1 + prng.below(4)),
    disk: Buffer.alloc(16, 1 + prng.below(4)),
  };
  // For other methods, only rarely claim a real member's identity, because that closes the real member's streams.
  if (!prng.chance(KNOWS_ITS_CALLERS.test(method.path) ? 0.97 : 0.02)) return made;
  const members = known.members.filter((each) => each.role === role && each !== target);
  return members.length === 0 ? made : { ...made, ...prng.pick(members) };
}

export class Builder {
  readonly #prng: Prng;
  readonly #known: Known;
  readonly #me: Identity;
  readonly #logs: readonly string[];
  /** All messages of a stream use this round, so that its Accept messages match its Prepare. */
  readonly #round: number;
  #sequence = 1;

  constructor(prng: Prng, known: Known, me: Identity, logs: readonly string[]) {
    this.#prng = prng;
    this.#known = known;
    this.#me = me;
    this.#logs = logs;
    this.#round = 1 + prng.below(prng.chance(0.9) ? 50 : 2 ** 20);
  }

  /** Builds a request. Only a stream's first message (`isFirst`) has the fields that identify the sender. */
  request(type: string, isFirst: boolean): Tree {
    const request = this.message(type);
    const isStream = fieldsOf(type).some(({ name }) => name === 'hello');
    if (isStream) {
      const isWanted = (name: string): boolean => isFirst || !/^(hello|disk|machines)$/.test(name);
      request.parts.splice(0, Infinity, ...request.parts.filter(({ name }) => isWanted(name)));
    }
    return request;
  }

  message(type: string): Tree {
    const special = this.#special(type);
    if (special !== undefined) return special;
    const parts: Part[] = [];
    const chosen = new Map<string, Field>();
    for (const field of fieldsOf(type)) {
      if (field.oneof === undefined) continue;
      const cases = fieldsOf(type).filter(({ oneof }) => oneof === field.oneof);
      if (!chosen.has(field.oneof)) chosen.set(field.oneof, this.#prng.pick(cases));
    }
    for (const field of fieldsOf(type)) {
      if (field.oneof !== undefined && chosen.get(field.oneof) !== field) continue;
      if (LEFT_OUT.has(`${type}.${field.name}`)) continue;
      // Sometimes omit the roster, as the first call of init does. An acceptor that already has a roster answers only
      // that form.
      if (type === 'synod.v1.InitialiseRequest' && field.name === 'roster' && this.#prng.below(2) === 0) continue;
      const times = field.repeated ? 1 + this.#prng.below(3) : 1;
      for (let i = 0; i < times; i++) {
        const { name, number } = field;
        parts.push({ name, number, value: this.#value(type, field) });
      }
    }
    return this.#agreed({ kind: 'message', type, parts });
  }

  /** Builds the message types whose fields must all match the cluster's state. Returns undefined for other types. */
  #special(type: string): Tree | undefined {
    const { role, id, incarnation, disk, towards } = this.#me;
    const { cluster, configuration, members } = this.#known;
    switch (type) {
      case 'synod.v1.Header':
        return tree(type, {
          cluster: text(cluster),
          ...(towards.role === 'acceptor'
            ? { configuration: bytes(this.#bytes('configuration')), configurationNumber: number(this.#present.number) }
            : { configuration: bytes(configuration) }),
          role: number(writeRole(role)),
          ...(id === 0 ? {} : { id: number(id) }),
          ...(role === 'client' ? {} : { protocol: number(PROTOCOL) }),
          ...(role === 'proposer' ? { incarnation: bytes(incarnation) } : {}),
        });
      case 'synod.v1.Introduction': {
        const acceptors = members.filter(({ introduction }) => introduction !== undefined);
        const own = acceptors.find((each) => each.disk === disk) ?? this.#prng.pick(acceptors);
        return decode(type, own.introduction!);
      }
      case 'synod.v1.Ballot':
        return this.#ballot(2);
      case 'synod.v1.Configuration':
        return configurationTree(this.#prng.chance(0.5) ? this.#present : this.#madeUp());
      case 'synod.v1.ConfigurationMember':
        return this.#prng.pick(configurationTree(this.#present).parts.filter(({ name }) => name === 'members'))
          .value as Tree;
      default:
        return undefined;
    }
  }

  get #present(): Configuration {
    return this.#known.history.at(-1)!;
  }

  /**
   * Builds a configuration with a valid id, which usually is not a legal successor. The id is a hash of the other
   * fields, so a merely mutated configuration would be rejected while it is decoded.
   */
  #madeUp(): Configuration {
    const prng = this.#prng;
    const before = prng.pick(this.#known.history);
    const next = successorOf(before, { ...before, quorum: prng.pick(QUORUMS), change: HOSTILE });
    const other = prng.pick([{}, { number: next.number + 1 }, { previous: next.id }]);
    return { ...next, ...other, id: idOf({ ...next, ...other }) };
  }

  /** Builds the caller's ballot. `kind` is 1 for a fast ballot and 2 for a classic one. */
  #ballot(kind: 1 | 2): Tree {
    const { id, incarnation } = this.#me;
    return tree('synod.v1.Ballot', {
      round: number(this.#round),
      proposer: number(id),
      incarnation: bytes(incarnation),
      kind: number(kind),
    });
  }

  /** Adjusts fields that depend on one another, so that the message is valid. */
  #agreed(message: Tree): Tree {
    const { type, parts } = message;
    const set = (name: string, value: Value): void => {
      for (const part of parts) if (part.name === name) part.value = value;
    };
    const numberOf = (name: string): number => {
      const value = parts.find((part) => part.name === name)?.value;
      return value?.kind === 'number' ? Number(value.number) : 0;
    };
    if (type === 'synod.v1.Accept') {
      const isAtZero = this.#prng.chance(0.3);
      const values = parts.find(({ name }) => name === 'values')!.value as Tree;
      if (isAtZero) {
        values.parts.splice(1);
        set('ballot', ballotZero());
      }
      set('count', number(values.parts.length));
    }
    const leaveOut = (names: RegExp): void => {
      parts.splice(0, Infinity, ...parts.filter(({ name }) => !names.test(name)));
    };
    // Usually omit the session, so that the proposer uses its own.
    if (type === 'synod.v1.ProposeRequest' && this.#prng.chance(0.7))
      leaveOut(/^(client|session|sequence|acknowledged|retry)$/);
    if (/^synod\.v1\.(Propose|Execute)Request$/.test(type) && this.#prng.chance(0.7)) leaveOut(/^requestId$/);
    if (type === 'synod.v1.Proposals' && this.#prng.chance(0.9)) leaveOut(/^requests$/);
    if (type === 'synod.v1.ProposeRequest' && numberOf('decree') === 1) set('protocol', number(3));
    if (type === 'synod.v1.ProposeStreamHello' && this.#prng.chance(0.9)) leaveOut(/^session$/);
    if (type === 'synod.v1.ProposeStreamHello' || type === 'synod.v1.OpenSessionRequest') set('protocol', number(2));
    if (type === 'synod.v1.PlanRequest')
      for (const name of [/^replace$/, /^add$/, /^remove$/]) if (this.#prng.chance(0.7)) leaveOut(name);
    if (type === 'synod.v1.ChangeMembersRequest' && this.#prng.chance(0.5)) leaveOut(/^(add|remove|place)$/);
    if (type === 'synod.v1.MemberList' && this.#prng.chance(0.5)) leaveOut(/^placements$/);
    if (type === 'synod.v1.BallotRequest')
      leaveOut(this.#prng.pick([/^members$/, /^successor$/, /^(successor|members)$/]));
    if (type === 'synod.v1.ExchangeRequest' && this.#prng.chance(0.7)) {
      const historyField = parts.find(({ name }) => name === 'history')!;
      leaveOut(/^(history|members)$/);
      parts.push(...this.#known.history.map((each) => ({ ...historyField, value: configurationTree(each) })));
    }
    if (type === 'synod.v1.Proposals') {
      set('firstSequence', number(this.#sequence));
      this.#sequence += parts.filter(({ name }) => name === 'payloads').length;
    }
    if (type === 'synod.v1.Prepare' && numberOf('purpose') === 4) set('ballot', this.#ballot(1));
    if (type === 'synod.v1.Any') set('ballot', this.#ballot(1));
    if (type === 'synod.v1.Entry' && numberOf('kind') === 1) parts.splice(1);
    if (type === 'synod.v1.Entry' && numberOf('kind') === 2) parts.splice(2);
    const [from, to] = [numberOf('from'), numberOf('to')];
    if (to < from) set('to', number(from + this.#prng.below(10)));
    if (numberOf('agreed') > numberOf('held')) set('agreed', number(numberOf('held')));
    return message;
  }

  #value(type: string, field: Field): Value {
    const prng = this.#prng;
    const inner = messageIn(type, field);
    if (inner !== undefined) return this.message(inner);
    switch (field.type) {
      case 'TYPE_ENUM': {
        const numbers = numbersOf(field.typeName).filter((each) => each !== 0);
        return number(prng.pick(numbers));
      }
      case 'TYPE_BOOL':
        return number(prng.below(2));
      case 'TYPE_STRING':
        return text(this.#text(type, field.name));
      case 'TYPE_BYTES':
        return bytes(this.#bytes(field.name));
      case 'TYPE_FIXED32':
        return { kind: 'fixed', number: prng.uint32() };
      default:
        return number(this.#number(type, field.name));
    }
  }

  #text(type: string, name: string): string {
    // Give injected faults ids from a small fixed set.
    if (type === 'synod.v1.Fault') return `fault-${this.#prng.below(5)}`;
    if (type === 'synod.v1.MachineVersion') return 'counters';
    if (name === 'machine') return this.#prng.pick(['counters', 'retention']);
    if (name === 'after') return '';
    if (name === 'zone' || name === 'leaderZone') return this.#prng.pick(['', 'a', 'b']);
    if (name === 'group' || name === 'groups') return 'default';
    if (type === 'synod.v1.Placement') return 'synod.machine.store.1';
    if (name === 'quorum') return this.#prng.pick(QUORUMS);
    if (name === 'address') return this.#prng.pick(this.#known.members).address;
    return this.#prng.pick(this.#logs);
  }

  #bytes(name: string): Buffer {
    const prng = this.#prng;
    const log = prng.pick(this.#logs);
    switch (name) {
      case 'client':
        return Buffer.alloc(16, 1 + prng.below(3));
      case 'disk':
      case 'learnerDisk':
      case 'key':
        return this.#me.disk;
      case 'incarnation':
        return this.#me.incarnation;
      case 'configuration':
        return Buffer.from(this.#present.id, 'hex');
      case 'digest':
        return Buffer.alloc(32, prng.below(3));
      case 'command':
        return json(
          prng.pick([
            { add: log, by: 1 },
            { set: log, to: 5 },
            { trim: log, below: 1 },
            { keep: log, slots: 3 },
          ]),
        );
      case 'question':
        return json(prng.pick([{ get: log }, { list: HOSTILE }, {}]));
      default:
        return Buffer.from(`${name} ${prng.below(100)}`);
    }
  }

  #number(type: string, name: string): number {
    const prng = this.#prng;
    switch (name) {
      case 'id':
        // Injected faults must name a member that does not exist, so that they have no effect. Other ids are arbitrary.
        return type === 'synod.v1.FaultPeer' ? NOBODY : prng.below(1_000);
      case 'proposer':
        return this.#me.id;
      case 'session':
      case 'watermark':
        return 0;
      case 'to':
      case 'leader':
      case 'member':
      case 'dropsPerMillion':
      case 'limit':
        return 1 + prng.below(3);
      case 'acknowledged':
        return 0;
      case 'acceptor':
        if (type === 'synod.v1.FollowHello') return this.#me.towards.id;
        return type === 'synod.v1.Newcomer' ? 1 + prng.below(5) : 0;
      case 'number':
        return this.#present.number;
      case 'memberList':
        return this.#known.memberList;
      case 'timeoutMs':
        return 1_000;
      default:
        return prng.below(10);
    }
  }
}

/**
 * Fields that are never filled: an invented roster would be refused, and an invented `remembered` is one of the
 * excluded messages of lies.ts.
 */
const LEFT_OUT = new Set(['synod.v1.FollowHello.roster', 'synod.v1.FollowHello.remembered']);

function configurationTree(configuration: Configuration): Tree {
  return decode('synod.v1.Configuration', Buffer.from(encodeConfiguration(configuration)));
}

function ballotZero(): Tree {
  return tree('synod.v1.Ballot', { incarnation: bytes(Buffer.alloc(8)), kind: number(1) });
}

export function tree(type: string, values: Readonly<Record<string, Value>>): Tree {
  const parts = fieldsOf(type).flatMap(({ name, number: at }) => {
    const value = values[name];
    return value === undefined ? [] : [{ name, number: at, value }];
  });
  return { kind: 'message', type, parts };
}

export const number = (value: number | bigint): Value => ({ kind: 'number', number: BigInt(value) });
const bytes = (value: Buffer): Value => ({ kind: 'bytes', bytes: value });
export const text = (value: string): Value => bytes(Buffer.from(value));
const json = (value: object): Buffer => Buffer.from(JSON.stringify(value));
