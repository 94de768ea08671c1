/** Defences against other web sites. A browser lets any site send requests to any address, including loopback. */
import type { IncomingHttpHeaders } from 'node:http';
import { isIP } from 'node:net';
import { SynodError, shortened } from '#shared/base/errors.ts';
import type { Code } from '#shared/base/errors.ts';

/** Security headers that are set on every response. */
export const HEADERS: Readonly<Record<string, string>> = {
  'content-security-policy':
    "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'",
  'cache-control': 'no-store',
  'cross-origin-opener-policy': 'same-origin',
  'cross-origin-resource-policy': 'same-origin',
  'referrer-policy': 'same-origin',
  'x-content-type-options': 'nosniff',
  'x-frame-options': 'DENY',
};

/** A rejected request that needs a different HTTP status than its code maps to. Its outcome is always none. */
export class Refusal extends SynodError {
  readonly status: number;
  constructor(status: number, code: Code, message: string) {
    super(code, message);
    this.status = status;
  }
}

/**
 * Rejects unknown Host headers, to stop DNS rebinding: an attacker's site can point its own name at this server. IP
 * addresses and localhost cannot be rebound, so they are always allowed.
 */
export function requireHost({ host = '' }: IncomingHttpHeaders, hosts: readonly string[]): void {
  const [, inBrackets, plain] = /^(?:\[([\da-f:.]+)\]|([\w.-]+))(?::\d{1,5})?$/.exec(host.toLowerCase()) ?? [];
  const name = inBrackets ?? plain ?? '';
  if (isIP(name) !== 0 || name === 'localhost' || hosts.includes(name)) return;
  const shown = JSON.stringify(shortened(name || host, 100));
  throw new Refusal(
    421,
    'PERMISSION_DENIED',
    `${shown} is not a name of this console: if it is yours, add it to --hosts`,
  );
}

/** Rejects cross-site requests. Allows the console's own page, and non-browser clients, which send no origin. */
export function requireOwnPage(headers: IncomingHttpHeaders): void {
  if (!isOwnOrigin(headers))
    throw new SynodError('PERMISSION_DENIED', 'the request comes from another web site, and only the console may ask');
  // An HTML form cannot send this content type, and another site's script needs CORS permission for it, which the
  // console never grants.
  if (!/^application\/json\s*(;|$)/i.test(headers['content-type'] ?? ''))
    throw new Refusal(415, 'INVALID_ARGUMENT', 'the content-type must be application/json');
}

function isOwnOrigin({ 'sec-fetch-site': site, origin, host }: IncomingHttpHeaders): boolean {
  // Prefer the browser's Sec-Fetch-Site header, which stays correct behind a proxy that rewrites Host.
  if (site !== undefined) return site === 'same-origin';
  return origin === undefined || (URL.canParse(origin) && new URL(origin).host === host?.toLowerCase());
}
