/**
 * Faults in the messages between members, injected through the members' own fault API: links cut in one or both
 * directions, partitions, and lost or delayed messages. Clients can still reach every member, so an isolated leader
 * keeps receiving proposals that it cannot get chosen.
 */
import type { Prng } from '../support/prng.ts';
import { SynodError } from '#shared/base/errors.ts';
import { faults } from '#shared/client/faults.ts';
import type { FaultPeer, NewFault } from '#shared/client/faults.ts';
import type { TlsFiles } from '#shared/client/index.ts';
import { nameOf, pause } from './crew.ts';
import type { Crew, Member } from './crew.ts';
import type { Fault, FaultKind, FaultContext } from './fault.ts';
import { leaderOf } from './processes.ts';

const ALL: FaultPeer = { role: undefined, id: undefined };
const CUT = { kind: 'cut' } as const;
/** Milliseconds after which a fault expires by itself, in case its member cannot be reached to heal it. */
const FOR_MS = 20_000;
const TIMEOUT_MS = 1_000;
/**
 * The timeout with TLS is longer: each call opens a new connection, and a handshake is slow when all members share two
 * cores.
 */
const TLS_TIMEOUT_MS = 3_000;
/** How many times a flapping link is cut, and the maximum length in milliseconds of each cut and each pause. */
const FLAPS = 5;
const FLAP_MS_MAX = 700;

/** A fault to install at one member. */
interface Order {
  readonly member: Member;
  readonly fault: Pick<NewFault, 'action' | 'peers' | 'direction'>;
}

export function linkFaults(context: FaultContext): FaultKind[] {
  const { crew } = context;
  const one = (random: Prng): Member => random.pick(crew.members);
  const leader = (): Member => leaderOf(context)[0] as Member;
  const way = (random: Prng): NewFault['direction'] => random.pick(['both', 'both', 'in', 'out'] as const);
  const make = (kind: string, text: string, orders: readonly Order[]): Fault => linkFault(context, kind, text, orders);
  const isolate = (member: Member, direction: NewFault['direction']): Fault =>
    make('cut', `${nameOf(member)} is cut off${oneWay(direction)}`, [
      { member, fault: { action: CUT, peers: [ALL], direction } },
    ]);
  const messages = (kind: string, what: string, action: NewFault['action'], random: Prng): Fault => {
    const drawn = crew.members.filter(() => random.chance(0.4));
    const members = drawn.length === 0 ? [one(random)] : drawn;
    const orders = members.map((member) => ({ member, fault: { action, peers: [ALL], direction: way(random) } }));
    return make(kind, `${what} at ${members.map(nameOf).join(', ')}`, orders);
  };
  return [
    { name: 'cut off one', weight: 3, draw: (random) => isolate(one(random), way(random)) },
    { name: 'cut off the leader', weight: 3, draw: (random) => isolate(leader(), way(random)) },
    { name: 'cut roles apart', weight: 2, draw: (random) => cutFromRole(crew, random, make) },
    { name: 'cut in halves', weight: 2, draw: (random) => halves(crew, random, false, make) },
    { name: 'cut with a bridge', weight: 2, draw: (random) => halves(crew, random, true, make) },
    { name: 'cut and flap', weight: 2, draw: (random) => flapping(context, one(random), random) },
    { name: 'drop', weight: 2, draw: (random) => drop(random, messages) },
    { name: 'delay', weight: 2, draw: (random) => delay(random, messages) },
  ];
}

const oneWay = (direction: NewFault['direction']): string =>
  direction === 'both' ? '' : direction === 'in' ? ': it hears nobody' : ': nobody hears it';

type Make = (kind: string, text: string, orders: readonly Order[]) => Fault;
type Messages = (kind: string, what: string, action: NewFault['action'], random: Prng) => Fault;

function drop(random: Prng, messages: Messages): Fault {
  const share = (1 + random.below(40)) / 100;
  return messages('drop', `${Math.round(100 * share)} % of messages are lost`, { kind: 'drop', share }, random);
}

function delay(random: Prng, messages: Messages): Fault {
  const action = { kind: 'delay', ms: 5 + random.below(200), jitterMs: random.below(200) } as const;
  return messages('delay', `messages are ${action.ms} to ${action.ms + action.jitterMs} ms late`, action, random);
}

