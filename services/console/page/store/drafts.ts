/**
 * Keeps unsaved edits in memory while the user visits another key or view. They may contain secrets, so they never go
 * into the URL or the browser's storage.
 */
import { useState } from 'preact/hooks';
import type { Draft } from '../../api/store.ts';
import { onLoginChange } from '../token.ts';

const DRAFTS_MAX = 20;

export interface Edit extends Draft {
  readonly key: string;
  /** The revision that this edit replaces, or 0 for a new key. */
  readonly seen: number;
  /** The value at revision `seen`. Undefined if it cannot be shown in this edit's form. */
  readonly before: string | undefined;
  /** The text that was last sent to the store. */
  readonly sent?: string;
}

export interface Editing {
  readonly edit: Edit | undefined;
  /** Updates the edit. Passing undefined ends it. */
  readonly setEdit: (edit: Edit | undefined) => void;
  /**
   * Ends the edit if its text still equals `text`, which means that the user has not typed more since. Returns whether
   * it did.
   */
  readonly endIf: (text: string) => boolean;
}

/** The unsaved edits, most recently changed last. */
const drafts = new Map<string, Edit>();
// Discard the drafts when the login changes, so that the next user cannot see them.
onLoginChange(() => drafts.clear());

/**
 * Returns the draft of a key; an empty `key` means a new key. Neither argument may change while the caller is mounted.
 */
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
