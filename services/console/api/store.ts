/**
 * Types of the Store view. Keys are strings in which `\xNN` stands for a byte that is not visible UTF-8, and `\\` for a
 * backslash. Lease ids are 16 hex digits. For paging, an empty `from` requests the first page, and a page's `next` is
 * the `from` of the following one.
 */
import type { Act, Feed, Nothing, Query } from './protocol.ts';

export const DEFAULT_STORE = 'default';

export const FORMS = ['kubernetes', 'json', 'text', 'hex'] as const;
export type Form = (typeof FORMS)[number];

/** The longest value that the page can edit, in characters. */
export const DRAFT_MAX = 65_536;

export interface InStore {
  /** The store's name. */
  readonly store: string;
}

export interface KeyRow {
  /** The full key. For a folder, this is the common prefix of its keys, ending with `/`. */
  readonly key: string;
  /** The key without the prefix of the folder being shown. */
  readonly name: string;
  /** The revision of the key's last change. Undefined for a folder. */
  readonly revision?: number;
}

export interface KeyPage {
  readonly rows: readonly KeyRow[];
  readonly next?: string | undefined;
  /** The number of keys on this and all later pages, including those inside folders. */
  readonly total: number;
  /** True if the user may read only part of the range; the other keys are left out. */
  readonly isLimited?: boolean;
}

export interface Search extends KeyPage {
  /** How many of the `total` keys have been searched. */
  readonly examined: number;
  readonly isRunning: boolean;
}

export interface Field {
  readonly name: string;
  readonly value?: string;
  readonly fields?: readonly Field[];
}

/**
 * How a value is edited. `crlf` is text whose lines end with CRLF in the store but with LF in the draft, because a
 * browser's text field drops carriage returns.
 */
export const DRAFT_FORMS = ['text', 'crlf', 'hex'] as const;

/** A complete value in editable form. */
export interface Draft {
  readonly form: (typeof DRAFT_FORMS)[number];
  readonly text: string;
}

/** A key at one revision. */
export interface Version {
  readonly revision: number;
  readonly created: number;
  readonly version: number;
  readonly lease?: string | undefined;
  readonly bytes: number;
  /** A hash of the value. It is needed because two different values can have the same `text`. */
  readonly digest: string;
  /** The forms in which the value can be displayed, best first. */
  readonly forms: readonly Form[];
  readonly form: Form;
  /** The value in the chosen form. Invisible characters are included, and the page marks them. */
  readonly text: string;
  /** The decoded fields. Set only if `form` is `kubernetes`. */
  readonly fields?: readonly Field[];
  /** True if `text` and `fields` are truncated. */
  readonly isCut: boolean;
  /** Undefined if the value is too large to edit. */
  readonly draft?: Draft | undefined;
}

export interface History {
  /**
   * The key's versions, newest first; version 0 is a deletion. `at` is a revision at which the version can still be
   * read, since its own revision may be compacted. `at: 0` means the current revision.
   */
  readonly rows: readonly {
    readonly revision: number;
    readonly version: number;
    readonly at: number;
    /** When and by whom the change was made, if the store knows. `user` is empty if authentication was off. */
    readonly author?: { readonly unixMs: number; readonly user: string } | undefined;
  }[];
  /**
   * What precedes the oldest row. `unsearched`: the key did not exist then, and the limited search for an earlier
   * deletion found none.
   */
  readonly before: 'more' | 'nothing' | 'compacted' | 'unsearched';
}

export interface KeyFacts {
  /** The key's current version. Undefined if the key does not exist. */
  readonly present?: Version | undefined;
  readonly deletedAt?: number | undefined;
  /** The key at the requested revision, or the reason why there is none. */
  readonly earlier?: Version | 'absent' | 'compacted' | 'future' | undefined;
  /** The version to compare `earlier` with, if that is not the current value. */
  readonly against?: KeyFacts['earlier'];
  readonly history: History;
}

export interface KeyChange {
  readonly key: string;
  readonly type: 'created' | 'changed' | 'deleted';
  readonly revision: number;
  readonly preview: string;
}

