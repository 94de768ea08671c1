/** Passwords, tokens and random ids. A token is signed with a key that the store holds, so every learner accepts it. */
import { SynodError } from '../../../shared/base/errors.ts';
import { Refusal } from '../../../shared/kv/errors.ts';
import { BCRYPT_COST, BCRYPT_COSTS, isUsableBcrypt, PASSWORD_BYTES_MAX } from '../../../shared/kv/passwords.ts';
import { userOf } from '../../../shared/kv/rights.ts';
import type { Asker, Rights } from '../../../shared/kv/rights.ts';
import type { ReadableRows } from '../../../shared/machine/state-machine.ts';
import type { Hash } from '../../../shared/replica/digest.ts';
import type { Call } from '../../../shared/wire/calls.ts';
import type { User } from '../../../shared/wire/gen-store/etcd/auth.ts';
import { cancelled } from './errors.ts';
import { Semaphore } from './semaphore.ts';

export interface Cryptography {
  readonly randomBytes: (length: number) => Buffer;
  /** SHA-256. */
  readonly newHash: () => Hash;
  /** HMAC with SHA-256. */
  readonly sign: (key: Uint8Array, data: Uint8Array) => Buffer;
  readonly scrypt: (password: string, salt: Buffer, length: number) => Promise<Buffer>;
  /** A hash with a new salt, in the form `$2a$`. */
  readonly bcrypt: (password: Buffer, cost: number) => Promise<string>;
  readonly matchesBcrypt: (password: Buffer, hash: string) => Promise<boolean>;
  /** In constant time. Both have the same length. */
  readonly isEqual: (a: Uint8Array, b: Uint8Array) => boolean;
}

const HASH_BYTES = 32;
/** Hashes of passwords at a time, each some 50 ms of a core. The threads that make them also write to disk. */
const HASHING_MAX = 3;

export class Secrets {
  readonly cryptography: Cryptography;
  readonly #hashing = new Semaphore(HASHING_MAX);

  constructor(cryptography: Cryptography) {
    this.cryptography = cryptography;
  }

  /** Of a lease or a member: positive, and not 0, which stands for none. */
  newId(): bigint {
    return (this.cryptography.randomBytes(8).readBigUInt64BE() >> 1n) | 1n;
  }

  newTokenKey(): Buffer {
    return this.cryptography.randomBytes(HASH_BYTES);
  }

  /** What the store keeps of a password. As in etcd, one that bcrypt would cut short is refused. */
  async hashPassword(password: string, call: Call): Promise<string> {
    const bytes = Buffer.from(password);
    if (bytes.length > PASSWORD_BYTES_MAX)
      throw new SynodError('UNKNOWN', `bcrypt: password length exceeds ${PASSWORD_BYTES_MAX} bytes`);
    return this.#inTurn(call, () => this.cryptography.bcrypt(bytes, BCRYPT_COST));
  }

  async isPassword(given: string, kept: string, call: Call): Promise<boolean> {
    if (isUsableBcrypt(kept)) {
      // Older versions of etcd took longer passwords, and hashed their beginning.
      const bytes = Buffer.from(given).subarray(0, PASSWORD_BYTES_MAX);
      // To etcd, the letter of the version makes no difference.
      return this.#inTurn(call, () => this.cryptography.matchesBcrypt(bytes, `$2a${kept.slice(3)}`));
    }
    const [kind, salt = '', hash = ''] = kept.split('.');
    if (kind !== 'scrypt') return false;
    const scrypt = (): Promise<Buffer> => this.cryptography.scrypt(given, Buffer.from(salt, 'base64url'), HASH_BYTES);
    return this.#isEqual(await this.#inTurn(call, scrypt), hash);
  }

  /** It is valid as long as the user has this password. It ends with the revision of the rights. */
  makeToken({ tokenKey, revision }: Rights, name: string, user: User): string {
    const said = Buffer.from(name).toString('base64url');
    return `${said}.${this.#sign(tokenKey, said, user).toString('base64url')}.${revision}`;
  }

  /** The user to whom this token was given. Throws a Refusal for one that this store did not sign, or that ended. */
  readToken(rows: ReadableRows, { tokenKey, revision }: Rights, token: string): Asker {
    const [said = '', signature = ''] = token.split('.');
    const name = Buffer.from(said, 'base64url').toString();
    const user = userOf(rows, name);
    if (user === undefined || !this.#isEqual(this.#sign(tokenKey, said, user), signature))
      throw new Refusal('invalid auth token');
    return { user: name, revision };
  }

  async #inTurn<T>(call: Call, hash: () => Promise<T>): Promise<T> {
    await this.#hashing.acquire(call.source);
    try {
      if (call.isCancelled) throw cancelled();
      return await hash();
    } finally {
      this.#hashing.release();
    }
  }

  #sign(key: Uint8Array, text: string, { password }: User): Buffer {
    return this.cryptography.sign(key, Buffer.concat([Buffer.from(`${text}.`), password]));
  }

  #isEqual(bytes: Buffer, base64url: string): boolean {
    const other = Buffer.from(base64url, 'base64url');
    return bytes.length === other.length && this.cryptography.isEqual(bytes, other);
  }
}

/** What the store keeps of a request's `hashedPassword`, which etcd defines as a hash of bcrypt in base64. */
export function givenHash(hashedPassword: string): string {
  const hash = Buffer.from(hashedPassword, 'base64').toString();
  if (isUsableBcrypt(hash)) return hash;
  const { min, max } = BCRYPT_COSTS;
  throw new SynodError(
    'INVALID_ARGUMENT',
    `hashedPassword must be a hash of bcrypt with a cost from ${min} to ${max}, in base64`,
  );
}

/**
 * Whether the token says that it was made after these rights. That is not signed: it is a reason to catch up, and
 * allows nothing.
 */
export function isNewer(token: string, { isOn, revision }: Rights): boolean {
  const made = Number(token.split('.')[2]);
  // The revision rises when users are switched off, but not when they are switched on.
  return isOn ? made > revision : made >= revision;
}
