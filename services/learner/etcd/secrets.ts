/** Passwords, tokens and random ids. A token is signed with a key that the store holds, so every learner accepts it. */
import { Refusal } from '../../../shared/kv/errors.ts';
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
  /** In constant time. Both have the same length. */
  readonly isEqual: (a: Uint8Array, b: Uint8Array) => boolean;
}

const SALT_BYTES = 16;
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

  /** What the store keeps of a password: `scrypt`, salt and hash. */
  async hashPassword(password: string, call: Call): Promise<string> {
    const salt = this.cryptography.randomBytes(SALT_BYTES);
    return `scrypt.${salt.toString('base64url')}.${(await this.#hash(password, salt, call)).toString('base64url')}`;
  }

  async isPassword(given: string, kept: string, call: Call): Promise<boolean> {
    const [kind, salt = '', hash = ''] = kept.split('.');
    if (kind !== 'scrypt') return false;
    return this.#isEqual(await this.#hash(given, Buffer.from(salt, 'base64url'), call), hash);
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

  async #hash(password: string, salt: Buffer, call: Call): Promise<Buffer> {
    await this.#hashing.acquire(call.source);
    try {
      if (call.isCancelled) throw cancelled();
      return await this.cryptography.scrypt(password, salt, HASH_BYTES);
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

/**
 * Whether the token says that it was made after these rights. That is not signed: it is a reason to catch up, and
 * allows nothing.
 */
export function isNewer(token: string, { isOn, revision }: Rights): boolean {
  const made = Number(token.split('.')[2]);
  // The revision rises when users are switched off, but not when they are switched on.
  return isOn ? made > revision : made >= revision;
}
