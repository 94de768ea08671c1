/**
 * Determines which key ranges a feed's user may read. The store refuses a whole range if any part is forbidden, so
 * feeds request only the readable parts.
 */
import type { StoreClient } from '#shared/client/store/client.ts';
import { ALL_KEYS } from '#shared/client/store/keys.ts';
import type { Span } from '#shared/client/store/keys.ts';
import { boundsOf, overlap } from '#shared/kv/bounds.ts';
import type { Bounds } from '#shared/kv/bounds.ts';
import { merged } from '#shared/kv/spans.ts';
import { ROOT } from '#shared/kv/users.ts';
import { Permission_Type } from '#shared/wire/gen-store/etcd/auth.ts';
import { AuthService } from '#shared/wire/gen-store/etcd/rpc.ts';
import type { OpenStore } from './stores.ts';

export interface Reader extends Pick<OpenStore, 'client' | 'user'> {
  /** The readable ranges, sorted and disjoint. Undefined if the user has no known restriction. */
  readonly readable?: readonly Bounds[] | undefined;
}

/** Looks up the user's readable ranges. This needs no special right, since every user may query their own roles. */
export async function readerFor({ client, user }: OpenStore, signal: AbortSignal): Promise<Reader> {
  return { client, user, readable: user === undefined ? undefined : await findReadable(client, user, signal) };
}

async function findReadable(client: StoreClient, name: string, signal: AbortSignal): Promise<Reader['readable']> {
  const how = { effect: 'none', signal } as const;
  const { roles } = await client.ask(AuthService.userGet, { name }, how);
  // The root role has all rights, and can be granted even if it was never created, so do not look it up.
  if (roles.includes(ROOT)) return undefined;
  const answers = await Promise.all(roles.map((role) => client.ask(AuthService.roleGet, { role }, how)));
  const granted = answers
    .flatMap(({ perm }) => perm)
    .filter(({ permType }) => permType !== Permission_Type.WRITE)
    .map(({ key, rangeEnd }) => boundsOf(key, rangeEnd));
  return merged(granted.sort((a, b) => Buffer.compare(a.from, b.from)));
}

/** The parts of a span that the user may read, in order. */
export function readableParts({ readable }: Reader, span: Span): Span[] {
  if (readable === undefined) return [span];
  const wanted = boundsOf(span.key, span.rangeEnd);
  return readable
    .filter((bounds) => overlap(bounds, wanted))
    .map(({ from, below }) => {
      const ends = [below, wanted.below].filter((end) => end !== undefined).sort((a, b) => Buffer.compare(a, b));
      return {
        key: Buffer.compare(from, wanted.from) > 0 ? from : wanted.from,
        rangeEnd: ends[0] ?? ALL_KEYS.rangeEnd,
      };
    });
}

/** Whether part of the span is outside the user's readable ranges. */
export function isLimitedIn({ readable }: Reader, span: Span): boolean {
  const wanted = boundsOf(span.key, span.rangeEnd);
  const covers = ({ from, below }: Bounds): boolean =>
    Buffer.compare(from, wanted.from) <= 0 &&
    (below === undefined || (wanted.below !== undefined && Buffer.compare(below, wanted.below) >= 0));
  return readable !== undefined && !readable.some(covers);
}
