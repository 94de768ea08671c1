/**
 * The token with which the user has signed in. It is no cookie, because a browser sends cookies to all ports of a host. It is kept in the
 * browser's storage, so that a link works in a new tab.
 */
import type { StoreUser } from '../api/protocol.ts';

const NAME = `synod.token ${location.pathname}`;

let token = stored();
/** The login to the stores has a password, so it stays out of the browser's storage, and ends with the page. */
let storeUser: StoreUser | undefined;
const listeners = new Set<() => void>();

// Whoever signs out in one tab means all of them.
addEventListener('storage', ({ key, newValue }) => {
  if ((key === NAME || key === null) && newValue === null) holdToken(undefined);
});

export function heldToken(): string | undefined {
  return token;
}

/** Undefined signs out. */
export function holdToken(next: string | undefined): void {
  const before = token;
  token = next;
  storeUser = undefined;
  try {
    if (next !== undefined) localStorage.setItem(NAME, next);
    // Another tab may have signed in with a newer one.
    else if (stored() === before) localStorage.removeItem(NAME);
  } catch {
    // A browser may forbid storage. The login then lasts until the page is closed.
  }
  for (const listener of listeners) listener();
}

export function heldStoreUser(): StoreUser | undefined {
  return storeUser;
}

/** Undefined logs out of the stores. */
export function holdStoreUser(next: StoreUser | undefined): void {
  storeUser = next;
  for (const listener of listeners) listener();
}

/** The listener is called when the token or the store user changes. Returns what ends the listening. */
export function onToken(listener: () => void): () => void {
  listeners.add(listener);
  return () => listeners.delete(listener);
}

/** `#token=TOKEN`, and a view may follow: `#token=TOKEN#/proposals`. No link that is copied later holds the token. */
export function takeFromAddress(): string | undefined {
  const [, given, view = '#/'] = /^#token=([^#]+)(#\/.*)?$/s.exec(location.hash) ?? [];
  if (given !== undefined) history.replaceState(null, '', view);
  return given;
}

function stored(): string | undefined {
  try {
    return localStorage.getItem(NAME) ?? undefined;
  } catch {
    return undefined;
  }
}
