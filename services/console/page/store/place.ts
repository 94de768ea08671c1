/** Reads the Store view's state from the URL, and builds links within the view. */
import { DEFAULT_STORE } from '../../api/store.ts';
import { linkTo, useAddress } from '../address.ts';
import type { Address, Params } from '../address.ts';

export interface Place extends Address {
  readonly store: string;
  readonly tab: string;
  readonly folder: string;
  readonly find: string;
  readonly from: string;
  readonly key: string;
}

export function usePlace(): Place {
  const address = useAddress();
  const { store = DEFAULT_STORE, tab = 'keys', find = '', from = '', key = '', in: named } = address.params;
  // If the URL names only a key, open the folder that contains it.
  const folder = named ?? (find === '' ? key.slice(0, key.lastIndexOf('/') + 1) : '');
  return { ...address, store, tab, folder, find, from, key };
}

/** A link to another place in the same store. */
export function linkIn(params: Params, wanted: Params): string {
  return linkTo('store', { store: params['store'], ...wanted });
}

/** Builds a link that keeps the current list of keys, and changes only what is shown next to it. */
export function linkBeside({ params, folder, find, from }: Place, wanted: Params): string {
  return linkIn(params, { in: folder, find, match: params['match'], from, ...wanted });
}

/** Parses a revision from a URL parameter. Returns 0 if it is missing or invalid. */
export function parseRevision(text = ''): number {
  return /^\d{1,15}$/.test(text) ? Number(text) : 0;
}
