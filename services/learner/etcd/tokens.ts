/** Passwords and tokens of a store's users. A token is signed with a key that the store holds, so every learner accepts it. */
import { createHmac, randomBytes, scrypt, timingSafeEqual } from 'node:crypto';
import { promisify } from 'node:util';
import type { ReadableRows } from '../../../shared/machine/state-machine.ts';
import { Shares, Turns } from '../../../shared/base/shares.ts';
import { Refusal } from '../../../shared/kv/errors.ts';
import { userOf } from '../../../shared/kv/rights.ts';
import type { Asker, Rights } from '../../../shared/kv/rights.ts';
import type { User } from '../../../shared/wire/gen-store/etcd/auth.ts';
import type { StorePlaces } from './store-places.ts';

const SALT_BYTES = 16;
const HASH_BYTES = 32;

/** Passwords that wait for their hash, each some 50 ms of a core (R14). All stores share them. */
export const passwordPlaces = new Shares(200);
/** At a time: the threads that make them also write to disk. */
const turns = new Turns(3);

const derive = promisify(scrypt) as (password: string, salt: Buffer, length: number) => Promise<Buffer>;

async function hashOf(password: string, salt: Buffer, caller: string, places: StorePlaces): Promise<Buffer> {
  if (!places.take(caller)) throw new Refusal('too many requests');
  try {
    return await turns.run(caller, () => derive(password, salt, HASH_BYTES));
  } finally {
    places.giveBack(caller);
  }
}

/** What the store keeps of a password: `scrypt`, salt and hash. `caller`: who wants to know. */
export async function hashPassword(password: string, caller: string, places: StorePlaces): Promise<string> {
  const salt = randomBytes(SALT_BYTES);
  return `scrypt.${salt.toString('base64url')}.${(await hashOf(password, salt, caller, places)).toString('base64url')}`;
}

export async function isPassword(given: string, kept: string, caller: string, places: StorePlaces): Promise<boolean> {
  const [kind, salt = '', hash = ''] = kept.split('.');
  if (kind !== 'scrypt') return false;
  const wanted = Buffer.from(hash, 'base64url');
  return timingSafeEqual(await hashOf(given, Buffer.from(salt, 'base64url'), caller, places), wanted);
}

export function newTokenKey(): Buffer {
  return randomBytes(HASH_BYTES);
}

/** It is valid as long as the user has this password. It ends with the revision of the rights. */
export function makeToken({ tokenKey, revision }: Rights, name: string, user: User): string {
  const said = Buffer.from(name).toString('base64url');
  return `${said}.${sign(tokenKey, said, user).toString('base64url')}.${revision}`;
}

/** Whether the token says that it was made after these rights. That is not signed: it is a reason to catch up, and allows nothing. */
export function isNewer(token: string, { isOn, revision }: Rights): boolean {
  const made = Number(token.split('.')[2]);
  // The revision rises when users are switched off, but not when they are switched on.
  return isOn ? made > revision : made >= revision;
}

/** The user to whom this token was given. Throws a Refusal for one that this store did not sign, or that ended. */
export function readToken(rows: ReadableRows, { tokenKey, revision }: Rights, token: string): Asker {
  const [said = '', signature = ''] = token.split('.');
  const name = Buffer.from(said, 'base64url').toString();
  const user = userOf(rows, name);
  const given = Buffer.from(signature, 'base64url');
  const wanted = user === undefined ? undefined : sign(tokenKey, said, user);
  if (given.length !== wanted?.length || !timingSafeEqual(given, wanted)) throw new Refusal('invalid auth token');
  return { user: name, revision };
}

function sign(key: Uint8Array, text: string, { password }: User): Buffer {
  return createHmac('sha256', key).update(text).update('.').update(password).digest();
}
