/** Valid certificates for tests, and invalid ones that a server must reject. */
import { X509Certificate, createPrivateKey, sign } from 'node:crypto';
import { BitString } from 'asn1js';
import { Certificate, Extension, GeneralName, GeneralNames } from 'pkijs';
import { DAY_MS } from '#shared/base/timing.ts';
import { issue, makeAuthority } from '#shared/ops/cert/authority.ts';
import type { Pair } from '#shared/ops/cert/authority.ts';
import { makePair } from '#shared/ops/cert/x509.ts';
import type { Content } from '#shared/ops/cert/x509.ts';

const NAMES = '2.5.29.17';
/** The kinds of names in a certificate (RFC 5280, section 4.2.1.6). */
const [DNS, URI] = [2, 6] as const;

const ago = (days: number): Date => new Date(Date.now() - days * DAY_MS);

/** Creates a certificate authority, backdated so that it can issue certificates that have already expired. */
export const authorityOf = (cluster: string): Promise<Pair> => makeAuthority({ cluster, from: ago(30) });

/** Issues a valid certificate for a name such as `acceptor/1` or `client/app`. */
export const rightPair = (authority: Pair, cluster: string, name: string): Promise<Pair> =>
  issue(authority, {
    cluster,
    name,
    hosts: /^(acceptor|proposer|learner)/.test(name) ? ['127.0.0.1', 'localhost'] : [],
  });

interface Wrong {
  /** Creates the certificate. `name` is the identity that it claims. */
  readonly make: (authority: Pair, cluster: string, name: string) => Promise<Pair>;
  /** The expected reason for the rejection, in the caller's error or in the server's log. */
  readonly why: RegExp;
}

/** The kinds of invalid certificates. Each key completes the phrase "a certificate …" in a test's name. */
export const WRONG: Readonly<Record<string, Wrong>> = {
  'of another authority of the same name': {
    make: async (_, cluster, name) => rightPair(await authorityOf(cluster), cluster, name),
    why: /UNABLE_TO_(VERIFY_LEAF_SIGNATURE|GET_ISSUER_CERT_LOCALLY)/,
  },
  'that has expired': {
    make: (authority, cluster, name) => issue(authority, { cluster, name, from: ago(9), days: 8 }),
    why: /CERT_HAS_EXPIRED/,
  },
  'that is not valid yet': {
    make: (authority, cluster, name) => issue(authority, { cluster, name, from: ago(-1), days: 8 }),
    why: /CERT_NOT_YET_VALID/,
  },
  'signed by itself': {
    make: (_, cluster, name) => makePair(contentOf(`spiffe://${cluster}/${name}`)),
    why: /DEPTH_ZERO_SELF_SIGNED_CERT/,
  },
  'signed with that of a client': {
    make: async (authority, cluster, name) => {
      const client = await rightPair(authority, cluster, 'client/app');
      const { certificate, key } = await makePair(contentOf(`spiffe://${cluster}/${name}`), signerOf(client));
      return { certificate: certificate + client.certificate, key };
    },
    // Node has no error code for this failure, and may report it as UNSPECIFIED.
    why: /UNSPECIFIED|INVALID_CA/,
  },
  'of another cluster': {
    make: (authority, _, name) => makePair(contentOf(`spiffe://other/${name}`), signerOf(authority)),
    why: /must look like spiffe:\/\/\w+\/\{role\}\/\{id\} \(tls\.id\), not spiffe:\/\/other\//,
  },
  'of a role that does not exist': {
    make: (authority, cluster) => makePair(contentOf(`spiffe://${cluster}/admin/1`), signerOf(authority)),
    why: /must look like .*, not spiffe:\/\/\w+\/admin\/1/,
  },
  'with two URIs': {
    make: (authority, cluster, name) =>
      named(authority, [
        [URI, `spiffe://${cluster}/${name}`],
        [URI, `spiffe://${cluster}/reader/1`],
      ]),
    why: /must have one URI among its names, not 2/,
  },
  'without a URI': {
    make: (authority) => named(authority, [[DNS, 'localhost']]),
    why: /must have one URI among its names, not 0/,
  },
  'whose host looks like a URI': {
    make: (authority, cluster, name) => named(authority, [[DNS, `localhost, URI:spiffe://${cluster}/${name}`]]),
    why: /must have one URI among its names, not 0/,
  },
  'without names': {
    make: (authority) => named(authority, []),
    why: /must have one URI among its names, not 0/,
  },
};

function contentOf(uri: string): Content {
  return { subject: ['test', uri], uri, hosts: [], use: 'server and client', from: ago(1), until: ago(-1) };
}

function signerOf({ certificate, key }: Pair) {
  return { certificate: new X509Certificate(certificate), key: createPrivateKey(key) };
}

/** Issues a certificate with arbitrary subject alternative names, including ones that `synodctl cert` would refuse. */
async function named(
  authority: Pair,
  names: readonly (readonly [type: typeof DNS | typeof URI, value: string])[],
): Promise<Pair> {
  const signer = signerOf(authority);
  const { certificate: made, key } = await makePair(contentOf('spiffe://none'), signer);
  const certificate = Certificate.fromBER(new X509Certificate(made).raw);
  const others = (certificate.extensions ?? []).filter(({ extnID }) => extnID !== NAMES);
  const list = new GeneralNames({ names: names.map(([type, value]) => new GeneralName({ type, value })) });
  const extension = new Extension({ extnID: NAMES, extnValue: list.toSchema().toBER() });
  certificate.extensions = names.length === 0 ? others : [...others, extension];
  const signature = sign('sha256', new Uint8Array(certificate.encodeTBS().toBER()), signer.key);
  certificate.signatureValue = new BitString({ valueHex: signature });
  return { certificate: new X509Certificate(Buffer.from(certificate.toSchema(true).toBER())).toString(), key };
}
