/**
 * The view "store". A key is a text in which `\xNN` stands for a byte that is not visible UTF-8, and `\\` for a backslash. A lease is 16 hex
 * digits. An empty `from` is the first page, and `next` is the `from` of the following one.
 */
import type { Act, Feed, Nothing, Query } from './protocol.ts';

export const DEFAULT_STORE = 'default';

export const FORMS = ['kubernetes', 'json', 'text', 'hex'] as const;
export type Form = (typeof FORMS)[number];

/** Characters of a value that the page can edit. */
export const DRAFT_MAX = 65_536;

export interface InStore {
  /** Its name. */
  readonly store: string;
}

export interface KeyRow {
  /** That of a folder ends with `/`. */
  readonly key: string;
  /** Without the folder that is shown. */
  readonly name: string;
  /** Of its last change. Undefined: it is a folder. */
  readonly revision?: number;
}

export interface KeyPage {
  readonly rows: readonly KeyRow[];
  readonly next?: string | undefined;
  /** Keys from this page on, with those in folders. */
  readonly total: number;
  /** The user may read only a part of the range, and the rest is left out. */
  readonly isLimited?: boolean;
}

export interface Search extends KeyPage {
  /** How many of `total` were looked at. */
  readonly examined: number;
  readonly isRunning: boolean;
}

export interface Field {
  readonly name: string;
  readonly value?: string;
  readonly fields?: readonly Field[];
}

/** `crlf`: a text whose lines end with CRLF in the store, and with LF here, because a text field of a browser drops carriage returns. */
export const DRAFT_FORMS = ['text', 'crlf', 'hex'] as const;

/** A whole value, to be edited. */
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
  /** Of the value. Two values can differ and yet have the same `text`. */
  readonly digest: string;
  /** Those that suit the value, the best first. */
  readonly forms: readonly Form[];
  readonly form: Form;
  /** With its invisible characters, which the page marks. */
  readonly text: string;
  /** Only in the form `kubernetes`. */
  readonly fields?: readonly Field[];
  /** `text` and `fields` are only the beginning. */
  readonly isCut: boolean;
  /** Undefined: too large. */
  readonly draft?: Draft | undefined;
}

export interface History {
  /** The newest first. `at` is a revision at which it can be read, which its own may no longer be; 0 is the current one. Version 0 is a deletion. */
  readonly rows: readonly {
    readonly revision: number;
    readonly version: number;
    readonly at: number;
    /** Undefined if the store does not know. The user is empty while login is off. */
    readonly author?: { readonly unixMs: number; readonly user: string } | undefined;
  }[];
  /** What comes before the last row. `unsearched`: the key was absent, and was not deleted shortly before. */
  readonly before: 'more' | 'nothing' | 'compacted' | 'unsearched';
}

export interface KeyFacts {
  /** Undefined: there is no such key. */
  readonly present?: Version | undefined;
  readonly deletedAt?: number | undefined;
  /** The key at the revision that was asked for, or why there is none. */
  readonly earlier?: Version | 'absent' | 'compacted' | 'future' | undefined;
  /** What `earlier` is compared with, if that is not the current value. */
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
  /** The latest, the newest first. */
  readonly rows: readonly KeyChange[];
  /** The revision after which the watch began. */
  readonly since: number;
  readonly seen: number;
  /** Revisions that were not watched because changes came too fast. */
  readonly skipped: number;
}

/** Why the keys of a lease are not listed: their names do not fit into a message, or the user may not read all of them. */
export type Unlisted = 'too-many' | 'denied';

export interface LeaseRow {
  readonly id: string;
  /** Seconds. */
  readonly left: number;
  readonly granted: number;
  /** The first of `keyCount`. */
  readonly keys: readonly string[];
  readonly keyCount: number | Unlisted;
}

export interface Leases {
  readonly rows: readonly LeaseRow[];
  readonly total: number;
  /** The user may not list all leases, so these are only those of the keys that they may read. */
  readonly isLimited: boolean;
  readonly next?: string | undefined;
}

/** A lock or an election. */
export interface Line {
  readonly name: string;
  /** `crowded`: too many keys begin with its name to put them in order. */
  readonly kind: 'lock' | 'election' | 'crowded';
  /** The first of `length`, in the order of their turns. */
  readonly places: readonly {
    readonly key: string;
    readonly preview: string;
    readonly created: number;
    readonly lease?: string | undefined;
    /** It holds the lock, or leads. */
    readonly hasTurn: boolean;
  }[];
  readonly length: number;
  readonly waiting: number;
}

export interface Lines {
  readonly rows: readonly Line[];
  /** Lines are found by the keys of leases: so many of `leases` were looked at. */
  readonly examined: number;
  readonly leases: number;
  /** As in `Leases`. */
  readonly isLimited: boolean;
  readonly next?: string | undefined;
}

interface Paged extends InStore {
  readonly from: string;
}

export interface Finding extends Paged {
  readonly folder: string;
  readonly find: string;
}

export interface KeyWish extends InStore {
  readonly key: string;
  /** An earlier revision to show; 0: none. */
  readonly at: number;
  /** The revision to compare that one with; 0: the current one. */
  readonly against: number;
  /** Where the history begins; 0: at the current revision. */
  readonly older: number;
  /** Deletions are looked for in all revisions, and not only in the nearest. */
  readonly isThorough: boolean;
  readonly form?: Form | undefined;
}

/** Fails with ABORTED, and changes nothing, unless the key was last written at `seen`. 0: it must be absent. */
export interface Guarded extends InStore {
  readonly key: string;
  readonly seen: number;
}

export interface Written {
  readonly revision: number;
}

export interface StoreApi {
  readonly 'store.names': Query<Nothing, readonly string[]>;
  /** Fails unless the store accepts the user of this request. */
  readonly 'store.login': Query<InStore, Nothing>;
  /** The keys and folders of a folder whose names begin with `find`. */
  readonly 'store.keys': Feed<Finding, KeyPage>;
  /** The keys below a folder whose names contain `find`. */
  readonly 'store.search': Feed<Finding, Search>;
  readonly 'store.key': Feed<KeyWish, KeyFacts>;
  readonly 'store.changes': Feed<InStore & { readonly prefix: string }, Changes>;
  /** With `lease`: only that one, and no row once it has ended. */
  readonly 'store.leases': Feed<Paged & { readonly lease?: string | undefined }, Leases>;
  readonly 'store.lines': Feed<Paged, Lines>;
  readonly 'store.put': Act<Guarded & Draft, Written>;
  readonly 'store.restore': Act<Guarded & { readonly at: number }, Written>;
  readonly 'store.delete': Act<Guarded, Written>;
  readonly 'store.revoke': Act<InStore & { readonly lease: string }, Written>;
}
