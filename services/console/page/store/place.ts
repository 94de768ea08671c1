/** What the address says in this view. */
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
  // A link that names only a key opens its folder.
  const folder = named ?? (find === '' ? key.slice(0, key.lastIndexOf('/') + 1) : '');
  return { ...address, store, tab, folder, find, from, key };
}

/** A link to another place in the same store. */
export function linkIn(params: Params, wanted: Params): string {
  return linkTo('store', { store: params['store'], ...wanted });
}

/** A link that leaves the list of keys as it is, and shows something else beside it. */
export function linkBeside({ params, folder, find, from }: Place, wanted: Params): string {
  return linkIn(params, { in: folder, find, match: params['match'], from, ...wanted });
}

/** 0 for what is none. */
export function revisionIn(text = ''): number {
  return /^\d{1,15}$/.test(text) ? Number(text) : 0;
}
