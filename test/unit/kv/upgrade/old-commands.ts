/** Seeded streams of commands as the releases up to 0.3.0 wrote them. Tests pin their effects, so no draw may change. */
import { Command, Request } from '#shared/wire/gen-store/synod/store/upgrade/v1/command.ts';
import { Prng } from '../../../support/prng.ts';

/** What a learner saw of the store when it made a command. */
export interface Seen {
  readonly revision: number;
  readonly compacted: number;
  readonly clock: number;
  /** The revision of users and roles. */
  readonly authRevision: number;
}

const KEYS = 30;
const LEASES = [1n, 2n, 3n, -1n, 2n ** 62n];
const ALL = { key: Buffer.from('k'), rangeEnd: Buffer.from('l') };

const of = ($case: string, value: unknown = {}): Request => Request.fromPartial({ request: { $case, value } } as never);
const op = ($case: string, value: object): object => ({ request: { $case, value } });
const times = <T>(count: number, make: (at: number) => T): T[] => Array.from({ length: count }, (_, at) => make(at));

/** Every tenth key is too long for one row, and the one after it counts as several when it is deleted. */
function keyOf(at: number): Buffer<ArrayBuffer> {
  return Buffer.from(`k${String(at).padStart(2, '0')}`.padEnd([4_000, 600][at % 10] ?? 0, '.'));
}

export class OldCommands {
  readonly #prng: Prng;
  readonly #versions: readonly number[];
  #installs = 0;
  #seen: Seen = { revision: 1, compacted: -1, clock: 0, authRevision: 1 };

  /** Each command has one of these versions. */
  constructor(seed: number, versions: readonly number[] = [9]) {
    this.#prng = new Prng(seed);
    this.#versions = versions;
  }

