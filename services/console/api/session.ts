import type { Nothing, Query, Right, Text } from './protocol.ts';

/** What this console shows, and what its user may do. */
export interface Session {
  readonly version: string;
  /** Whether the console shows a running cluster or a recording (a saved trace, or a simulator run). */
  readonly source: 'cluster' | 'recording';
  /** The cluster's location, or the recording's path. */
  readonly name: Text;
  readonly rights: readonly Right[];
}

export interface SessionApi {
  readonly session: Query<Nothing, Session>;
}
