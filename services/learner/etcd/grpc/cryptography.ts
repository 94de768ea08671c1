import { createHash, randomBytes, scrypt, timingSafeEqual } from 'node:crypto';
import { promisify } from 'node:util';
import type { Cryptography } from '../secrets.ts';

export const nodeCryptography: Cryptography = {
  randomBytes,
  newHash: () => createHash('sha256'),
  scrypt: promisify(scrypt),
  // Load bcrypt on demand, because few stores have users. Like scrypt, it runs in Node's thread pool.
  bcrypt: async (password, cost) => {
    const { genSaltSync, hash } = await import('bcrypt');
    return hash(password, genSaltSync(cost, 'a'));
  },
  matchesBcrypt: async (password, hash) => (await import('bcrypt')).compare(password, hash),
  isEqual: timingSafeEqual,
};
