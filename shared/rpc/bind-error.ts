/** Why a server could not listen, for people, and whether another start may succeed. */
import { SynodError, messageOf } from '../base/errors.ts';

/** A name or an address of this machine that DNS or DHCP may still bring, as after a power cut. By the text, which an error that wraps it keeps. */
export function isAddressMissing(error: unknown): boolean {
  return /EADDRNOTAVAIL|getaddrinfo/.test(messageOf(error));
}

/** UNAVAILABLE or RESOURCE_EXHAUSTED if the cause may pass, otherwise FAILED_PRECONDITION. `setting`: what names the address. */
export function bindError(error: unknown, address: string, setting: string): SynodError {
  const message = messageOf(error);
  const cannot = `cannot listen on ${address} (${setting}): ${message}`;
  if (message.includes('EADDRINUSE'))
    return new SynodError(
      'UNAVAILABLE',
      `${address} is in use by another process, or by another setting of this one; choose another with ${setting}`,
      'none',
      error,
    );
  if (isAddressMissing(error))
    return new SynodError(
      'UNAVAILABLE',
      `${cannot}. This machine does not have that name or address, or not yet`,
      'none',
      error,
    );
  const code = /\bE[MN]FILE\b/.test(message) ? 'RESOURCE_EXHAUSTED' : 'FAILED_PRECONDITION';
  return new SynodError(code, cannot, 'none', error);
}