export interface Changes {
  /** The latest changes, newest first. */
  readonly rows: readonly KeyChange[];
  /** The revision after which the watch began. */
  readonly since: number;
  readonly seen: number;
  /** The number of revisions that were skipped because changes came too fast. */
  readonly skipped: number;
}

/** Why a lease's keys are not listed: their names do not fit into one message, or the user may not read all of them. */
export type Unlisted = 'too-many' | 'denied';

export interface LeaseRow {
  readonly id: string;
  /** The remaining and the granted TTL, in seconds. */
  readonly left: number;
  readonly granted: number;
  /** The first few of the lease's keys. */
  readonly keys: readonly string[];
  readonly keyCount: number | Unlisted;
}

export interface Leases {
  readonly rows: readonly LeaseRow[];
  readonly total: number;
  /** True if the user may not list all leases. The rows then cover only the leases of keys that the user may read. */
  readonly isLimited: boolean;
  readonly next?: string | undefined;
}

/** The queue of a lock or an election. */
export interface LockQueue {
  readonly name: string;
  /** `crowded`: too many keys start with the name for the store to sort them. */
  readonly kind: 'lock' | 'election' | 'crowded';
  /** The first few of the `length` contenders, in queue order. */
  readonly places: readonly {
    readonly key: string;
    readonly preview: string;
    readonly created: number;
    readonly lease?: string | undefined;
    /** True for the contender that holds the lock or leads the election. */
    readonly hasTurn: boolean;
  }[];
  readonly length: number;
  readonly waiting: number;
}

export interface LockQueues {
  readonly rows: readonly LockQueue[];
  /**
   * Queues are discovered through the keys attached to leases. This is how many of the `leases` leases were inspected.
   */
  readonly examined: number;
  readonly leases: number;
  /** The same as `Leases.isLimited`. */
  readonly isLimited: boolean;
  readonly next?: string | undefined;
}

interface Paged extends InStore {
  readonly from: string;
}

export interface KeyQuery extends Paged {
  readonly folder: string;
  readonly find: string;
}

export interface KeyRequest extends InStore {
  readonly key: string;
  /** An earlier revision to show, or 0 for none. */
  readonly at: number;
  /** The revision to compare `at` with, or 0 for the current one. */
  readonly against: number;
  /** The newest revision of the history page, or 0 for the current revision. */
  readonly older: number;
  /** Search all revisions for deletions, instead of only the nearest ones. */
  readonly isThorough: boolean;
  readonly form?: Form | undefined;
}

/**
 * A conditional write. It fails with ABORTED and changes nothing unless the key was last written at revision `seen`. If
 * `seen` is 0, the key must not exist.
 */
export interface ConditionalWrite extends InStore {
  readonly key: string;
  readonly seen: number;
}

export interface Written {
  readonly revision: number;
}

export interface StoreApi {
  readonly 'store.names': Query<Nothing, readonly string[]>;
  /** Checks the store credentials sent with the request, and fails if the store rejects them. */
  readonly 'store.login': Query<InStore, Nothing>;
  /** Lists the keys and subfolders of `folder` whose names start with `find`. */
  readonly 'store.keys': Feed<KeyQuery, KeyPage>;
  /** Lists the keys anywhere below `folder` whose names contain `find`. */
  readonly 'store.search': Feed<KeyQuery, Search>;
  readonly 'store.key': Feed<KeyRequest, KeyFacts>;
  readonly 'store.changes': Feed<InStore & { readonly prefix: string }, Changes>;
  /** Lists leases. With `lease`, lists only that one, and no rows once it has ended. */
  readonly 'store.leases': Feed<Paged & { readonly lease?: string | undefined }, Leases>;
  readonly 'store.lines': Feed<Paged, LockQueues>;
  readonly 'store.put': Act<ConditionalWrite & Draft, Written>;
  readonly 'store.restore': Act<ConditionalWrite & { readonly at: number }, Written>;
  readonly 'store.delete': Act<ConditionalWrite, Written>;
  readonly 'store.revoke': Act<InStore & { readonly lease: string }, Written>;
}
