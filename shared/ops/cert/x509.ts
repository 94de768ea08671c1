/** Encodes and signs X.509 certificates (RFC 5280) with ECDSA P-256 keys and the extensions that Synod uses. */
import { X509Certificate, createHash, generateKeyPair, randomBytes, sign } from 'node:crypto';
import type { KeyObject } from 'node:crypto';
import { isIP } from 'node:net';
import { promisify } from 'node:util';
import { BitString, Integer, OctetString, Sequence, Set as SetOf, Utf8String } from 'asn1js';
import {
  AlgorithmIdentifier,
  AttributeTypeAndValue,
  AuthorityKeyIdentifier,
  BasicConstraints,
  Certificate,
  ExtKeyUsage,
  Extension,
  GeneralName,
  GeneralNames,
  PublicKeyInfo,
  RelativeDistinguishedNames,
  Time,
  TimeType,
} from 'pkijs';
import { ipBytes } from './names.ts';

/** A certificate and its key. */
export interface Pair {
  /** The certificate in PEM format. */
  readonly certificate: string;
  /** The private key, as PKCS#8 in PEM format. */
  readonly key: string;
}

export interface Content {
  /** The organization and the common name. They are informational; connections are authorized by `uri`. */
  readonly subject: readonly [string, string];
  readonly uri: string;
  readonly hosts: readonly string[];
  /**
   * What the certificate may be used for. An authority may sign leaf certificates, but not intermediate authorities.
   */
  readonly use: 'authority' | 'server and client' | 'client';
  readonly from: Date;
  readonly until: Date;
}

/** The certificate and private key of the authority that signs a new certificate. */
export interface Signer {
  readonly certificate: X509Certificate;
  readonly key: KeyObject;
}

const OID = {
  organization: '2.5.4.10',
  commonName: '2.5.4.3',
  subjectKeyIdentifier: '2.5.29.14',
  keyUsage: '2.5.29.15',
  subjectAltName: '2.5.29.17',
  basicConstraints: '2.5.29.19',
  authorityKeyIdentifier: '2.5.29.35',
  extKeyUsage: '2.5.29.37',
  serverAuth: '1.3.6.1.5.5.7.3.1',
  clientAuth: '1.3.6.1.5.5.7.3.2',
  ecdsaWithSha256: '1.2.840.10045.4.3.2',
} as const;

/** Generates a key and its certificate. Without `signer`, the certificate is self-signed. */
export async function makePair(content: Content, signer?: Signer): Promise<Pair> {
  const { publicKey, privateKey } = await promisify(generateKeyPair)('ec', { namedCurve: 'P-256' });
  const by = signer === undefined ? undefined : Certificate.fromBER(signer.certificate.raw);
  const subject = nameOf(content.subject);
  const keyId = keyIdOf(publicKey);
  const algorithm = new AlgorithmIdentifier({ algorithmId: OID.ecdsaWithSha256 });
  const certificate = new Certificate({
    version: 2, // The field is zero-based, so 2 means X.509 version 3.
    serialNumber: new Integer({ valueHex: newSerial() }),
    signature: algorithm,
    signatureAlgorithm: algorithm,
    issuer: by?.subject ?? subject,
    notBefore: timeOf(content.from),
    notAfter: timeOf(content.until),
    subject,
    subjectPublicKeyInfo: PublicKeyInfo.fromBER(publicKey.export({ type: 'spki', format: 'der' })),
    extensions: [...usesOf(content), namesOf(content), ...keyIds(keyId, by === undefined ? keyId : keyIdIn(by))],
  });
  const signature = sign('sha256', new Uint8Array(certificate.encodeTBS().toBER()), signer?.key ?? privateKey);
  certificate.signatureValue = new BitString({ valueHex: signature });
  return {
    certificate: new X509Certificate(Buffer.from(certificate.toSchema(true).toBER())).toString(),
    key: privateKey.export({ type: 'pkcs8', format: 'pem' }),
  };
}

/**
 * Returns a random 128-bit serial number. The top two bits are fixed to 01, so that it is positive and has no leading
 * zero byte, as DER requires.
 */
