/** Wrong answers: which kinds there are, how one is made from a correct one, and which are left out because members believe them. */
import type { Role } from '../../deploy/local/cluster.ts';
import { encodeConfiguration } from '../../shared/wire/codec/configuration.ts';
import { readWelcome } from '../../shared/wire/codec/introduction.ts';
import { FollowResponse, SessionResponse } from '../../shared/wire/gen/synod/v1/acceptor.ts';
import type { Prng } from '../support/prng.ts';
import { damaged } from '../unit/grpc-server/traffic.ts';
import { Builder } from './builder.ts';
import type { Known, KnownMember } from './known.ts';
import { decode, encode, fieldsOf, METHODS } from './message.ts';
import type { Method, Part, Tree } from './message.ts';
import { mutate } from './mutation.ts';

/** The methods that members call, by the role that answers. */
const CALLED: Readonly<Record<Role, readonly string[]>> = {
  acceptor: [
    ...['Session', 'Follow', 'Introduce', 'Forget', 'Status', 'Logs'].map((name) => `AcceptorService/${name}`),
    ...['Exchange', 'Ballot', 'List', 'HandOver'].map((name) => `ConfigurationService/${name}`),
  ],
  proposer: [
    ...['Heartbeats', 'Forwarding', 'Finish'].map((name) => `PeerService/${name}`),
    ...['OpenSession', 'Propose', 'ProposeStream', 'Status', 'Reach'].map((name) => `ProposerService/${name}`),
  ],
  learner: ['Read', 'Status', 'Reach', 'Sessions', 'Compare', 'CatchUp'].map((name) => `LearnerService/${name}`),
};

export const nameOf = ({ path }: Method): string => path.replace('/synod.v1.', '');

/** Buf's lint sees to it that the two are named alike. */
const responseOf = ({ request }: Method): string => request.replace(/Request$/, 'Response');

/** The messages that a frame of a stream can carry. One that only chooses between others stands for its cases. */
function carriedBy(type: string): string[] {
  return fieldsOf(type)
    .filter((field) => field.type === 'TYPE_MESSAGE')
    .flatMap(({ typeName }) => {
      const fields = fieldsOf(typeName);
      return fields.length > 0 && fields.every(({ oneof }) => oneof !== undefined) ? carriedBy(typeName) : [typeName];
    });
}

const kindOf = (method: Method, type: string): string => `${nameOf(method)} ${type.replace('synod.v1.', '')}`;

export function kindsOf(method: Method): string[] {
  const response = responseOf(method);
  return [response, ...(method.responseStream ? carriedBy(response) : [])].map((type) => kindOf(method, type));
}

/** Each answer that members get, and each message that its frames carry: `AcceptorService/Session Promised`. */
export const KINDS: readonly string[] = [
  ...new Set(METHODS.filter((method) => Object.values(CALLED).flat().includes(nameOf(method))).flatMap(kindsOf)),
];

export interface Wrong {
  /** Where the mistake is. */
  readonly kind: string;
  readonly frame: Buffer;
}

const treesIn = (tree: Tree): Tree[] => [
  tree,
  ...tree.parts.flatMap(({ value }) => (value.kind === 'message' ? treesIn(value) : [])),
];

/** Makes the wrong answers of one member. */
export class Forger {
  readonly #prng: Prng;
  readonly #known: Known;
  readonly #builder: () => Builder;
  readonly #sent: ReadonlyMap<string, number>;

  /** `sent`: how often a kind was sent. The rarest comes first, since one mistake may end a stream. */
  constructor(prng: Prng, known: Known, me: KnownMember, logs: readonly string[], sent: ReadonlyMap<string, number>) {
    this.#prng = prng;
    this.#known = known;
    this.#sent = sent;
    const identity = { incarnation: Buffer.alloc(8, 1), disk: Buffer.alloc(16, 1), ...me, towards: me.role };
    this.#builder = () => new Builder(prng, known, identity, logs);
  }

  /** A real answer with mistakes. Undefined if it has become a lie. */
  changed(method: Method, real: Buffer): Wrong | undefined {
    const wrong = this.#spoil(method, [decode(responseOf(method), real)]);
    const roster = rosterIn(method, wrong.frame);
    return roster === undefined || roster === rosterIn(method, real) ? wrong : undefined;
  }

  /** A frame that nobody has asked for, with mistakes: a sound cluster sends some messages rarely, or never in this direction. */
  madeUp(method: Method): Wrong {
    const type = responseOf(method);
    const parts = Array.from({ length: 4 }, () => this.#builder().message(type).parts).flat();
    const frames = parts
      .filter(({ name }) => name !== 'welcome')
      .map((part): Tree => ({ kind: 'message', type, parts: [this.#true(part)] }));
    return this.#spoil(method, frames);
  }

  /** "Configuration D is chosen" is believed. Its id is a hash, so no mistake makes another one of a true one. */
  #true(part: Part): Part {
    if (part.name !== 'configuration') return part;
    const first = Buffer.from(encodeConfiguration(this.#known.history[0]!));
    return { ...part, value: decode('synod.v1.Configuration', first) };
  }

  #spoil(method: Method, frames: readonly Tree[]): Wrong {
    const prng = this.#prng;
    const kinds = kindsOf(method);
    const places = frames.flatMap((frame) =>
      treesIn(frame).flatMap((tree) => {
        const kind = kindOf(method, tree.type);
        return kinds.includes(kind) ? [{ frame, tree, kind, count: this.#sent.get(kind) ?? 0 }] : [];
      }),
    );
    const least = Math.min(...places.map(({ count }) => count));
    const { frame, tree, kind } = prng.pick(places.filter(({ count }) => count === least));
    if (tree === frame && prng.chance(0.1)) return { kind, frame: damaged(prng, encode(frame)) };
    for (let i = prng.chance(0.7) ? 1 : 3; i > 0; i--) mutate(prng, tree);
    return { kind, frame: encode(frame) };
  }
}

/** "This is the roster" is believed by who hears it first, and a proposer then ends (docs/security.md). Undefined if none can be read. */
function rosterIn(method: Method, frame: Buffer): string | undefined {
  const type = { SessionResponse, FollowResponse }[responseOf(method).replace('synod.v1.', '')];
  try {
    const welcome = type?.decode(frame).welcome;
    const roster = welcome === undefined ? undefined : readWelcome(welcome).roster;
    return roster === undefined ? undefined : JSON.stringify([...roster]);
  } catch {
    // Nobody can read it, so nobody believes it.
    return undefined;
  }
}
