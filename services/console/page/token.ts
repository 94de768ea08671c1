/**
 * Holds the user's sign-in token. It is not a cookie, because browsers send cookies to every port of a host. It is kept
 * in localStorage, so that links work in a new tab.
 */
import type { StoreUser } from '../api/protocol.ts';

const NAME = `synod.token ${location.pathname}`;

let token = stored();
/** The store credentials include a password, so they are kept only in memory, until the page closes. */
let storeUser: StoreUser | undefined;
const listeners = new Set<() => void>();

// Signing out in one tab signs out all tabs.
addEventListener('storage', ({ key, newValue }) => {
  if ((key === NAME || key === null) && newValue === null) setToken(undefined);
});

export function currentToken(): string | undefined {
  return token;
}

/** Stores a new token and logs out of the stores. Passing undefined signs out. */
export function setToken(next: string | undefined): void {
  const before = token;
  token = next;
  storeUser = undefined;
  try {
    if (next !== undefined) localStorage.setItem(NAME, next);
    // Remove only this tab's token: another tab may have stored a newer one.
    else if (stored() === before) localStorage.removeItem(NAME);
  } catch {
    // A browser may forbid storage. The login then lasts until the page is closed.
  }
  for (const listener of listeners) listener();
}

export function currentStoreUser(): StoreUser | undefined {
  return storeUser;
}

/** Sets the store credentials. Passing undefined logs out of the stores. */
export function setStoreUser(next: StoreUser | undefined): void {
  storeUser = next;
  for (const listener of listeners) listener();
}

/** Calls the listener whenever the token or the store user changes. Returns a function that unsubscribes. */
export function onLoginChange(listener: () => void): () => void {
  listeners.add(listener);
  return () => listeners.delete(listener);
}

/**
 * Reads the token from a URL of the form `#token=TOKEN` or `#token=TOKEN#/proposals`, and removes it from the URL, so
 * that links copied later do not contain it.
 */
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
