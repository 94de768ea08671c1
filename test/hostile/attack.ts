/**
 * Generates the fuzzer's calls. A call's number is its seed, so a call is reproducible except for the cluster's random
 * ids (cluster, disks and incarnations).
 */
import { status as STATUS } from '@grpc/grpc-js';
import { Prng } from '../support/prng.ts';
import { damaged, randomBytes } from '../support/http2-traffic.ts';
import { Builder, HOSTILE, identityFor } from './builder.ts';
import type { Identity } from './builder.ts';
import type { Answer, Caller, Step } from './caller.ts';
import { jsonOf } from './json.ts';
import type { Known, KnownMember } from './known.ts';
import { isLie } from './lies.ts';
import { encode, METHODS, show } from './message.ts';
import type { Method, Tree } from './message.ts';
import { mutate } from './mutation.ts';
import { StoreBuilder } from './store-builder.ts';

export interface Attack {
  readonly number: number;
  readonly method: Method;
  readonly target: KnownMember;
  readonly me: Identity;
  /** The messages to send, in order. A Buffer is sent as raw bytes. */
  readonly messages: readonly (Tree | Buffer)[];
  readonly steps: (messages: readonly Buffer[]) => Step[];
  readonly deadlineMs: number;
  /** The authentication token of a store's user. */
  readonly token?: string | undefined;
}

/** This many consecutive calls use the same log names, so that calls encounter state left by earlier ones. */
const CALLS_PER_LOG = 300;
const LOGS = 3;

const SERVED_BY: Readonly<Record<string, string>> = {
  AcceptorService: 'acceptor',
  ConfigurationService: 'acceptor',
  ProposerService: 'proposer',
  PeerService: 'proposer',
  LearnerService: 'learner',
};

/** Matches methods that block while another caller holds the lock or leads the election. */
const WAITS = /\/(?:Lock|Campaign)$/;

/** The deadline for a call that may legitimately get no response. */
const SILENT_MS = 1_000;

/** Returns the members that serve a method. A service that is not in SERVED_BY is served by all roles. */
export function serversOf({ service }: Method, { members }: Known): KnownMember[] {
  const role = SERVED_BY[service.slice(service.lastIndexOf('.') + 1)];
  return members.filter((member) => role === undefined || member.role === role);
}

/** Generates the call with this number. With `isCorrect`, the request is left valid. */
export function attackOf(
  number: number,
  known: Known,
  { methods = METHODS, isCorrect = false }: { readonly methods?: readonly Method[]; readonly isCorrect?: boolean } = {},
): Attack {
  const prng = new Prng(number);
  const method = methods[number % methods.length]!;
  const target = prng.pick(serversOf(method, known));
  const me = identityFor(prng, method, target, known);
  const era = Math.floor(number / CALLS_PER_LOG);
  const logs = Array.from({ length: LOGS }, (_, i) => `${HOSTILE}${era}-${i}`);
  const builder = known.store === undefined ? new Builder(prng, known, me, logs) : new StoreBuilder(prng, known.store);
  const first = builder.request(method.request, true);
  if (isCorrect)
    return {
      ...{ number, method, target, me, messages: [first], deadlineMs: Infinity },
      steps: (frames) => [...frames.map((send) => ({ send })), 'half-close'],
    };
  // Keep half of a store's requests valid, to create the keys, leases and users that the invalid ones act on.
  const isPlain = known.store !== undefined && prng.chance(0.5);
  const messages = isPlain ? [first] : wrongMessages(prng, method, builder, first);
  const ending = prng.pick<Step[]>([['half-close'], ['pause', 'half-close'], ['pause', 'cancel'], ['cancel']]);
  const isSlow = prng.chance(0.3);
  const last: Step[] = method.requestStream ? prng.pick([ending, []]) : prng.chance(0.95) ? ['half-close'] : ending;
  return {
    ...{ number, method, target, me, messages },
    steps: (frames) => [...frames.flatMap((send): Step[] => (isSlow ? [{ send }, 'pause'] : [{ send }])), ...last],
    deadlineMs: prng.chance(0.5) ? 300 : mayBeSilent(method) ? SILENT_MS : Infinity,
    token: builder instanceof StoreBuilder ? builder.token() : undefined,
  };
}

