/**
 * Upgrades format 1 to format 2, which differs only in having row checksums. Synod 0.1.0 created format 1, and 0.2.0
 * may have continued it.
 */
import { compareBytes } from '#shared/base/batch.ts';
import { after, briefPart } from '#shared/base/bytes.ts';
import { decodeText } from '#shared/base/text.ts';
import { encodeJson } from '#shared/machine/json.ts';
import { RowSum } from '#shared/machine/row-sum.ts';
import type { Row } from '#shared/machine/state-machine.ts';
import { isIntact, seal, unseal } from '../checksums.ts';
import { CHECKPOINT_SPACING } from '../digest.ts';
import type { DiskView, RowDisk } from '../disk.ts';
import { keys, KINDS, logInKey, PREFIX_BYTES } from '../keys.ts';
import { decodeProgress } from '../progress.ts';

const AT_ONCE = { rows: 10_000, bytes: 4 * 1024 * 1024 };
/** A key that sorts above all real keys. */
const END = Uint8Array.of(0xff);

interface Identity {
  readonly format?: unknown;
  /** The progress of an interrupted upgrade: the rows below this key (in hex) already have checksums. */
  readonly sealedBelow?: string;
}

/**
 * Adds checksums to the rows of a format 1 file, and does nothing to other formats. It works in place, a few megabytes
 * per transaction, and records its progress in the identity row. So it needs no space for a second file, and resumes
 * after a crash.
 */
export async function addChecksums(disk: RowDisk): Promise<void> {
  const { sealedBelow, ...identity } = bareIdentity(disk);
  if (identity.format !== 1) return;
  // Check the key order first, because writes near a misplaced key can get lost.
  for (const _pause of disk.checkKeys());
  let from = sealedBelow === undefined ? after(keys.identity()) : Uint8Array.fromHex(sealedBelow);
  const damaged = damagedMachines(disk, from);
  for (let page = pageAt(disk, from); page.length > 0; page = pageAt(disk, from)) {
    from = after(page.at(-1)?.key ?? END);
    // Give no checksums to the rows of a damaged state machine, which would make them look intact. Without checksums
    // they read as damaged, and the log is copied from another learner.
    const sound = page.filter(({ key }) => key[0] !== KINDS.machine || !damaged.has(logInKey(key)));
    await disk.commit([
      ...sound,
      { key: keys.identity(), value: encodeJson({ ...identity, sealedBelow: from.toHex() }) },
    ]);
  }
  await disk.commit([{ key: keys.identity(), value: seal(keys.identity(), encodeJson({ ...identity, format: 2 })) }]);
  await disk.flush();
}

/**
 * For read-only use of a format 1 file: returns a function that adds a checksum to a row. Returns undefined for other
 * formats.
 */
export function sealerFor(disk: DiskView): ((row: Row) => Row) | undefined {
  const { format, sealedBelow = '' } = bareIdentity(disk);
  if (format !== 1) return undefined;
  const end = Uint8Array.fromHex(sealedBelow);
  const isSealed = (key: Uint8Array): boolean => key[0] !== KINDS.identity && compareBytes(key, end) < 0;
  return (row) => (isSealed(row.key) ? row : sealRow(row));
}

/**
 * Parses an identity row that has no checksum. Returns {} if the row has one or is corrupt; `openIdentity` reports the
 * latter.
 */
function bareIdentity(disk: DiskView): Identity {
  const row = disk.get(keys.identity());
  try {
    return row === undefined ? {} : { ...(JSON.parse(decodeText(briefPart(row, 0, row.length))) as Identity) };
  } catch {
    return {};
  }
}

function sealRow({ key, value }: Row): Row {
  return { key, value: value.length === 0 ? value : seal(key, briefPart(value, 0, value.length)) };
}

/** Reads one transaction's worth of rows from `from` on, and adds their checksums. */
function pageAt(disk: DiskView, from: Uint8Array): Row[] {
  const page: Row[] = [];
  let bytes = 0;
  for (const row of disk.range(from, END)) {
    bytes += row.value.length;
    if (row.value.length > 0 && (page.push(sealRow(row)) >= AT_ONCE.rows || bytes >= AT_ONCE.bytes)) break;
  }
  return page;
}

/** Returns the numbers of the logs whose state machine rows do not match their stored fingerprint. */
function damagedMachines(disk: DiskView, sealedBelow: Uint8Array): Set<number> {
  const valueOf = ({ key, value }: Row): Uint8Array => {
    if (compareBytes(key, sealedBelow) >= 0) return briefPart(value, 0, value.length);
    return isIntact(key, value) ? unseal(value) : new Uint8Array(0);
  };
  const logs = Array.from(disk.range(...keys.ofKind(KINDS.progress)), (row) => {
    return [logInKey(row.key), decodeProgress(0, valueOf(row), CHECKPOINT_SPACING.slots)?.sum] as const;
  });
  const damaged = new Set<number>();
  for (const [log, sum] of logs) {
    const found = new RowSum(sum?.version ?? 1);
    for (const row of disk.range(...keys.ofLog(KINDS.machine, log)))
      found.count(row.key, PREFIX_BYTES, valueOf(row), 1);
    if (sum?.equals(found) !== true) damaged.add(log);
  }
  return damaged;
}
