/** `synodctl fault …`: cuts, drops or delays messages between members, on a cluster that runs with --faults. */
import { randomBytes } from 'node:crypto';
import { messageOf } from '#shared/base/errors.ts';
import { faults } from '#shared/client/faults.ts';
import { ClientError } from '#shared/client/index.ts';
import type { FaultAction, FaultDirection, FaultPeer, FaultsInForce, NewFault } from '#shared/client/faults.ts';
import { effectText, actionText, FAULT_LIMITS } from '#shared/wire/codec/fault.ts';
import { OK } from '../context.ts';
import type { Context } from '../context.ts';
import { Endpoints } from '#shared/ops/endpoints.ts';
import type { Place } from '#shared/ops/endpoints.ts';
import { EXIT } from '../exit.ts';
import { UsageError } from '#shared/base/usage.ts';
import { nameOf, readSides, withIds } from '../members.ts';
import type { Named } from '../members.ts';
import { Sheet } from '../sheet.ts';
import { ageText, countText, showLine } from '#shared/ops/text.ts';
import { withPresentAcceptors } from '#shared/ops/gather.ts';
import { isDown } from '#shared/ops/reach.ts';
import { requireSomebody } from './status.ts';
import { clusterCommand, group } from '../declare.ts';
import { syntax } from '../flags.ts';
import type { FlagsOf } from '../flags.ts';
import { duration } from '../parse.ts';

/** The part of a fault that one member is asked to inject. */
interface Part {
  readonly at: Named;
  readonly peers: readonly FaultPeer[];
  readonly direction: FaultDirection;
}

/** One member's response, or its error. */
interface Reply<T> {
  readonly name: string;
  readonly answer?: T;
  readonly error?: unknown;
}

const FOR_FLAG = syntax().option(
  '--for <time>',
  'how long the fault lasts, such as 10s (default: until it is healed)',
  duration('--for', 1, FAULT_LIMITS.forMsMax),
);
const DIRECTED_FLAGS = syntax(FOR_FLAG).option('--both-ways', 'also affect messages from the second side to the first');

/** `partition A from C`: both sides inject the cut, so it holds even if only one of them accepts the request. */
const partition = clusterCommand({
  name: 'partition',
  summary: 'Cut members off from one another: A[,B…] from C[,D…].',
  examples: [
    'synodctl fault partition acceptor-1 from proposer-1,proposer-2',
    'synodctl fault partition proposer-1,acceptor-1 from all --for 10s',
    'synodctl fault partition acceptor-1 from learners --one-way',
  ],
  takes: syntax(FOR_FLAG)
    .argument('<who...>')
    .option('--one-way', 'drop only messages from the first side to the second'),
  async run([words], options, context) {
    const { left, right } = readSides(words, 'from', await membersOf(words, context));
    const oneWay = options.oneWay ?? false;
    const parts = [...partsAt(left, right, oneWay ? 'out' : 'both'), ...partsAt(right, left, oneWay ? 'in' : 'both')];
    return make({ kind: 'cut' }, parts, options, context, (took) => {
      const pairs = left.flatMap((a) => right.map((b) => [a.name, b.name] as const));
      return pairs.filter(([a, b]) => !took.has(a) && !took.has(b)).map(([a, b]) => `${a} from ${b}`);
    });
  },
});

const drop = clusterCommand({
  name: 'drop',
  summary: 'Drop a share of the messages: SHARE A[,B…] to C[,D…].',
  examples: ['synodctl fault drop 30% proposers to acceptor-1'],
  takes: syntax(DIRECTED_FLAGS).argument('<share>', 'such as 30% or 0.3', readShare).argument('<who...>'),
  run([share, words], options, context) {
    return onTheWay({ kind: 'drop', share }, words, options, context);
  },
});

