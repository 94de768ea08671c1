/**
 * Seals let an acceptor tell its own words from invented ones (R5). It seals each start and journal position that it reports, and others
 * keep the seal with their record. The key is in the stamp of the disk, so an older copy of the disk can check what was sealed after it.
 */
import { createHmac } from 'node:crypto';
import { sameStart } from '../paxos/membership/introduction.ts';
import type { Remembered } from '../paxos/membership/introduction.ts';

/** The most that a number holds in whole bytes. Each guess costs a call. */
const SEAL_BYTES = 6;

/** The first 48 bits of HMAC-SHA-256 (RFC 2104). `configuration`: its number, because starts are counted anew in each. */
export function sealOf(key: string, configuration: number, { start, draw, position }: Remembered): number {
  const words = [configuration, start, draw, position].join(' ');
  return createHmac('sha256', key).update(words).digest().readUIntBE(0, SEAL_BYTES);
}

/** `sealOf` for one disk and configuration. Many frames in a row name the same position, so it keeps the last seal. */
export function sealer(key: string, configuration: number): (record: Remembered) => number {
  let last: (Remembered & { readonly seal: number }) | undefined;
  return (record) => {
    if (last?.position !== record.position || !sameStart(last, record))
      last = { ...record, seal: sealOf(key, configuration, record) };
    return last.seal;
  };
}
