/**
 * Recognizes snapshots that a backup tool has compressed, archived or encrypted, so that the error can say how to
 * unpack them.
 */
import { SynodError } from '#shared/base/errors.ts';

const WRAPPINGS: readonly (readonly [at: number, signature: string, what: string, remedy: string])[] = [
  [0, '\x1f\x8b', 'compressed with gzip', 'unpack it with gunzip'],
  [0, '\x28\xb5\x2f\xfd', 'compressed with zstd', 'unpack it with unzstd'],
  [0, '\xfd7zXZ', 'compressed with xz', 'unpack it with unxz'],
  [0, 'BZh', 'compressed with bzip2', 'unpack it with bunzip2'],
  [0, 'PK\x03\x04', 'a zip archive', 'unpack it with unzip'],
  [257, 'ustar', 'a tar archive', 'unpack it with tar -xf'],
  [0, 'age-encryption.org/', 'encrypted with age', 'decrypt it with age -d'],
  [0, 'Salted__', 'encrypted with OpenSSL', 'decrypt it with openssl enc -d'],
  [0, '-----BEGIN PGP', 'encrypted with PGP', 'decrypt it with gpg -d'],
];

/** Throws INVALID_ARGUMENT for a file that must be unpacked first. */
export function refuseWrapped(path: string, read: (at: number, length: number) => Buffer): void {
  for (const [at, signature, what, remedy] of WRAPPINGS)
    if (read(at, signature.length).toString('latin1') === signature)
      throw new SynodError('INVALID_ARGUMENT', `${path} is ${what}: ${remedy}, and give the snapshot that comes out`);
}
