/**
 * Gives checksums to the rows of a learner's store of format 1, which 0.1.0 began and 0.2.0 may have continued. It works in place, a few
 * megabytes in each transaction, with its progress in the identity: so it needs no space for a second file, and resumes after a crash.
 */
import { compareBytes } from '../../base/batch.ts';
import { after } from '../../base/bytes.ts';
import { decodeText } from '../../base/text.ts';
import { toHex } from '../../machine/bytes.ts';
import { RowSum } from '../../machine/row-sum.ts';
import type { Row } from '../../machine/state-machine.ts';
import { FORMAT, readState } from '../head.ts';
import { keys, logInKey, PREFIX_BYTES } from '../rows.ts';
import type { Rows } from '../rows.ts';
import { sealed, unsealed } from '../lmdb/checksums.ts';
import { machineOfKey } from '../lmdb/edges.ts';
import { DAMAGED } from '../lmdb/rows.ts';

const AT_ONCE = { rows: 10_000, bytes: 4 * 1024 * 1024 };
/** Above all keys. */
const END = Uint8Array.of(0xff);

interface Identity {
  readonly format?: unknown;
  /** In hex digits: the rows below this key have their checksums. */
  readonly sealedBelow?: string;
}

/** Does nothing to a store of another format. `raw`: the rows as they are on disk. Errors as its methods. */
export async function addChecksums(raw: Rows): Promise<void> {
  const { sealedBelow, ...identity } = bareIdentity(raw);
  if (identity.format !== 1) return;
  // A write beside a misplaced key goes astray.
  for (const _pause of raw.checkKeys?.() ?? []);
  let from = sealedBelow === undefined ? after(keys.identity()) : Buffer.from(sealedBelow, 'hex');
  const damaged = damagedMachines(raw, from);
  for (let page = pageAt(raw, from); page.length > 0; page = pageAt(raw, from)) {
    from = after(page.at(-1)?.key ?? END);
    // A checksum would vouch for their damage. Without one they read as damaged, and the log is copied anew.
    const sound = page.filter(({ key, value }) => value.length > 0 && !damaged.has(machineOfKey(key)));
    await raw.commit([
      ...sound.map(({ key, value }) => ({ key, value: sealed(key, value) })),
      { key: keys.identity(), value: Buffer.from(JSON.stringify({ ...identity, sealedBelow: toHex(from) })) },
    ]);
  }
  const value = sealed(keys.identity(), Buffer.from(JSON.stringify({ ...identity, format: FORMAT })));
  await raw.commit([{ key: keys.identity(), value }]);
  await raw.flush();
}

/** Empty if the identity has a checksum, or is damaged, which its reader reports. */
function bareIdentity(raw: Rows): Identity {
  const row = raw.get(keys.identity());
  try {
    return row === undefined ? {} : { ...(JSON.parse(decodeText(row)) as Identity) };
  } catch {
    return {};
  }
}

function pageAt(raw: Rows, from: Uint8Array): Row[] {
  const page: Row[] = [];
  let bytes = 0;
  for (const row of raw.range(from, END)) {
    bytes += row.value.length;
    if (page.push(row) >= AT_ONCE.rows || bytes >= AT_ONCE.bytes) break;
  }
  return page;
}

/** The numbers of the logs whose state machines' rows do not have their fingerprints. */
function damagedMachines(raw: Rows, sealedBelow: Uint8Array): Set<number | undefined> {
  const valueOf = ({ key, value }: Row): Uint8Array =>
    compareBytes(key, sealedBelow) < 0 ? (unsealed(key, value) ?? DAMAGED) : value;
  const damaged = new Set<number>();
  for (const state of [...raw.range(...keys.states())]) {
    const log = logInKey(state.key);
    const sum = readState(log, valueOf(state))?.sum;
    const found = new RowSum(sum?.version ?? 1);
    for (const row of raw.range(...keys.machines(log)))
      found.add({ key: row.key.subarray(PREFIX_BYTES), value: valueOf(row) });
    if (sum?.equals(found) !== true) damaged.add(log);
  }
  return damaged;
}
