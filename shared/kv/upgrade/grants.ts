/**
 * What some roles allow together. To decode and sort 100,000 permissions takes many times as long as to compare their
 * rows, so large results are kept for the whole process. One is used only for the very same rows, so it is never out of
 * date, and no result depends on it (R11).
 */
import { bytesEqual } from '../../base/batch.ts';
import { copyOf } from '../../base/bytes.ts';
import { Permission_Type, Role } from '../../wire/gen-store/etcd/auth.ts';
import { boundsOf } from './reading.ts';
import { Spans } from '../spans.ts';

/**
 * Bytes of rows: fewer are decoded each time, and all that are kept have no more (R14). Their spans take up to four
 * times as much.
 */
const KEPT_BYTES = { min: 4 * 1024, max: 8 * 1024 * 1024 };
/** What the copy of a row takes in memory beyond its bytes. One user can have a thousand tiny roles. */
const ROW_BYTES = 200;

interface Kept {
  readonly roles: readonly Uint8Array[];
  readonly spans: Map<Permission_Type, Spans>;
}

/** The one that was used last comes last. */
const kept = new Map<string, Kept>();
let keptBytes = 0;

/** `roles`: their rows. `nameOf`: under which they are looked for; other roles with that name only take their place. */
export function grantedBy(roles: readonly Uint8Array[], type: Permission_Type, nameOf: () => string): Spans {
  const bytes = bytesOf(roles);
  if (bytes < KEPT_BYTES.min || bytes > KEPT_BYTES.max) return spansOf(roles, type);
  const { spans } = keep(nameOf(), roles);
  const found = spans.get(type) ?? spansOf(roles, type);
  spans.set(type, found);
  return found;
}

function keep(name: string, roles: readonly Uint8Array[]): Kept {
  const before = kept.get(name);
  const isSame = before !== undefined && areEqual(before.roles, roles);
  const entry: Kept = isSame ? before : { roles: roles.map((row) => copyOf(row)), spans: new Map() };
  drop(name);
  kept.set(name, entry);
  keptBytes += bytesOf(roles);
  for (const oldest of kept.keys()) {
    if (keptBytes <= KEPT_BYTES.max) break;
    drop(oldest);
  }
  return entry;
}

function drop(name: string): void {
  keptBytes -= bytesOf(kept.get(name)?.roles ?? []);
  kept.delete(name);
}

function areEqual(a: readonly Uint8Array[], b: readonly Uint8Array[]): boolean {
  return a.length === b.length && a.every((row, at) => b[at] !== undefined && bytesEqual(row, b[at]));
}

function bytesOf(rows: readonly Uint8Array[]): number {
  return rows.reduce((sum, { length }) => sum + length + ROW_BYTES, 0);
}

function spansOf(roles: readonly Uint8Array[], type: Permission_Type): Spans {
  return new Spans(
    roles
      .flatMap((row) => Role.decode(row).keyPermission)
      .filter(({ permType }) => permType === type || permType === Permission_Type.READWRITE)
      .map(({ key, rangeEnd }) => boundsOf(key, rangeEnd)),
  );
}
