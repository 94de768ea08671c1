/** Reads the certificates that members present in a TLS handshake. */
import { once } from 'node:events';
import { readFile } from 'node:fs/promises';
import { connect, isIP } from 'node:net';
import type { PeerCertificate } from 'node:tls';
import { shortened } from '#shared/base/errors.ts';
import { DAY_MS, DEFAULT_TIMING } from '#shared/base/timing.ts';
import type { TlsFiles } from '#shared/client/index.ts';
import { parseHostPort } from '#shared/process/config/values.ts';
import { SOON_DAYS } from '#shared/rpc/tls/chain.ts';
import { shakeHands } from '#shared/rpc/tls/handshake.ts';
import { namesIn } from '#shared/rpc/tls/identity.ts';
import { pemText } from '#shared/rpc/tls/pem.ts';
import type { Reach } from '#shared/ops/reach.ts';
import type { Certificate } from '../../api/members.ts';
import type { Assessment } from '../../api/protocol.ts';
import { verdict } from './quorums.ts';
import { text } from '../language.ts';

/**
 * Returns a function that fetches the certificates at the given addresses (none without TLS). Its cache holds only the
 * addresses of the latest call.
 */
export function certificateReader(): (reach: Reach, addresses: readonly string[]) => Promise<Map<string, Certificate>> {
  let known = new Map<string, { readonly atMs: number; readonly certificate: Certificate }>();
  return async ({ tls, timeoutMs }, addresses) => {
    if (tls === undefined) return new Map();
    const read = addresses.map(async (address) => {
      const kept = known.get(address);
      // Reuse a recently fetched certificate instead of making another handshake.
      if (kept !== undefined && performance.now() - kept.atMs < DEFAULT_TIMING.idleMs)
        return [[address, kept] as const];
      // Ignore errors: the member's status already reports why it is unreachable.
      const shown = await fetchCertificate(address, tls, timeoutMs).catch(() => undefined);
      return shown === undefined ? [] : [[address, { atMs: performance.now(), certificate: factsOf(shown) }] as const];
    });
    known = new Map((await Promise.all(read)).flat());
    return new Map([...known].map(([address, { certificate }]) => [address, certificate]));
  };
}

export function expiryOf(untilMs: number, nowMs: number): Assessment {
  if (untilMs <= nowMs) return verdict('bad', text('expired'));
  const days = Math.floor((untilMs - nowMs) / DAY_MS);
  if (days === 0) return verdict('warn', text('under a day'));
  return verdict(
    days < SOON_DAYS ? 'warn' : 'good',
    days === 1 ? text('{days} day', { days }) : text('{days} days', { days }),
  );
}

function factsOf({ subjectaltname = '', subject, issuer, valid_to: until }: PeerCertificate): Certificate {
  const untilMs = Date.parse(until);
  const of = namesIn(subjectaltname).find(({ kind }) => kind === 'URI')?.value ?? nameOf(subject);
  return { of: shortened(of), issuer: shortened(nameOf(issuer)), untilMs, verdict: expiryOf(untilMs, Date.now()) };
}

/** Formats a subject or issuer. Node gives undefined for an empty one. */
function nameOf(name: object | undefined): string {
  return Object.values(name ?? {}).join(', ');
}

/**
 * Fetches the certificate at an address, and rejects unless the trusted authority signed it. The host name is not
 * verified, because the certificate is only displayed and no data is sent.
 */
async function fetchCertificate(address: string, files: TlsFiles, timeoutMs: number): Promise<PeerCertificate> {
  const [ca, cert, key] = await Promise.all(
    [files.ca, files.cert, files.key].map(async (file) =>
      file === undefined ? undefined : pemText(await readFile(file), file),
    ),
  );
  const { host = '', port = 0 } = parseHostPort(address) ?? {};
  const servername = isIP(host) === 0 ? host : undefined;
  const socket = connect({ host, port });
  const timer = setTimeout(() => socket.destroy(new Error('the handshake does not end')), timeoutMs);
  try {
    await once(socket, 'connect');
    const options = { servername, ca, cert, key, checkServerIdentity: () => undefined } as const;
    return (await shakeHands(socket, options)).getPeerCertificate();
  } finally {
    clearTimeout(timer);
    socket.destroy();
  }
}
