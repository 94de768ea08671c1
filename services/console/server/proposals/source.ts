/** Where stories come from: a running cluster, or a recording. */
import type { TraceMember } from '../../../../shared/client/trace.ts';
import type { Listing, Notice } from '../../api/proposals.ts';
import type { Past, Seen } from './stories.ts';

export interface Witness extends TraceMember {
  readonly isAnswering: boolean;
  /** It remembers all its steps from this time on. Milliseconds since 1970. */
  readonly sinceMs: number;
}

export interface Known extends Past {
  readonly members: readonly Witness[];
  readonly coverage: Listing['coverage'];
  /** What a recording says beside its events. */
  readonly remarks: readonly Pick<Notice, 'atMs' | 'told'>[];
}

export interface Source {
  readonly isLive: boolean;
  look(): Promise<Known>;
  /** Somebody has seen these steps, and may come back to them when their members have forgotten them. */
  keep(steps: readonly Seen[]): void;
}