const delay = clusterCommand({
  name: 'delay',
  summary: 'Delay messages without reordering them: TIME A[,B…] to C[,D…].',
  examples: ['synodctl fault delay 50ms --jitter 20ms proposer-1 to acceptors'],
  takes: syntax(DIRECTED_FLAGS)
    .argument('<time>', 'such as 50ms', duration('TIME', 1, FAULT_LIMITS.delayMsMax))
    .argument('<who...>')
    .option(
      '--jitter <time>',
      'add a random delay of up to this time to each message',
      duration('--jitter', 0, FAULT_LIMITS.delayMsMax),
    ),
  run([ms, words], options, context) {
    return onTheWay({ kind: 'delay', ms, jitterMs: options.jitter ?? 0 }, words, options, context);
  },
});

/**
 * Injects a fault at the senders only, because at both ends it would apply twice. A client cannot inject faults, so the
 * member that it calls does so for it.
 */
async function onTheWay(
  action: FaultAction,
  words: readonly string[],
  options: FlagsOf<typeof DIRECTED_FLAGS>,
  context: Context,
): Promise<number> {
  const { left, right } = readSides(words, 'to', await membersOf(words, context));
  const way = (from: readonly Named[], to: readonly Named[]): Part[] => [
    ...partsAt(from, to, 'out'),
    ...(from.some(({ place }) => place === undefined)
      ? partsAt(
          to,
          from.filter(({ place }) => place === undefined),
          'in',
        )
      : []),
  ];
  const parts = [...way(left, right), ...(options.bothWays === true ? way(right, left) : [])];
  const wanted = [...new Set(parts.map(({ at }) => at.name))];
  return make(action, parts, options, context, (took) => wanted.filter((name) => !took.has(name)));
}

/** Returns all members' addresses, including those of acceptors that a reconfiguration has added. */
async function placesOf(context: Context): Promise<readonly Place[]> {
  return (await withPresentAcceptors(context, { standbys: true })).endpoints.places;
}

/**
 * Names the members by the ids that they report. Only roles that the command mentions are asked, because an unreachable
 * member takes the whole timeout. Throws UNAVAILABLE if DNS finds no member of such a role.
 */
async function membersOf(words: readonly string[], context: Context): Promise<Endpoints> {
  const isNamed = ({ role }: Pick<Place, 'role'>): boolean => new RegExp(`\\b(all\\b|${role})`).test(words.join(' '));
  for (const [role, error] of context.endpoints.notFound) if (isNamed({ role })) throw error;
  const list = (address: string): Promise<FaultsInForce> => faults.list(address, context.timeoutMs, context.tls);
  const places = await placesOf(context);
  const told = await Promise.all(
    places.map(async (place) => (isNamed(place) ? (await askOne(place, list)).answer?.memberId : undefined)),
  );
  const known = withIds(places, told);
  for (const [at, place] of known.entries())
    if (told[at] === undefined && place.id !== places[at]?.id)
      context.io.err(showLine(`${place.address} does not tell its id, and is taken for ${nameOf(place)}`));
  return new Endpoints(known, context.endpoints.source);
}

function partsAt(members: readonly Named[], others: readonly Named[], direction: FaultDirection): Part[] {
  const peers = others.map(({ peer }) => peer);
  return members.flatMap((at) => (at.place === undefined ? [] : [{ at, peers, direction }]));
}

/**
 * Asks the members to inject the fault. Given those that accepted, `missing` describes what is not in force as
 * requested.
 */
async function make(
  action: FaultAction,
  parts: readonly Part[],
  options: FlagsOf<typeof FOR_FLAG>,
  context: Context,
  missing: (took: ReadonlySet<string>) => string[],
): Promise<number> {
  const id = randomBytes(3).toString('hex');
  const forMs = options.for ?? 0;
  if (parts.length === 0) throw new UsageError('only clients are named, and nobody who could make the fault');
  requireSomebody(context);
  // A member that injects the fault in both directions needs two faults, so the second gets its own id.
  const seen = new Set<string>();
  context.io.changing?.();
  const replies = await Promise.all(
    parts.map(({ at, peers, direction }) => {
      const fault: NewFault = { id: seen.has(at.name) ? `${id}.in` : id, action, peers, direction, forMs };
      seen.add(at.name);
      return askOne(at.place as Place, (address) => faults.add(address, fault, context.timeoutMs, context.tls));
    }),
  );
  const failed = replies.filter(({ error }) => error !== undefined);
  const took = new Set(replies.map(({ name }) => name).filter((name) => failed.every((reply) => reply.name !== name)));
  const [first] = failed;
  if (took.size === 0 && first?.error instanceof Error) throw first.error;
  const open = missing(took);
  report(context, { id, action, forMs, took: [...took], missing: open }, failed);
  return open.length === 0 ? OK : EXIT.refused;
}

