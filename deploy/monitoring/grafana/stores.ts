/** The dashboard for stores: the size, load and alarms of each one. */
import { MEMBER, dashboard, rate } from './dashboard.ts';
import type { Row } from './dashboard.ts';
import { BAD_ABOVE_ZERO, badFrom, lines } from './panels.ts';

const LEGEND = '{{store}} in {{group}}';

/**
 * Returns a query for one gauge per store. Every learner of a group reports the same store, so the query takes the
 * maximum over them.
 */
function ofStore(name: string): string {
  return `max by (store, group) (synod_learner_etcd_${name}{${MEMBER}})`;
}

function callsOf(name: string): readonly [string, string] {
  return [rate(`synod_learner_etcd_${name}_total`, 'store, group'), LEGEND];
}

const STORES: Row = {
  title: 'Each store',
  panels: [
    lines({
      title: 'Size against quota',
      help: 'Keys and values, with earlier revisions. At 100 %, a store takes no more.',
      queries: [[`${ofStore('bytes')} / ${ofStore('quota_bytes')}`, LEGEND]],
      unit: 'percentunit',
      steps: badFrom(0.9),
    }),
    lines({
      title: 'Keys',
      help: 'The keys that exist. A store that moves is in two groups.',
      queries: [[ofStore('keys'), LEGEND]],
      unit: 'short',
    }),
    lines({
      title: 'Alarms',
      help: 'Alarms that are on. synodctl store list names them.',
      queries: [[ofStore('alarms'), LEGEND]],
      unit: 'none',
      steps: BAD_ABOVE_ZERO,
    }),
    lines({ title: 'Writes', help: 'Writes a second, at all learners together.', queries: [callsOf('writes')] }),
    lines({ title: 'Reads', help: 'Reads a second, at all learners together.', queries: [callsOf('reads')] }),
    lines({
      title: 'Refused writes',
      help: 'Writes a second above the limit of synodctl store set --rate.',
      queries: [callsOf('refused')],
    }),
  ],
};

const LEARNERS: Row = {
  title: 'Each learner, over all its stores',
  panels: [
    lines({
      title: 'Size of the fullest store',
      help: 'Earlier revisions count until they are compacted: by a client, or by store.keep.time and store.keep.revisions. At its quota, a store takes no more.',
      queries: [
        [`synod_learner_kv_bytes{${MEMBER}}`, '{{id}}'],
        [`max(synod_learner_kv_bytes_max{${MEMBER}})`, 'quota'],
      ],
      unit: 'bytes',
    }),
    lines({
      title: 'Changes',
      help: 'Revisions a second. Each change is one, and so is a transaction with many changes.',
      queries: [[`deriv(synod_learner_kv_revision{${MEMBER}}[1m])`, '{{id}}']],
      unit: 'short',
    }),
    lines({
      title: 'Watches',
      help: 'Open watches, and those that have not had all changes yet because they began in the past or their clients read slowly.',
      queries: [
        [`synod_learner_kv_watches{${MEMBER}}`, '{{id}} open'],
        [`synod_learner_kv_watches_behind{${MEMBER}}`, '{{id}} behind'],
      ],
      unit: 'short',
    }),
  ],
};

export const stores = dashboard({
  uid: 'stores',
  title: 'Synod / Stores',
  description: 'Which store is large, busy or at a limit, and in which group is it?',
  members: 'synod_learner_ready',
  rows: [STORES, LEARNERS],
});
