/** Explains why a server could not listen, and whether a restart may succeed. */
import { SynodError, messageOf } from '#shared/base/errors.ts';

/**
 * Converts an error from `listen`. The code is UNAVAILABLE or RESOURCE_EXHAUSTED if the cause may be temporary, and
 * otherwise FAILED_PRECONDITION. `setting` is the name of the setting that holds the address.
 */
export function bindError(error: unknown, address: string, setting: string): SynodError {
  const { code, syscall } = error as NodeJS.ErrnoException;
  const cannot = `cannot listen on ${address} (${setting}): ${messageOf(error)}`;
  if (code === 'EADDRINUSE') {
    const message = `${address} is in use by another process, or by another setting of this one; choose another with ${setting}`;
    return new SynodError('UNAVAILABLE', message, 'none', error);
  }
  // The name or address may still appear, for example when DNS or DHCP come up late after a power cut.
  if (code === 'EADDRNOTAVAIL' || syscall === 'getaddrinfo') {
    const message = `${cannot}. This machine does not have that name or address, or not yet`;
    return new SynodError('UNAVAILABLE', message, 'none', error).because('address-missing');
  }
  const isShortage = code === 'EMFILE' || code === 'ENFILE';
  return new SynodError(isShortage ? 'RESOURCE_EXHAUSTED' : 'FAILED_PRECONDITION', cannot, 'none', error);
}