  next(seen: Seen): Uint8Array {
    const prng = this.#prng;
    this.#seen = seen;
    const version = prng.pick(this.#versions);
    const user = prng.chance(0.8) ? 'root' : 'ann';
    const isInstall = version === 9 && prng.chance(0.015);
    const changes = isInstall ? this.#install() : times(1 + prng.below(4), () => this.#draw(version)).flat();
    const requests = changes.map((each) => ({ ...each, user, authRevision: BigInt(seen.authRevision) }));
    // A small budget makes the effect of a command depend on how much it reads.
    const budget = { spare: prng.pick([0, 100, 400, 50_000, 50_000]), callers: [], costly: prng.chance(0.1) };
    const time = { clock: BigInt(seen.clock), elapsedMs: BigInt(prng.below(400)), round: BigInt(prng.below(9)) };
    const markAbove = prng.chance(0.25) ? undefined : prng.pick([0, 2, 8]);
    return Command.encode({ version, ...time, requests, budget: isInstall ? undefined : budget, markAbove }).finish();
  }

  #draw(version: number): Request | Request[] {
    const prng = this.#prng;
    const { revision } = this.#seen;
    const ID = prng.pick(LEASES);
    const draws: [weight: number, draw: () => Request | Request[]][] = [
      [5, () => of('txn', { success: this.#puts() })],
      [5, () => of('put', { ...this.#put(prng.below(KEYS)), prevKv: prng.chance(0.3), ignoreLease: prng.chance(0.1) })],
      [1, () => of('put', { key: keyOf(prng.below(KEYS)), ignoreValue: true })],
      [3, () => of('deleteRange', this.#deletion())],
      [3, () => this.#txn()],
      [5, () => of('leaseGrant', { ID, TTL: prng.pick([1n, 5n, 1_000n]) })],
      [2, () => of('leaseRevoke', { ID })],
      [2, () => (version === 9 ? of('renew', Buffer.from(BigInt64Array.from(LEASES).buffer).swap64()) : [])],
      [1, () => of('leaseKeepAlive', { ID })],
      [1, () => of('compaction', { revision: BigInt(Math.max(0, revision - prng.below(25))) })],
      [1, () => of('sweep', { events: prng.pick([3, 20, 1_000]) })],
      [2, () => this.#management()],
      [2, () => of('alarm', { memberID: 1n, alarm: 1, action: 2 })],
    ];
    return prng.pick(draws.flatMap(([weight, draw]) => times(weight, () => draw)))();
  }

  #put(at: number): object {
    const prng = this.#prng;
    const value = Buffer.alloc(prng.pick([0, 5, 300, 3_000]), 97 + prng.below(26));
    return { key: keyOf(at), value, lease: prng.chance(0.2) ? prng.pick(LEASES) : 0n };
  }

  #puts(): object[] {
    const [from, lease] = [this.#prng.below(KEYS), this.#prng.chance(0.4) ? this.#prng.pick(LEASES) : 0n];
    return times(1 + this.#prng.below(15), (at) => op('requestPut', { ...this.#put((from + at) % KEYS), lease }));
  }

  #span(): typeof ALL {
    const from = this.#prng.below(KEYS);
    const part = { key: keyOf(from), rangeEnd: keyOf(from + this.#prng.below(12)) };
    return this.#prng.pick([ALL, part, part, part, { ...part, rangeEnd: Buffer.alloc(0) }]);
  }

  #deletion(): object {
    return { ...this.#span(), prevKv: this.#prng.chance(0.3) };
  }

  #range(): object {
    const prng = this.#prng;
    const { revision } = this.#seen;
    const past = (): bigint => (prng.chance(0.3) ? BigInt(Math.max(0, revision - prng.below(6))) : 0n);
    const order = { sortTarget: prng.below(5), sortOrder: prng.below(3), limit: BigInt(prng.below(4)) };
    const form = { keysOnly: prng.chance(0.2), countOnly: prng.chance(0.2), maxModRevision: past() };
    return op('requestRange', { ...this.#span(), ...order, ...form, revision: past() });
  }

  #txn(): Request {
    const prng = this.#prng;
    const deletion = (): object => op('requestDeleteRange', this.#deletion());
    return of('txn', {
      compare: [{ ...this.#span(), target: prng.below(5), result: prng.below(4) }],
      success: [this.#range(), deletion(), deletion(), this.#range()],
      failure: [op('requestTxn', { success: this.#puts() }), this.#range()],
    });
  }

  #management(): Request | Request[] {
    const prng = this.#prng;
    const member = {
      ID: BigInt(1 + prng.below(3)),
      name: `learner-${prng.below(3)}`,
      peerURLs: [`http://${prng.below(9)}`],
    };
    const alarm = { memberID: member.ID, alarm: 2 };
    const root = [of('userAdd', { name: 'root' }), of('userGrantRole', { user: 'root', role: 'root' })];
    const ann = [
      of('roleAdd', { name: 'r' }),
      of('userAdd', { name: 'ann' }),
      of('userGrantRole', { user: 'ann', role: 'r' }),
    ];
    return prng.pick([
      [...root, of('authEnable', { tokenKey: Buffer.from('key') })],
      of('authDisable'),
      ann,
      of('roleGrantPermission', { name: 'r', perm: { ...this.#span(), permType: prng.below(3) } }),
      of('roleGrantPermission', { name: 'r', perm: { ...ALL, permType: 2 } }),
      of('userChangePassword', { name: 'ann', hashedPassword: `hash ${prng.below(9)}` }),
      prng.pick([
        of('userDelete', { name: 'ann' }),
        of('roleDelete', { role: 'r' }),
        of('roleRevokePermission', { role: 'r', ...ALL }),
      ]),
      of(prng.pick(['publish', 'memberAdd', 'memberStart', 'memberUpdate', 'memberPromote', 'memberRemove']), member),
      [of('publish', member), of('moveLeader', member.ID)],
      of('alarm', { ...alarm, action: prng.below(3) }),
      of('noSpace', 1n),
      prng.chance(0.2) ? of('begin', BigInt(this.#seen.revision + 5)) : [],
    ]);
  }

  /** Most installs are published; the others stay staged. */
  #install(): Request[] {
    const prng = this.#prng;
    const id = BigInt(++this.#installs);
    const step = ($case: string, value: object): Request =>
      of('install', {
        request: { id, step: { $case, value } },
        unixMs: 1_800_000_000_000n,
        tokenKey: Buffer.from('new'),
      });
    const kvOf = (at: number): object => {
      const numbers = {
        createRevision: 2n,
        modRevision: BigInt(2 + prng.below(4)),
        version: BigInt(1 + prng.below(3)),
      };
      return { ...this.#put(at), ...numbers, lease: prng.pick([0n, 1n]) };
    };
    const records = [
      { $case: 'lease', value: { id: 1n, grantedTtl: 5n } },
      { $case: 'user', value: { name: Buffer.from('bob'), password: Buffer.from('hash') } },
      ...times(12, (at) => ({ $case: 'key', value: kvOf(2 * at) })),
    ].map((record) => ({ record }));
    const changes = [{ kv: kvOf(4) }, { type: 1, kv: { key: keyOf(10) } }];
    const last = prng.chance(0.8) ? [step('publish', { parts: 1, origin: { revision: 5n } })] : [];
    return [step('begin', { replace: true }), step('part', { index: 0, records, changes }), ...last];
  }
}
