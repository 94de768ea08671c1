import type { Nothing, Query, Right, Text } from './protocol.ts';

/** What this console shows, and what its user may do. */
export interface Session {
  readonly version: string;
  /** A running cluster, or a recording: a saved trace or a seed of the simulator. */
  readonly source: 'cluster' | 'recording';
  /** Where the cluster is, or which recording this is. */
  readonly name: Text;
  readonly rights: readonly Right[];
}

export interface SessionApi {
  readonly session: Query<Nothing, Session>;
}
