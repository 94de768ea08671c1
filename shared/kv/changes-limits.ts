/** The limits of one call of `Changes`, as changes.proto states them. */
export const CHANGES_MAX = 1_000;
export const REVISIONS_MAX = 10_000;
