/**
 * Generates a self-signed certificate for localhost on each run, so that no key is committed and no certificate
 * expires.
 */
import { generateKeyPairSync, sign } from 'node:crypto';

/** Encodes a DER value: tag, length and content. */
function der(kind: number, ...parts: readonly (Uint8Array | string)[]): Buffer {
  const content = Buffer.concat(parts.map((part) => Buffer.from(part as string, 'latin1')));
  const length = content.length < 128 ? [content.length] : [0x82, content.length >> 8, content.length & 255];
  return Buffer.concat([Buffer.from([kind, ...length]), content]);
}

const [INTEGER, BITS, BYTES, ID, TEXT, TIME, LIST, SET] = [2, 3, 4, 6, 12, 24, 0x30, 0x31];

/** An extended key usage extension with an OID of 701 bytes, which is too long for OpenSSL to format as text. */
export const ODD_USAGE = der(
  LIST,
  der(ID, '\x55\x1d\x25'),
  der(BYTES, der(LIST, der(ID, Buffer.alloc(700, 0xff), '\x01'))),
);

/** Returns a meaningless extension that makes a certificate larger. */
export const padding = (bytes: number): Buffer => der(LIST, der(ID, '\x2a\x03'), der(BYTES, Buffer.alloc(bytes)));

/** Key and certificate as PEM. */
export function makeCertificate(...extensions: readonly Buffer[]): { readonly key: string; readonly cert: string } {
  const { privateKey, publicKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
  const ecdsaWithSha256 = der(LIST, der(ID, '\x2a\x86\x48\xce\x3d\x04\x03\x02'));
  const name = der(LIST, der(SET, der(LIST, der(ID, '\x55\x04\x03'), der(TEXT, 'localhost'))));
  const otherNames = der(LIST, der(ID, '\x55\x1d\x11'), der(BYTES, der(LIST, der(0x82, 'localhost'))));
  const content = der(
    LIST,
    der(0xa0, der(INTEGER, '\x02')),
    der(INTEGER, '\x01'),
    ecdsaWithSha256,
    name,
    der(LIST, der(TIME, '20000101000000Z'), der(TIME, '99991231235959Z')),
    name,
    publicKey.export({ type: 'spki', format: 'der' }),
    der(0xa3, der(LIST, otherNames, ...extensions)),
  );
  const signature = sign('sha256', content, privateKey);
  const whole = der(LIST, content, ecdsaWithSha256, der(BITS, '\0', signature));
  return {
    key: privateKey.export({ type: 'pkcs8', format: 'pem' }).toString(),
    cert: `-----BEGIN CERTIFICATE-----\n${whole.toString('base64')}\n-----END CERTIFICATE-----\n`,
  };
}
