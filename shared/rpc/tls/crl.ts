/**
 * Reads the serial numbers from a certificate revocation list (RFC 5280, section 5.1). As in etcd, its signature and
 * dates are not checked, so an expired list does not lock out all clients.
 */
import { decodeFile } from '#shared/base/text.ts';

const [INTEGER, SEQUENCE, UTC_TIME, GENERALIZED_TIME] = [0x02, 0x30, 0x17, 0x18];
const PEM = /-----BEGIN X509 CRL-----([^-]+)-----END X509 CRL-----/g;

interface Element {
  readonly tag: number;
  readonly content: Buffer;
}

/**
 * Returns the revoked serial numbers in hex. The file must contain one list in DER or any number in PEM; otherwise this
 * throws.
 */
export function serialsInCrl(file: Buffer): string[] {
  // A DER file begins with the SEQUENCE tag. Anything else is decoded as text.
  const text = file[0] === SEQUENCE ? file.toString('latin1') : decodeFile(file);
  const lists = [...text.matchAll(PEM)].map(([, base64 = '']) => Buffer.from(base64, 'base64'));
  if (lists.length < text.split('-----BEGIN X509 CRL').length - 1) throw new Error('it is cut off');
  return (lists.length === 0 ? [file] : lists).flatMap(serialsIn);
}

function serialsIn(der: Buffer): string[] {
  const [signed] = childrenOf(elementsIn(der)[0]);
  const fields = childrenOf(signed);
  const lastDate = fields.findLastIndex(({ tag }) => tag === UTC_TIME || tag === GENERALIZED_TIME);
  if (lastDate < 0) throw new Error('it has no date');
  const revoked = fields[lastDate + 1];
  return (revoked?.tag === SEQUENCE ? childrenOf(revoked) : []).map((entry) => {
    const [serial] = childrenOf(entry);
    if (serial?.tag !== INTEGER) throw new Error('an entry has no serial number');
    return serial.content.toString('hex');
  });
}

function childrenOf(element: Element | undefined): Element[] {
  if (element?.tag !== SEQUENCE) throw new Error('it is neither DER nor PEM');
  return elementsIn(element.content);
}

function elementsIn(der: Buffer): Element[] {
  const elements: Element[] = [];
  for (let at = 0; at < der.length;) {
    const [tag, short] = [der.readUInt8(at), der.readUInt8(at + 1)];
    const lengthBytes = Math.max(0, short - 0x80);
    const from = at + 2 + lengthBytes;
    at = from + (lengthBytes === 0 ? short : der.readUIntBE(at + 2, lengthBytes));
    if (at > der.length) throw new Error('it is cut off');
    elements.push({ tag, content: der.subarray(from, at) });
  }
  return elements;
}
