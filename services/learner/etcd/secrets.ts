/** The hashes of passwords, and random ids. */
import { SynodError } from '../../../shared/base/errors.ts';
import { BCRYPT_COST, BCRYPT_COSTS, isUsableBcrypt, PASSWORD_BYTES_MAX } from '../../../shared/kv/passwords.ts';
import type { Hash } from '../../../shared/replica/digest.ts';
import type { Call } from '../../../shared/wire/calls.ts';
import { cancelled } from './errors.ts';
import { Semaphore } from './semaphore.ts';

export interface Cryptography {
  readonly randomBytes: (length: number) => Buffer;
  /** SHA-256. */
  readonly newHash: () => Hash;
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
