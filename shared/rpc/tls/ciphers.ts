/**
 * The TLS 1.2 cipher suites of a store's port. As in etcd, the TLS 1.3 suites are not configurable, because all of them
 * are secure.
 */
import { getCiphers } from 'node:tls';

/** The default: forward secrecy and authenticated encryption, which HTTP/2 asks for (RFC 9113, section 9.2.2). */
export const TLS12_CIPHERS = 'ECDHE+AESGCM:ECDHE+CHACHA20';

const OF_TLS13 = /^TLS_(?:AES_128_GCM_SHA256|AES_256_GCM_SHA384|CHACHA20_POLY1305_SHA256)$/;

/**
 * Converts IANA cipher suite names, as etcd takes them, to an OpenSSL cipher list. Returns undefined if a name is
 * unknown.
 */
export function cipherList(names: readonly string[]): string | undefined {
  const chosen = names.filter((name) => !OF_TLS13.test(name)).map(opensslName);
  if (chosen.length === 0) return TLS12_CIPHERS;
  return chosen.every((name) => getCiphers().includes(name.toLowerCase())) ? chosen.join(':') : undefined;
}

/**
 * Converts `TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256` to `ECDHE-RSA-AES128-GCM-SHA256`. Returns an empty string for an
 * unrecognized name.
 */
function opensslName(name: string): string {
  const [, exchange = '', cipher = ''] =
    /^TLS_(?:RSA_|(ECDHE_(?:RSA|ECDSA)_))WITH_((?:AES|CHACHA20)\w+)$/.exec(name) ?? [];
  return (exchange + cipher)
    .replace('AES_', 'AES')
    .replace('_CBC', '')
    .replace('POLY1305_SHA256', 'POLY1305')
    .replaceAll('_', '-');
}
