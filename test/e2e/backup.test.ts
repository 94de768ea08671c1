/** Goal: a cluster that is destroyed comes back as of any revision. Method: the drill, with two clusters that are run. */
import { drill } from '../support/backup-drill.ts';

drill([3, 19]);
