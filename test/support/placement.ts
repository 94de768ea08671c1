import { Placement } from '../../services/learner/placement.ts';
import { DEFAULT_GROUP } from '#shared/membership/groups.ts';
import { silentLog } from './silent-log.ts';

/** The placement of a learner in a cluster without groups, for tests that have no whole learner. */
export function ungrouped(): Placement {
  const node = { replica: { known: { members: () => undefined } } };
  return new Placement(node as never, DEFAULT_GROUP, silentLog);
}
