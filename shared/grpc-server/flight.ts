/**
 * Looks at the certificates of the other side before OpenSSL gets them (see `usual.ts`). They are encrypted, so this decrypts a copy with the key
 * that OpenSSL has made (RFC 8446, sections 5.2 and 7.3). It can only refuse: OpenSSL gets the same bytes, and checks everything itself.
 */
import { createDecipheriv, createHmac } from 'node:crypto';
import type { CipherGCMTypes } from 'node:crypto';
import { isUsual, USUAL } from './usual.ts';

/** What a caller may send between the server's hello and the end of the handshake, and a server as its chain. A chain of four RSA keys of 4,096 bits needs 7 KiB. */
export const CERTIFICATES_BYTES_MAX = 10 * 1024;
export const TOO_MANY_CERTIFICATES = `its certificates take more than ${CERTIFICATES_BYTES_MAX} bytes, which is a fixed limit: show a shorter chain`;

/** Each takes half a millisecond to read, however small it is, and whether or not it belongs to the chain. */
export const CHAIN_MAX = 10;

/** A chain within both takes a few milliseconds to check, whatever it holds. Three keys of RSA with 2,048 bits fit. */
const SHORT = { certificates: 3, bytes: 4 * 1024 };

/** SSL_OP_NO_RX_CERTIFICATE_COMPRESSION, which Node does not name. Some builds of OpenSSL 3.2 and later would ask for what cannot be read here. */
export const NO_COMPRESSION = 2 ** 34;

const RECORD = { changeCipherSpec: 20, alert: 21, handshake: 22, encrypted: 23 };
const MESSAGE = { certificate: 11, finished: 20 };
/** EncryptedExtensions, CertificateRequest and CertificateVerify. Compressed certificates are not among them. */
const HARMLESS = new Set([8, 13, 15]);
const [HEADER_BYTES, TAG_BYTES, NONCE_BYTES] = [5, 16, 12];
const NOTHING = Buffer.alloc(0);

const SUITES = new Map([
  ['TLS_AES_128_GCM_SHA256', { cipher: 'aes-128-gcm', hash: 'sha256', keyBytes: 16 }],
  ['TLS_AES_256_GCM_SHA384', { cipher: 'aes-256-gcm', hash: 'sha384', keyBytes: 32 }],
  ['TLS_CHACHA20_POLY1305_SHA256', { cipher: 'chacha20-poly1305', hash: 'sha256', keyBytes: 32 }],
]);

/** What the other side encrypts its part of the handshake with. */
export interface HandshakeKey {
  /** The name that IANA has for it. */
  readonly suite: string;
  readonly secret: Buffer;
}

/** All that the other side sends until the end of its handshake. */
export class Flight {
  /** The beginning of a record, or records that wait for their key. */
  #held: Buffer = NOTHING;
  /** The beginning of a message, decrypted. */
  #message: Buffer = NOTHING;
  #decrypt: ((record: Buffer) => Buffer) | undefined;
  #isOver = false;
  #isLong = false;

  /** Its chain may be costly to check. This is known before OpenSSL has all of it. */
  get isLong(): boolean {
    return this.#isLong;
  }

