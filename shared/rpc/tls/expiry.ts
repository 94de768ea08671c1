import type { Log } from '../../base/log.ts';
import type { Certificates } from './certificates.ts';
import { SOON_DAYS } from './chain.ts';

const DAY_MS = 86_400_000;

/** Warns now and once a day while a certificate expires soon. `whose`: as in "this member's". Returns a function that ends this. */
export function warnOfExpiry(certificates: Pick<Certificates, 'expiresAt'>, whose: string, log: Log): () => void {
  const look = (): void => {
    const { expiresAt } = certificates;
    const leftMs = expiresAt - Date.now();
    if (leftMs >= SOON_DAYS * DAY_MS) return;
    const when = leftMs > 0 ? `expires within ${String(SOON_DAYS)} days` : 'has expired';
    log.warn(
      { expires: new Date(expiresAt) },
      `${whose} certificate (tls.cert), or an authority above it, ${when}: renew it, or new connections fail. synodctl cert show says which`,
    );
  };
  look();
  const daily = setInterval(look, DAY_MS).unref();
  return () => {
    clearInterval(daily);
  };
}