/** Cuts one proposer or learner off from all members of one role. */
function cutFromRole(crew: Crew, random: Prng, make: Make): Fault {
  const member = random.pick([...crew.of('proposer'), ...crew.of('learner')]);
  const role = random.pick(['acceptor', 'proposer', 'learner'] as const);
  const peers = [{ role, id: undefined }];
  return make('cut', `${nameOf(member)} is cut off from ${role}s`, [
    { member, fault: { action: CUT, peers, direction: 'both' } },
  ]);
}

/** Partitions the members into two sides. With `hasBridge`, one member can still reach both. */
function halves(crew: Crew, random: Prng, hasBridge: boolean, make: Make): Fault {
  const bridge = hasBridge ? random.pick(crew.members) : undefined;
  const sides = crew.members
    .filter((member) => member !== bridge)
    .map((member) => ({ member, isLeft: random.chance(0.5) }));
  const orders = sides.flatMap(({ member, isLeft }): Order[] => {
    const peers = sides.flatMap((each) => (each.isLeft === isLeft ? [] : [each.member]));
    if (peers.length === 0) return [];
    return [{ member, fault: { action: CUT, peers: peers.map(({ role, id }) => ({ role, id })), direction: 'both' } }];
  });
  const left = sides.filter(({ isLeft }) => isLeft).map(({ member }) => nameOf(member));
  const between = bridge === undefined ? '' : `; ${nameOf(bridge)} hears both sides`;
  return make('cut', `${left.join(', ') || 'nobody'} cut off from the rest${between}`, orders);
}

function flapping({ crew, signal }: FaultContext, member: Member, random: Prng): Fault {
  const orders: Order[] = [{ member, fault: { action: CUT, peers: [ALL], direction: 'both' } }];
  const pausesMs = Array.from({ length: 2 * FLAPS }, () => 50 + random.below(FLAP_MS_MAX));
  return {
    kind: 'cut',
    text: `${nameOf(member)} is cut off ${FLAPS} times`,
    members: [member],
    async begin() {
      for (const [at, ms] of pausesMs.entries()) {
        if (at % 2 === 0) await order(crew, orders);
        else await heal(crew, [member]);
        await pause(ms, signal);
      }
      return undefined;
    },
    end: () => healed(crew, [member]),
  };
}

function linkFault({ crew }: FaultContext, kind: string, text: string, orders: readonly Order[]): Fault {
  const members = orders.map(({ member }) => member);
  return {
    kind,
    text,
    members,
    async begin() {
      const done = await order(crew, orders);
      return done === orders.length ? undefined : `${done} of ${orders.length} could be told`;
    },
    end: () => healed(crew, members),
  };
}

/** Installs the faults, and returns how many were accepted. A member that is down or paused accepts none. */
async function order(crew: Crew, orders: readonly Order[]): Promise<number> {
  const taken = await Promise.all(
    orders.map(({ member, fault }) =>
      reached(() => faults.add(member.grpc, { ...fault, id: 'chaos', forMs: FOR_MS }, ...callOptions(crew))),
    ),
  );
  return taken.filter(Boolean).length;
}

async function healed(crew: Crew, members: readonly Member[]): Promise<string | undefined> {
  const left = await heal(crew, members);
  return left.length === 0 ? undefined : `${left.map(nameOf).join(', ')} could not be told to stop it`;
}

/** Removes the faults at all reachable members, and returns the unreachable ones. Their faults expire after FOR_MS. */
export async function heal(crew: Crew, members: readonly Member[], timeoutMs?: number): Promise<Member[]> {
  const healed = await Promise.all(
    members.map(async (member) =>
      crew.pid(member) !== undefined &&
      (await reached(() => faults.heal(member.grpc, [], ...callOptions(crew, timeoutMs))))
        ? []
        : [member],
    ),
  );
  return healed.flat();
}

function callOptions({ cluster: { tls } }: Crew, timeoutMs?: number): [timeoutMs: number, tls: TlsFiles | undefined] {
  return [timeoutMs ?? (tls === undefined ? TIMEOUT_MS : TLS_TIMEOUT_MS), tls];
}

async function reached(call: () => Promise<unknown>): Promise<boolean> {
  try {
    await call();
    return true;
  } catch (error) {
    if (error instanceof SynodError && ['UNAVAILABLE', 'DEADLINE_EXCEEDED'].includes(error.code)) return false;
    throw error;
  }
}
