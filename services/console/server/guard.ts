/** What keeps other web sites out. A browser lets any of them send requests to any address, loopback included. */
import type { IncomingHttpHeaders } from 'node:http';
import { isIP } from 'node:net';
import { SynodError, shortened } from '../../../shared/base/errors.ts';
import type { Code } from '../../../shared/base/errors.ts';

/** On every answer. */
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

/** A refusal with an HTTP status that its code does not imply. Its outcome is none. */
export class Refusal extends SynodError {
  readonly status: number;
  constructor(status: number, code: Code, message: string) {
    super(code, message);
    this.status = status;
  }
}

/** A site can make its own name lead here (DNS rebinding), but no IP address and not localhost. */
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

/** Lets the console's own page pass, and programs, which name no origin. */
export function requireOwnPage(headers: IncomingHttpHeaders): void {
  if (!isOwnOrigin(headers))
    throw new SynodError('PERMISSION_DENIED', 'the request comes from another web site, and only the console may ask');
  // No form can send this type, and a script of another site only with permission, which the console never gives.
  if (!/^application\/json\s*(;|$)/i.test(headers['content-type'] ?? ''))
    throw new Refusal(415, 'INVALID_ARGUMENT', 'the content-type must be application/json');
}

function isOwnOrigin({ 'sec-fetch-site': site, origin, host }: IncomingHttpHeaders): boolean {
  // The browser's own verdict also holds behind a proxy that changes the host.
  if (site !== undefined) return site === 'same-origin';
  return origin === undefined || (URL.canParse(origin) && new URL(origin).host === host?.toLowerCase());
}
