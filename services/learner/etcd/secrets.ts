/** Password hashing and random ids. */
import { SynodError } from '#shared/base/errors.ts';
import { BCRYPT_COST, BCRYPT_COSTS, isUsableBcrypt, PASSWORD_BYTES_MAX } from '#shared/kv/passwords.ts';
import type { Hash } from '#shared/replica/digest.ts';
import type { Call } from '#shared/wire/calls.ts';
import { cancelled } from './errors.ts';
import { Semaphore } from './semaphore.ts';

export interface Cryptography {
  readonly randomBytes: (length: number) => Buffer;
  /** SHA-256. */
  readonly newHash: () => Hash;
  readonly scrypt: (password: string, salt: Buffer, length: number) => Promise<Buffer>;
  /** Hashes a password with a new salt, in the `$2a$` format. */
  readonly bcrypt: (password: Buffer, cost: number) => Promise<string>;
  readonly matchesBcrypt: (password: Buffer, hash: string) => Promise<boolean>;
  /** Compares two arrays of the same length in constant time. */
  readonly isEqual: (a: Uint8Array, b: Uint8Array) => boolean;
}

const HASH_BYTES = 32;
/**
 * Maximum number of concurrent password hashes. Each takes about 50 ms in Node's thread pool, which disk writes need
 * too.
 */
const HASHING_MAX = 3;

export class Secrets {
  readonly cryptography: Cryptography;
  readonly #hashing = new Semaphore(HASHING_MAX);

  constructor(cryptography: Cryptography) {
    this.cryptography = cryptography;
  }

  /** Returns a random positive id for a lease or a member. It is never 0, which means "none". */
  newId(): bigint {
    return (this.cryptography.randomBytes(8).readBigUInt64BE() >> 1n) | 1n;
  }

  /** Returns the hash to store for a password. As in etcd, a password that bcrypt would truncate is refused. */
  async hashPassword(password: string, call: Call): Promise<string> {
    const bytes = Buffer.from(password);
    if (bytes.length > PASSWORD_BYTES_MAX)
      throw new SynodError('UNKNOWN', `bcrypt: password length exceeds ${PASSWORD_BYTES_MAX} bytes`);
    return this.#inTurn(call, () => this.cryptography.bcrypt(bytes, BCRYPT_COST));
  }

  async isPassword(given: string, stored: string, call: Call): Promise<boolean> {
    if (isUsableBcrypt(stored)) {
      // Truncate the password: older versions of etcd accepted longer ones, and hashed only their beginning.
      const bytes = Buffer.from(given).subarray(0, PASSWORD_BYTES_MAX);
      // Normalize the prefix to `$2a`, because etcd ignores bcrypt's version letter.
      return this.#inTurn(call, () => this.cryptography.matchesBcrypt(bytes, `$2a${stored.slice(3)}`));
    }
    const [kind, salt = '', hash = ''] = stored.split('.');
    if (kind !== 'scrypt') return false;
    const scrypt = (): Promise<Buffer> => this.cryptography.scrypt(given, Buffer.from(salt, 'base64url'), HASH_BYTES);
    return this.#isEqual(await this.#inTurn(call, scrypt), hash);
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

  #isEqual(bytes: Buffer, base64url: string): boolean {
    const other = Buffer.from(base64url, 'base64url');
    return bytes.length === other.length && this.cryptography.isEqual(bytes, other);
  }
}

/** Decodes and validates a request's `hashedPassword`, which etcd defines as a bcrypt hash in base64. */
export function givenHash(hashedPassword: string): string {
  const hash = Buffer.from(hashedPassword, 'base64').toString();
  if (isUsableBcrypt(hash)) return hash;
  const { min, max } = BCRYPT_COSTS;
  throw new SynodError(
    'INVALID_ARGUMENT',
    `hashedPassword must be a hash of bcrypt with a cost from ${min} to ${max}, in base64`,
  );
}
