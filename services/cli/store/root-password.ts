/**
 * Obtains a new password for root, for copies of a source that has authentication enabled but whose passwords cannot be
 * copied.
 */
import { readFile } from 'node:fs/promises';
import { buffer } from 'node:stream/consumers';
import { messageOf } from '#shared/base/errors.ts';
import { decodeFile } from '#shared/base/text.ts';
import type { StorePlace } from '#shared/client/store/client.ts';
import { PASSWORD_BYTES_MAX } from '#shared/kv/passwords.ts';
import { ROOT } from '#shared/kv/users.ts';
import { UsageError } from '#shared/base/usage.ts';
import type { Io } from '../io.ts';

const WHY = 'the source had login on, and its passwords cannot be copied';

/**
 * Reads the file named by `--root-password-file` (`-` is stdin) and strips trailing line breaks. Returns undefined
 * without the flag. Throws UsageError if the file is unreadable or the password invalid.
 */
export async function givenPassword(file: string | undefined, io: Io): Promise<string | undefined> {
  if (file === undefined) return undefined;
  const text = await (file === '-' ? buffer(io.input) : readFile(file)).then(decodeFile).catch((error: unknown) => {
    throw new UsageError(`--root-password-file ${file} cannot be read: ${messageOf(error)}`);
  });
  return checked(text.replace(/[\r\n]+$/, ''));
}

/**
 * Prompts for root's new password. If this command logs in as root, that password is the default, and is used without a
 * prompt when there is no terminal.
 */
export async function askPassword(io: Io, logins: readonly StorePlace['user'][]): Promise<string> {
  // Ignore a login password that is too long to hash. Older versions of etcd and Synod accepted such passwords.
  const known = logins.find((login) => login?.name === ROOT && isShort(login.password))?.password;
  if (io.askSecret === undefined) {
    if (known !== undefined) return known;
    throw new UsageError(`${WHY}: give a new one for root with --root-password-file FILE, or - for standard input`);
  }
  io.err(WHY);
  const typed = await io.askSecret(
    `new password for root${known === undefined ? '' : ' (Enter keeps the one given)'}: `,
  );
  if (typed === '' && known !== undefined) return known;
  if (checked(typed) !== (await io.askSecret('once more: '))) throw new UsageError('the two passwords differ');
  return typed;
}

function isShort(password: string): boolean {
  return Buffer.byteLength(password) <= PASSWORD_BYTES_MAX;
}

function checked(password: string): string {
  if (password === '' || !isShort(password) || /[\r\n]/.test(password))
    throw new UsageError(`the password of root must be one line of 1 to ${String(PASSWORD_BYTES_MAX)} bytes`);
  return password;
}