function newSerial(): Uint8Array {
  const bytes = randomBytes(16);
  bytes[0] = ((bytes[0] ?? 0) & 0x3f) | 0x40;
  return bytes;
}

function nameOf([organization, commonName]: Content['subject']): RelativeDistinguishedNames {
  const parts = [
    new AttributeTypeAndValue({ type: OID.organization, value: new Utf8String({ value: organization }) }),
    new AttributeTypeAndValue({ type: OID.commonName, value: new Utf8String({ value: commonName }) }),
  ];
  // Encode one SET per attribute by hand. Given a list of attributes, RelativeDistinguishedNames would put them all
  // into a single SET.
  const sets = parts.map((part) => new SetOf({ value: [part.toSchema()] }));
  return RelativeDistinguishedNames.fromBER(new Sequence({ value: sets }).toBER());
}

/** Encodes a time in whole seconds. RFC 5280 requires UTCTime before 2050, and GeneralizedTime from then on. */
function timeOf(at: Date): Time {
  const type = at.getUTCFullYear() < 2050 ? TimeType.UTCTime : TimeType.GeneralizedTime;
  return new Time({ type, value: new Date(Math.floor(at.getTime() / 1_000) * 1_000) });
}

function usesOf({ use }: Content): Extension[] {
  const isAuthority = use === 'authority';
  const constraints = new BasicConstraints(isAuthority ? { cA: true, pathLenConstraint: 0 } : { cA: false });
  // Key usage bits count from the left, and DER omits trailing zeros. An authority gets keyCertSign and cRLSign; all
  // others get digitalSignature.
  const usage = isAuthority
    ? new BitString({ valueHex: Uint8Array.of(0b0000_0110), unusedBits: 1 })
    : new BitString({ valueHex: Uint8Array.of(0b1000_0000), unusedBits: 7 });
  const keyPurposes = use === 'client' ? [OID.clientAuth] : [OID.serverAuth, OID.clientAuth];
  return [
    extension(OID.basicConstraints, constraints.toSchema(), true),
    extension(OID.keyUsage, usage, true),
    ...(isAuthority ? [] : [extension(OID.extKeyUsage, new ExtKeyUsage({ keyPurposes }).toSchema())]),
  ];
}

function namesOf({ uri, hosts }: Content): Extension {
  const names = [
    new GeneralName({ type: 6, value: uri }),
    ...hosts.map((host) =>
      isIP(host) === 0
        ? new GeneralName({ type: 2, value: host })
        : new GeneralName({ type: 7, value: new OctetString({ valueHex: ipBytes(host) }) }),
    ),
  ];
  return extension(OID.subjectAltName, new GeneralNames({ names }).toSchema());
}

function keyIds(own: Uint8Array, authority: Uint8Array | undefined): Extension[] {
  const keyIdentifier = authority === undefined ? undefined : new OctetString({ valueHex: authority });
  return [
    extension(OID.subjectKeyIdentifier, new OctetString({ valueHex: own })),
    ...(keyIdentifier === undefined
      ? []
      : [extension(OID.authorityKeyIdentifier, new AuthorityKeyIdentifier({ keyIdentifier }).toSchema())]),
  ];
}

/** Computes a key identifier: the first 160 bits of the SHA-256 hash of the public key (RFC 7093). */
function keyIdOf(key: KeyObject): Uint8Array {
  const { subjectPublicKey } = PublicKeyInfo.fromBER(key.export({ type: 'spki', format: 'der' }));
  return createHash('sha256').update(subjectPublicKey.valueBlock.valueHexView).digest().subarray(0, 20);
}

/** Returns the subject key identifier in an authority's certificate, if it has one. */
function keyIdIn({ extensions = [] }: Certificate): Uint8Array | undefined {
  const found: unknown = extensions.find(({ extnID }) => extnID === OID.subjectKeyIdentifier)?.parsedValue;
  return found instanceof OctetString ? found.valueBlock.valueHexView : undefined;
}

function extension(extnID: string, value: { toBER(): ArrayBuffer }, critical = false): Extension {
  return new Extension({ extnID, critical, extnValue: value.toBER() });
}
