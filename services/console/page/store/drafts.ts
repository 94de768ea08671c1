/** Drafts outlast a look at another key or view. They stay out of the address and of the browser's storage: they may be secrets. */
import { useState } from 'preact/hooks';
import type { Draft } from '../../api/store.ts';
import { onToken } from '../token.ts';

const DRAFTS_MAX = 20;

export interface Edit extends Draft {
  readonly key: string;
  /** The revision that it replaces; 0: none. */
  readonly seen: number;
  /** The text of that revision. Undefined: it cannot be had in this form. */
  readonly before: string | undefined;
  /** The text that was last sent to the store. */
  readonly sent?: string;
}

export interface Editing {
  readonly edit: Edit | undefined;
  /** Undefined ends it. */
  readonly setEdit: (edit: Edit | undefined) => void;
  /** Ends it, unless the user has kept typing meanwhile. Returns whether it did. */
  readonly endIf: (text: string) => boolean;
}

/** The latest last. */
const drafts = new Map<string, Edit>();
// Whoever signs in next must not see them.
onToken(() => drafts.clear());

/** An empty key stands for a new one. Neither argument may change while the caller is mounted. */
export function useEdit(store: string, key: string): Editing {
  const id = JSON.stringify([store, key]);
  const [edit, show] = useState(drafts.get(id));
  const setEdit = (next: Edit | undefined): void => {
    drafts.delete(id);
    if (next !== undefined && (next.text !== next.before || next.sent !== undefined)) drafts.set(id, next);
    for (const old of [...drafts.keys()].slice(0, -DRAFTS_MAX)) drafts.delete(old);
    show(next);
  };
  const endIf = (text: string): boolean => {
    const isSame = drafts.get(id)?.text === text;
    if (isSame) setEdit(undefined);
    return isSame;
  };
  return { edit, setEdit, endIf };
}
