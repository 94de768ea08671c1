/** The password that root gets when a state with login on comes without its passwords. */
import { readFile } from 'node:fs/promises';
import { buffer } from 'node:stream/consumers';
import { messageOf } from '../../../shared/base/errors.ts';
import { decodeFile } from '../../../shared/base/text.ts';
import type { StorePlace } from '../../../shared/client/store/client.ts';
import { PASSWORD_BYTES_MAX } from '../../../shared/kv/passwords.ts';
import { ROOT } from '../../../shared/kv/users.ts';
import { UsageError } from '../../../shared/ops/usage.ts';
import type { Io } from '../io.ts';

const WHY = 'the source had login on, and its passwords cannot be copied';

/** What `--root-password-file` holds, without the line ends behind it; undefined without the flag. Throws UsageError. */
export async function givenPassword(file: string | undefined, io: Io): Promise<string | undefined> {
  if (file === undefined) return undefined;
  const text = await (file === '-' ? buffer(io.input) : readFile(file)).then(decodeFile).catch((error: unknown) => {
    throw new UsageError(`--root-password-file ${file} cannot be read: ${messageOf(error)}`);
  });
  return checked(text.replace(/[\r\n]+$/, ''));
}

/** Asks at the terminal. A password with which this command logs in as root is the default, so scripts that give one need nothing more. */
export async function askPassword(io: Io, logins: readonly StorePlace['user'][]): Promise<string> {
  // Older versions of etcd and Synod took longer passwords than can be hashed now.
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
