/**
 * The certificates that the other side may show. OpenSSL decodes each before it checks any signature, and two rare features make that take
 * up to a second: a key on a curve of a stranger's own making, and distribution points that each get a copy of the issuer's name. So this
 * looks at the bytes, and takes only plain tags and definite lengths, which OpenSSL cannot read in another way. A large exponent of RSA makes each
 * signature take milliseconds to check.
 */

/** In words, for messages. */
export const USUAL =
  'a key of RSA (with an exponent of up to 5 bytes), Ed25519, Ed448, or ECDSA on the named curve P-256, P-384 or P-521, and full names in its CRL distribution points';

const EC = '06072a8648ce3d0201';
/** How the algorithm of a key begins, in DER (RFC 5480, RFC 4055, RFC 8410). */
const RSA = Object.values({ rsa: '06092a864886f70d010101', rsaPss: '06092a864886f70d01010a' });
const CURVES = Object.values({
  ed25519: '06032b6570',
  ed448: '06032b6571',
  p256: `${EC}06082a8648ce3d030107`,
  p384: `${EC}06052b81040022`,
  p521: `${EC}06052b81040023`,
});

/** The usual one, 65,537, has three. */
const EXPONENT_BYTES_MAX = 5;

const [BOOLEAN, INTEGER, BITS, OCTETS, ID, SEQUENCE] = [0x01, 0x02, 0x03, 0x04, 0x06, 0x30];
const [VERSION, ISSUER_ID, SUBJECT_ID, EXTENSIONS] = [0xa0, 0x81, 0x82, 0xa3];
const [POINT_NAME, FULL_NAME] = [0xa0, 0xa0];
const DISTRIBUTION_POINTS = '551d1f';
/** The fields before the key: serial number, signature, issuer, validity and subject (RFC 5280, section 4.1). */
const BEFORE_KEY = [INTEGER, SEQUENCE, SEQUENCE, SEQUENCE, SEQUENCE];

/** Whether a certificate in DER has what `USUAL` says. False for what is no certificate. */
export function isUsual(certificate: Buffer): boolean {
  let fields = without(inside(inside(certificate)), VERSION);
  for (const tag of BEFORE_KEY) fields = first(fields, tag)?.rest;
  if (!isUsualKey(inside(fields))) return false;
  const rest = without(without(first(fields, SEQUENCE)?.rest, ISSUER_ID), SUBJECT_ID);
  return rest?.length === 0 || holdsForAll(inside(inside(rest, EXTENSIONS)), isUsualExtension);
}

function isUsualKey(key: Buffer | undefined): boolean {
  const algorithm = inside(key)?.toString('hex') ?? '';
  if (!RSA.some((each) => algorithm.startsWith(each))) return CURVES.some((each) => algorithm.startsWith(each));
  // The first byte counts unused bits. Then come modulus and exponent (RFC 3279, section 2.3.1).
  const numbers = inside(inside(first(key, SEQUENCE)?.rest, BITS)?.subarray(1));
  return (inside(first(numbers, INTEGER)?.rest, INTEGER)?.length ?? Infinity) <= EXPONENT_BYTES_MAX;
}

/** RFC 5280, section 4.2.1.13, advises against names that are relative to the issuer. */
function isUsualExtension(extension: Buffer): boolean {
  const id = first(extension, ID);
  if (id?.content.toString('hex') !== DISTRIBUTION_POINTS) return id !== undefined;
  const points = inside(inside(without(id.rest, BOOLEAN), OCTETS));
  return holdsForAll(points, (point) => inside(inside(point, POINT_NAME), FULL_NAME) !== undefined);
}

/** Whether these bytes are sequences whose contents all pass. */
function holdsForAll(list: Buffer | undefined, passes: (content: Buffer) => boolean): boolean {
  for (let rest = list; rest?.length !== 0;) {
    const element = first(rest, SEQUENCE);
    if (element === undefined || !passes(element.content)) return false;
    ({ rest } = element);
  }
  return true;
}

function inside(bytes: Buffer | undefined, tag = SEQUENCE): Buffer | undefined {
  return first(bytes, tag)?.content;
}

/** Skips an optional element. */
function without(bytes: Buffer | undefined, tag: number): Buffer | undefined {
  return first(bytes, tag)?.rest ?? bytes;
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