/**
 * Whether a call may legitimately get no response. In the JSON gateway, a stream sends no headers until its first
 * message.
 */
function mayBeSilent({ path, json, responseStream }: Method): boolean {
  return WAITS.test(path) || (json !== undefined && responseStream);
}

/**
 * Generates a call's messages. Most are mutated; sometimes there are too few or too many, they are reordered, or they
 * are random bytes.
 */
function wrongMessages(prng: Prng, method: Method, builder: Pick<Builder, 'request'>, first: Tree): (Tree | Buffer)[] {
  const counts = method.requestStream ? [1, 2, 3, 5, prng.chance(0.1) ? 200 : 2] : [...Array<number>(30).fill(1), 0, 2];
  const count = prng.pick(counts);
  const trees = Array.from({ length: count }, (_, i) => (i === 0 ? first : builder.request(method.request, false)));
  if (count > 0 && prng.chance(0.8)) for (let i = 1 + prng.below(3); i > 0; i--) mutate(prng, prng.pick(trees));
  if (prng.chance(0.05)) trees.reverse();
  // Sometimes repeat the stream's opening message.
  if (method.requestStream && prng.chance(0.05)) trees.push(builder.request(method.request, true));
  return trees.map((tree) => {
    if (!prng.chance(0.05)) return tree;
    return prng.chance(0.8) ? damaged(prng, encode(tree)) : randomBytes(prng, prng.below(200));
  });
}

export async function perform(attack: Attack, caller: Caller, known: Known): Promise<Answer | undefined> {
  const { method, target, steps } = attack;
  const frames = framesOf(attack);
  const allowed = frames.filter((frame) => !isLie(method.path, frame, known));
  return caller.call(target.address, method, steps(allowed), attack);
}

function framesOf({ number, method, messages }: Attack): Buffer[] {
  const prng = new Prng(number);
  const write = method.json === undefined ? encode : (tree: Tree): Buffer => jsonOf(prng, tree);
  return messages.map((message) => (Buffer.isBuffer(message) ? message : write(message)));
}

const INTERNAL: number = STATUS.INTERNAL;
const FAULTS: readonly number[] = [INTERNAL, STATUS.UNKNOWN, STATUS.DATA_LOSS];

/** Matches the errors for which etcd also returns the status UNKNOWN. */
const AS_ETCD =
  /^(?:election: not? leader|mutex: session is expired|"leader" field must be provided|bcrypt: password length exceeds 72 bytes)$/;

/** Describes why a response indicates a bug in the server, or returns undefined if it is acceptable. */
export function faultIn({ method }: Attack, answer: Answer | undefined): string | undefined {
  if (answer === undefined) return 'was never answered';
  const { code, details, requests } = answer;
  if (AS_ETCD.test(details)) return undefined;
  // gRPC specifies INTERNAL for a unary method that receives no request or several.
  if (code === INTERNAL && method.json === undefined && !method.requestStream && requests !== 1) return undefined;
  return FAULTS.includes(code) ? `ended with ${STATUS[code] ?? String(code)}: ${details}` : undefined;
}

export const nameOf = ({ path, json }: Method): string => json ?? path;

export function describe({ number, method, target, me, messages }: Attack): string {
  const shown = messages
    .slice(0, 5)
    .map((message) => show(Buffer.isBuffer(message) ? { kind: 'bytes', bytes: message } : message));
  const rest = messages.length > 5 ? [`and ${messages.length - 5} more`] : [];
  return `call ${number}: ${nameOf(method)} of ${target.role} ${target.id} as ${me.role} ${me.id}: ${[...shown, ...rest].join(' ')}`;
}
