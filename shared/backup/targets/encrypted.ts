/**
 * Wraps a target to encrypt its files. File names and sizes are not hidden.
 *
 *   file    header, chunk, chunk, …
 *   header  "SYNODEN1", the key's id (8 bytes), a random salt (32), the beginning of their SHA-256 (4)
 *   chunk   256 KiB in AES-256-GCM, and the tag (16). The last one, and no other, is shorter.
 *
 * Each file has its own key, derived from the salt and the file's name, and a chunk's nonce is its number. So swapping
 * files, or changing, reordering or dropping chunks, is detected.
 */
import { createCipheriv, createDecipheriv, createHash, hkdfSync, randomBytes } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { messageOf, SynodError } from '#shared/base/errors.ts';
import { decodeFile } from '#shared/base/text.ts';
import { inPieces } from './pieces.ts';
import type { Content, Target } from './port.ts';

const MAGIC = Buffer.from('SYNODEN1');
const SALT_AT = MAGIC.length + 8;
const SUM_AT = SALT_AT + 32;
export const HEADER_BYTES = SUM_AT + 4;
export const CHUNK_BYTES = 256 * 1024;
export const TAG_BYTES = 16;
const CIPHER = 'aes-256-gcm';

export interface Key {
  readonly file: string;
  readonly secret: Buffer;
}

/**
 * Reads a key of 64 hex digits. Passwords are not accepted, because anyone with the backup could guess them offline.
 */
export async function readKey(file: string): Promise<Key> {
  const text = await readFile(file)
    .then(decodeFile)
    .catch((error: unknown) => {
      throw new SynodError('FAILED_PRECONDITION', `cannot read the key of the backup: ${messageOf(error)}`);
    });
  if (!/^\s*[0-9a-f]{64}\s*$/i.test(text))
    throw new SynodError(
      'INVALID_ARGUMENT',
      `${file} is no key for a backup: it must hold 64 hexadecimal digits, as from openssl rand -hex 32`,
    );
  return { file, secret: Buffer.from(text.trim(), 'hex') };
}

export function encrypted(target: Target, key: Key): Target {
  return {
    ...target,
    put: (name, content) => target.put(name, encrypt(content, name, key)),
    get: (name) => decrypt(target, name, key),
  };
}

/** Wraps a target without a key, to report an encrypted file as such. It would otherwise look damaged. */
export function unencrypted(target: Target): Target {
  return {
    ...target,
    async *get(name: string): AsyncIterable<Uint8Array> {
      let head = Buffer.alloc(0);
      for await (const piece of target.get(name)) {
        if (head.length < MAGIC.length) head = Buffer.concat([head, piece.subarray(0, MAGIC.length - head.length)]);
        if (head.equals(MAGIC))
          throw new SynodError('FAILED_PRECONDITION', `${target.where}/${name} is encrypted: give its --key-file`);
        yield piece;
      }
    },
  };
}

async function* encrypt(content: Content, name: string, key: Key): AsyncIterable<Uint8Array> {
  const salt = randomBytes(SUM_AT - SALT_AT);
  const fields = Buffer.concat([idOf(key), salt]);
  yield Buffer.concat([MAGIC, fields, sumOf(fields)]);
  const own = keyOfFile(key, salt, name);
  let number = 0;
  for await (const plain of inPieces(content, CHUNK_BYTES)) {
    const cipher = createCipheriv(CIPHER, own, nonceOf(number++));
    yield Buffer.concat([cipher.update(plain), cipher.final(), cipher.getAuthTag()]);
  }
}

/** Yields the plaintext of a file. Each chunk is authenticated before any of it is yielded. */
async function* decrypt(target: Target, name: string, key: Key): AsyncIterable<Uint8Array> {
  const path = `${target.where}/${name}`;
  let own: Buffer | undefined;
  let number = 0;
  for await (const piece of inPieces(target.get(name), CHUNK_BYTES + TAG_BYTES, HEADER_BYTES)) {
    if (own === undefined) {
      own = keyOfFile(key, saltIn(piece, path, key), name);
      continue;
    }
    if (piece.length < TAG_BYTES) throw new SynodError('DATA_LOSS', `${path} is cut short`);
    const decipher = createDecipheriv(CIPHER, own, nonceOf(number)).setAuthTag(piece.subarray(-TAG_BYTES));
    const plain = decipher.update(piece.subarray(0, -TAG_BYTES));
    try {
      decipher.final();
    } catch {
      const at = HEADER_BYTES + number * (CHUNK_BYTES + TAG_BYTES);
      throw new SynodError('DATA_LOSS', `${path} was changed, cut short or renamed: it is wrong from byte ${at} on`);
    }
    number++;
    if (plain.length > 0) yield plain;
  }
}

/**
 * Validates a file's header, and returns its salt. The header's checksum tells damage apart from a wrong key or a
 * plaintext file.
 */
function saltIn(header: Buffer, path: string, key: Key): Buffer {
  const hasMagic = header.subarray(0, MAGIC.length).equals(MAGIC.subarray(0, header.length));
  const hasSum = sumOf(header.subarray(MAGIC.length, SUM_AT)).equals(header.subarray(SUM_AT));
  // A plaintext backup file begins with printable text, whereas a block that the disk has lost does not.
  const isText = /^[ -~]*$/.test(header.toString('latin1', 0, MAGIC.length));
  if (!hasMagic && !hasSum && isText)
    throw new SynodError(
      'FAILED_PRECONDITION',
      `${path} is not encrypted, although a key is given. Leave out --key-file, or begin a backup in another place`,
    );
  if (header.length < HEADER_BYTES) throw new SynodError('DATA_LOSS', `${path} is cut short`);
  if (!hasMagic || !hasSum) throw new SynodError('DATA_LOSS', `${path} was changed: its header is damaged`);
  if (!header.subarray(MAGIC.length, SALT_AT).equals(idOf(key)))
    throw new SynodError('FAILED_PRECONDITION', `${path} is encrypted with another key than the one in ${key.file}`);
  return header.subarray(SALT_AT, SUM_AT);
}

function idOf({ secret }: Key): Buffer {
  return Buffer.from(hkdfSync('sha256', secret, '', 'synod backup key id', SALT_AT - MAGIC.length));
}

function keyOfFile({ secret }: Key, salt: Buffer, name: string): Buffer {
  return Buffer.from(hkdfSync('sha256', secret, salt, `synod backup file ${name}`, 32));
}

function nonceOf(number: number): Buffer {
  const nonce = Buffer.alloc(12);
  nonce.writeUInt32BE(number, 8);
  return nonce;
}

function sumOf(fields: Buffer): Buffer {
  const sum = createHash('sha256').update(MAGIC).update(fields).digest();
  return sum.subarray(0, HEADER_BYTES - SUM_AT);
}