  /**
   * The bytes that OpenSSL may have now: whole records, so that both agree on where one begins. Throws if the other side is to be
   * refused. Without `key`, encrypted records are held back: call it again once there is one.
   */
  pass(bytes: Buffer, key: HandshakeKey | undefined): Buffer {
    const all = Buffer.concat([this.#held, bytes]);
    let at = 0;
    while (!this.#isOver && at + HEADER_BYTES <= all.length) {
      const [type, end] = [all.readUInt8(at), at + HEADER_BYTES + all.readUInt16BE(at + 3)];
      // This is not TLS 1.3, and OpenSSL says so better.
      if (type < RECORD.changeCipherSpec || type > RECORD.encrypted) this.#isOver = true;
      if (end > all.length || (key === undefined && type === RECORD.encrypted)) break;
      if (key !== undefined && type >= RECORD.handshake && !this.#isOver)
        this.#read((this.#decrypt ??= decrypter(key))(all.subarray(at, end)));
      at = end;
    }
    if (this.#isOver) at = all.length;
    this.#held = all.subarray(at);
    return all.subarray(0, at);
  }

  /** The content of a record is followed by its type, and by zeros. */
  #read(plain: Buffer): void {
    const end = plain.findLastIndex((byte) => byte !== 0);
    if (plain[end] !== RECORD.handshake) return;
    let rest = Buffer.concat([this.#message, plain.subarray(0, end)]);
    while (rest.length >= 4 && rest.length >= 4 + rest.readUIntBE(1, 3) && !this.#isOver) {
      const [type, body] = [rest.readUInt8(0), rest.subarray(4, 4 + rest.readUIntBE(1, 3))];
      if (type === MESSAGE.certificate) this.#readChain(body);
      else if (type === MESSAGE.finished) this.#isOver = true;
      else if (!HARMLESS.has(type)) throw malformed();
      rest = rest.subarray(4 + body.length);
    }
    this.#message = rest;
  }

  #readChain(message: Buffer): void {
    if (countUsual(message) > SHORT.certificates || message.length > SHORT.bytes) this.#isLong = true;
  }
}

/** Throws unless all are usual. The message has a context and a list, and each certificate in the list has extensions (RFC 8446, section 4.4.2). */
function countUsual(message: Buffer): number {
  if (message.length > CERTIFICATES_BYTES_MAX) throw new Error(TOO_MANY_CERTIFICATES);
  let [list] = vector(vector(message, 1)[1], 3);
  let count = 0;
  while (list.length > 0) {
    if (++count > CHAIN_MAX) throw new Error(`it shows more than ${CHAIN_MAX} certificates, which is a fixed limit`);
    const [certificate, rest] = vector(list, 3);
    if (!isUsual(certificate)) throw new Error(`each of its certificates must be in DER, with ${USUAL}`);
    [, list] = vector(rest, 2);
  }
  return count;
}

/** Bytes with their length before them, and what follows. */
function vector(bytes: Buffer, lengthBytes: number): [content: Buffer, rest: Buffer] {
  const end = bytes.length < lengthBytes ? Infinity : lengthBytes + bytes.readUIntBE(0, lengthBytes);
  if (end > bytes.length) throw malformed();
  return [bytes.subarray(lengthBytes, end), bytes.subarray(end)];
}

/** Decrypts one record after the other. */
function decrypter({ suite: name, secret }: HandshakeKey): (record: Buffer) => Buffer {
  const suite = SUITES.get(name);
  if (suite === undefined) throw new Error(`the cipher suite ${name} is not supported`);
  // HKDF-Expand-Label, of which one block is enough here.
  const expand = (label: string, bytes: number): Buffer =>
    createHmac(suite.hash, secret)
      .update(Uint8Array.of(0, bytes, label.length))
      .update(label)
      .update(Uint8Array.of(0, 1))
      .digest()
      .subarray(0, bytes);
  const [key, iv] = [expand('tls13 key', suite.keyBytes), expand('tls13 iv', NONCE_BYTES)];
  let sequence = 0;
  return (record) => {
    if (record.length < HEADER_BYTES + TAG_BYTES) throw malformed();
    const nonce = Buffer.from(iv);
    nonce.writeInt32BE(iv.readInt32BE(NONCE_BYTES - 4) ^ sequence++, NONCE_BYTES - 4);
    const decipher = createDecipheriv(suite.cipher as CipherGCMTypes, key, nonce, { authTagLength: TAG_BYTES });
    decipher.setAAD(record.subarray(0, HEADER_BYTES)).setAuthTag(record.subarray(-TAG_BYTES));
    try {
      return Buffer.concat([decipher.update(record.subarray(HEADER_BYTES, -TAG_BYTES)), decipher.final()]);
    } catch {
      throw malformed();
    }
  };
}

function malformed(): Error {
  return new Error('its handshake is malformed');
}
