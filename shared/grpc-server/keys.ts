/**
 * The kinds of keys that the other side may show. OpenSSL decodes the key of every certificate before it checks any, and a curve of a stranger's
 * own making takes most of a second for 360 bytes. So this looks at the bytes, and takes only plain tags and definite lengths, which OpenSSL cannot read in another way.
 */

/** In words, for messages. */
export const KEY_KINDS = 'RSA, Ed25519, Ed448, or ECDSA on the named curve P-256, P-384 or P-521';

const EC = '06072a8648ce3d0201';
/** How the algorithm of a key begins, in DER (RFC 5480, RFC 4055, RFC 8410). */
const ALGORITHMS = Object.values({
  rsa: '06092a864886f70d010101',
  rsaPss: '06092a864886f70d01010a',
  ed25519: '06032b6570',
  ed448: '06032b6571',
  p256: `${EC}06082a8648ce3d030107`,
  p384: `${EC}06052b81040022`,
  p521: `${EC}06052b81040023`,
});

const [INTEGER, SEQUENCE, VERSION] = [0x02, 0x30, 0xa0];
/** The fields before the key: serial number, signature, issuer, validity and subject (RFC 5280, section 4.1). */
const BEFORE_KEY = [INTEGER, SEQUENCE, SEQUENCE, SEQUENCE, SEQUENCE];

/** Whether a certificate in DER has one of `KEY_KINDS`. False for what is no certificate. */
export function hasUsualKey(certificate: Buffer): boolean {
  const inside = (bytes: Buffer | undefined): Buffer | undefined => first(bytes, SEQUENCE)?.content;
  const signed = inside(inside(certificate));
  let fields = first(signed, VERSION)?.rest ?? signed;
  for (const tag of BEFORE_KEY) fields = first(fields, tag)?.rest;
  const algorithm = inside(inside(fields))?.toString('hex') ?? '';
  return ALGORITHMS.some((each) => algorithm.startsWith(each));
}

/** The first element, if it has this tag and a definite length below 64 KiB. */
function first(bytes: Buffer | undefined, tag: number): { content: Buffer; rest: Buffer } | undefined {
  const [found, short = 0x80] = bytes ?? [];
  if (bytes === undefined || found !== tag || short === 0x80 || short > 0x82) return undefined;
  const start = 2 + Math.max(0, short - 0x80);
  if (start > bytes.length) return undefined;
  const end = start + (short < 0x80 ? short : bytes.readUIntBE(2, start - 2));
  return end > bytes.length ? undefined : { content: bytes.subarray(start, end), rest: bytes.subarray(end) };
}