interface Made {
  readonly id: string;
  readonly action: FaultAction;
  readonly forMs: number;
  readonly took: readonly string[];
  readonly missing: readonly string[];
}

function report({ io, json, print }: Context, made: Made, failed: readonly Reply<unknown>[]): void {
  const { id, action, forMs, took, missing } = made;
  const without = failed.map(({ name, error }) => ({ member: name, why: messageOf(error) }));

  const until = forMs === 0 ? `until synodctl fault heal ${id}` : `for ${ageText(forMs)}`;
  print(
    { id, ...action, forMs, took, missing, without },
    () => `fault ${id}: ${actionText(action)}, ${until}; in force at ${took.join(', ')}`,
  );
  if (json) return;
  for (const { member, why } of without) io.err(showLine(`without ${member}: ${why}`));
  if (missing.length > 0)
    io.err(`not in force for ${missing.join(', ')}; what is in force stays so until it is healed`);
}

/** `heal [id…]`: asks all members at once. A member that is down has lost its faults anyway. */
const heal = clusterCommand({
  name: 'heal',
  summary: 'End the given faults, or all faults, at every member.',
  examples: ['synodctl fault heal', 'synodctl fault heal 3f9a01'],
  takes: syntax().argument('[id...]'),
  async run([ids], _flags, context) {
    const all = ids.flatMap((id) => [id, `${id}.in`]);
    const { timeoutMs, tls } = context;
    const asked = await askAll(context, async (address) => {
      context.io.changing?.();
      const [healed, memberId] = await Promise.all([
        faults.heal(address, all, timeoutMs, tls),
        // This call only gets the member's id, to name it in the output.
        faults.list(address, timeoutMs, tls).then(
          ({ memberId: id }) => id,
          () => undefined,
        ),
      ]);
      return { healed, memberId };
    });
    const rows = asked.answered.map(({ name, answer }) => ({
      member: name,
      healed: [...new Set(answer.healed.map(({ id }) => id))],
    }));
    context.print(rows, () => {
      const healed = rows.filter((row) => row.healed.length > 0);
      if (healed.length > 0) return healed.map((row) => `healed at ${row.member}: ${row.healed.join(', ')}`);
      return `${ids.length === 0 ? 'There was nothing to heal' : 'No such fault is in force'}${whereText(asked)}.`;
    });
    return withoutSome(asked, context);
  },
});

/** `list`: one row for each fault of each member. */
const list = clusterCommand({
  name: 'list',
  summary: 'List the active faults of each member.',
  examples: ['synodctl fault list'],
  takes: syntax(),
  async run(_args, _flags, context) {
    const asked = await askAll(context, (address) => faults.list(address, context.timeoutMs, context.tls));
    const all = asked.answered.flatMap(({ name, answer }) =>
      answer.faults.map((fault) => ({ member: name, ...fault, ...countsOf(answer) })),
    );
    // One member may answer at two addresses.
    const rows = [...new Map(all.map((row) => [`${row.member} ${row.id}`, row])).values()];
    context.print(rows, () => {
      if (rows.length === 0) return `No faults are in force${whereText(asked)}.`;
      const count = new Set(rows.map(({ id }) => id.replace(/\.in$/, ''))).size;
      const where = countText(new Set(rows.map(({ member }) => member)).size, 'member');
      const [is, it] = count === 1 ? ['is', 'it'] : ['are', 'them'];
      const sheet = new Sheet(context.io);
      sheet.paragraph(`${countText(count, 'fault')} ${is} in force at ${where}; synodctl fault heal ends ${it}.`);
      sheet.paragraph('');
      const shown = rows.map((row) => ({
        cells: [
          row.member,
          row.id,
          row.forMs === 0 ? 'no end' : ageText(row.forMs),
          String(row.messagesDropped),
          String(row.messagesDelayed),
          effectText(row),
        ],
      }));
      sheet.table(['member', 'id', 'left', 'lost', 'held', 'what'], shown, { long: 'what' });
      sheet.paragraph('');
      sheet.paragraph('"lost" and "held" count the messages of all faults since the member started.');
      return sheet.lines;
    });
    return withoutSome(asked, context);
  },
});

