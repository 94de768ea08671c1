/** A member of the cluster as a command sees it. */
import type { AcceptorLog } from '../wire/gen/synod/v1/acceptor.ts';
import type { AcceptorServiceStatusResponse } from '../wire/gen/synod/v1/acceptor_service.ts';
import type { LearnerLog } from '../wire/gen/synod/v1/learner.ts';
import type { LearnerServiceStatusResponse } from '../wire/gen/synod/v1/learner_service.ts';
import type { ProposerLog } from '../wire/gen/synod/v1/proposer.ts';
import type { ProposerServiceStatusResponse } from '../wire/gen/synod/v1/proposer_service.ts';
import type { Place } from './endpoints.ts';

export type Said =
  | { readonly role: 'acceptor'; readonly status: AcceptorServiceStatusResponse; readonly logs: readonly AcceptorLog[] }
  | { readonly role: 'proposer'; readonly status: ProposerServiceStatusResponse; readonly logs: readonly ProposerLog[] }
  | { readonly role: 'learner'; readonly status: LearnerServiceStatusResponse; readonly logs: readonly LearnerLog[] };

export interface Member {
  readonly place: Place;
  /** Its number, as it says itself where it answers. */
  readonly id: number;
  /** What it says, or why it says nothing. */
  readonly said: Said | string;
  /**
   * Others are configured with it, and it has no address that could be asked: `missing` where none of them hears it either,
   * `not asked` where one does, or none could.
   */
  readonly absent?: 'missing' | 'not asked';
  /** An acceptor that is no member (R17): `lost` runs under a member's id on another disk, `unlisted` is new or was removed. */
  readonly spare?: 'lost' | 'unlisted';
  /** What answers there is no member of this role. */
  readonly isOther?: boolean;
  /** It answers, but not to this caller: the certificate or the secret is missing or wrong. */
  readonly deniesCaller?: boolean;
}
