/** Goal: a cluster that is destroyed comes back as of any revision. Method: the drill, with a cluster for every point. */
import { drill } from '../../support/backup-drill.ts';

drill(Array.from({ length: 20 }, (_, point) => point));