function countsOf({ messagesDropped, messagesDelayed }: FaultsInForce): Omit<FaultsInForce, 'faults' | 'memberId'> {
  return { messagesDropped, messagesDelayed };
}

interface Asked<T> {
  readonly answered: readonly { readonly name: string; readonly answer: T }[];
  /** The members that are running but failed the request. */
  readonly failed: readonly Reply<T>[];
}

/** Sends a request to all running members. Throws the first error if none of them succeeded. */
async function askAll<T extends Pick<FaultsInForce, 'memberId'>>(
  context: Context,
  ask: (address: string) => Promise<T>,
): Promise<Asked<T>> {
  requireSomebody(context);
  const places = await placesOf(context);
  const asked = await Promise.all(places.map((place) => askOne(place, ask)));
  const told = asked.map(({ answer }) => answer?.memberId);
  const replies = withIds(places, told).map((place, at) => ({ ...asked[at], name: nameOf(place) }));
  const answered = replies.flatMap(({ name, answer }) => (answer === undefined ? [] : [{ name, answer }]));
  const failed = replies.filter(({ error }) => error !== undefined && !isDown(error));
  const [first] = [...failed, ...replies];
  if (answered.length === 0) throw first?.error instanceof Error ? first.error : new UsageError('no member is named');
  return { answered, failed: [...failed, ...unfound(context)] };
}

/** Returns an error for each role of which DNS found no member. */
function unfound({ endpoints }: Context): Reply<never>[] {
  return [...endpoints.notFound].map(([role, error]) => ({ name: `the ${role}s`, error }));
}

async function askOne<T>(place: Place, ask: (address: string) => Promise<T>): Promise<Reply<T>> {
  const name = nameOf(place);
  if (!place.listening)
    return {
      name,
      error: new ClientError('UNAVAILABLE', `${name} is down: nothing listens at ${place.address}`, 'none', {
        unreachable: true,
      }),
    };
  try {
    return { name, answer: await ask(place.address) };
  } catch (error) {
    return { name, error };
  }
}

function whereText({ failed }: Asked<unknown>): string {
  return failed.length === 0 ? '' : ' at the members that answered';
}

function withoutSome({ failed }: Asked<unknown>, { io }: Context): number {
  for (const { name, error } of failed) io.err(showLine(`without ${name}: ${messageOf(error)}`));
  return failed.length === 0 ? OK : EXIT.refused;
}

/** Parses a share such as `30%` or `0.3`, which must be above 0 and at most 1. */
function readShare(given: string): number {
  const match = /^(\d{1,3}(?:\.\d{1,6})?)(%?)$/.exec(given);
  const share = match === null ? NaN : Number(match[1]) / (match[2] === '%' ? 100 : 1);
  if (share > 0 && share <= 1) return share;
  throw new UsageError(`SHARE must be above 0 and at most 100%, such as 30% or 0.3, not ${JSON.stringify(given)}`);
}

export const faultCommands = group(
  'fault',
  'Cut, drop or delay messages between members; for clusters started with --faults.',
  [partition, drop, delay, heal, list],
);
