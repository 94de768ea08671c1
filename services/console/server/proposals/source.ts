/** The interface to a source of proposal steps: a running cluster or a recording. */
import type { TraceMember } from '#shared/client/trace.ts';
import type { Listing, Notice } from '../../api/proposals.ts';
import type { Past, ReportedStep } from './stories.ts';

export interface StepReporter extends TraceMember {
  readonly isAnswering: boolean;
  /** The member still remembers all its steps from this Unix time on, in milliseconds. */
  readonly sinceMs: number;
}

export interface SourceSnapshot extends Past {
  readonly members: readonly StepReporter[];
  readonly coverage: Listing['coverage'];
  /** The remarks that a recording contains in addition to its events. */
  readonly remarks: readonly Pick<Notice, 'atMs' | 'told'>[];
}

export interface Source {
  readonly isLive: boolean;
  poll(): Promise<SourceSnapshot>;
  /** Retains steps that a page has shown, so that the user can return to them after the members have forgotten them. */
  keep(steps: readonly ReportedStep[]): void;
}
