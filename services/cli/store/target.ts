import type { Recorded } from '../../../shared/kv/snapshot.ts';
import type { InstallResponse } from '../../../shared/wire/gen-store/synod/store/v1/install.ts';
import type { SnapshotOrigin } from '../../../shared/wire/gen-store/synod/store/v1/snapshot.ts';

/** What the records of a state go into, wherever they come from. */
export interface Target {
  /** Whether clients see nothing before `publish`, and keys keep their revisions. */
  readonly isAtomic: boolean;
  /** A lease comes before its keys, and keys come in their order. */
  add(record: Recorded): Promise<void>;
  /** `rootPassword`: empty if root keeps that of the records. */
  publish(origin: SnapshotOrigin, rootPassword: string): Promise<Omit<InstallResponse, 'id'>>;
  /** Gives back the space of what was added, if the store answers. */
  discard(): Promise<void>;
}
