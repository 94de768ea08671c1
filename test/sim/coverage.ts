/**
 * Events that a batch of seeds must reach at least once: injected faults, and the recovery paths that they trigger. A
 * large enough batch that misses one reports it and counts as not run.
 */
export const SOMETIMES: readonly string[] = [
  // leaders and ballots
  'leader taken',
  'leader lost',
  'leader resigned',
  'leader moved',
  'drained',
  'override',
  'rejected led',
  'rejected ballot',
  'rejected floor',
  'multi prepare rejected',
  'multi prepare timeout',
  'multi accept rejected',
  'basic prepare rejected',
  'basic accept reached',
  'probe accept reached',
  'forwarded',
  // unfinished slots that new leaders find and complete
  'reproposed',
  'finish accept reached',
  'finish prepare rejected',
  // fast ballots
  'chosen at a fast ballot',
  'fast fast',
  'fast recovered',
  'fast fallback',
  'collision',
  'fast votes found by phase 1',
  'rejected conflict',
  // learners
  'gap acceptors',
  'gap finish',
  'gap learners',
  'catch-up below the floor',
  'log stopped',
  'new learner',
  'read answered',
  'read without answer',
  // the store
  'store: answer',
  'store: read',
  'store: read refused',
  'store: old command before the conversion',
  'store: old command after the conversion',
  'watch: events',
  'watch: resumed',
  'watch: compacted',
  'lease over',
  'lease revoked',
  // sessions and answers
  'retry answered from an earlier slot',
  'refused with outcome none',
  'session expired under a client',
  'refused at apply: session-expired',
  // journals and disks
  'clean journal',
  'unmarked journal',
  'torn journal',
  'trimmed',
  'journal trimmed',
  'journal without room',
  'rejected space',
  'full disk',
  'no file can be opened',
  'slow disk',
  'failed sync',
  'refused disk: flipped',
  'refused disk: swapped',
  'refused disk: emptied',
  'refused disk: yesterday',
  // processes and clocks
  'new cluster',
  'crash acceptor',
  'crash proposer',
  'crash learner',
  'crash between effects',
  'crash in a write',
  'power loss everywhere',
  'stall',
  'leader stalled',
  'pause',
  'clock jump',
  'a bare core',
  // quorum systems
  'quorums: majority',
  'quorums: sizes',
  'quorums: grid',
  'quorums: weighted',
  // the network
  'cut full',
  'cut one-way',
  'cut isolate',
  'cut pair',
  'cut bridge',
  'cut roles',
];

/** Events required of seeds with reconfiguration. The first twenty seeds have none. */
export const IN_CHANGES: readonly string[] = [
  'configuration 3',
  'configuration 4',
  'change: replace',
  'change: add',
  'change: remove',
  'successor with quorums: sizes',
  'successor with quorums: grid',
  'successor with quorums: weighted',
  'another change came first',
  'a change is taken up again',
  'logs from a closed member',
  'logs from a complete member',
  'an inherited value in a promise',
  'a message of another configuration',
  'a disk is lost',
  'machines lost: 1',
  'machines lost: 2',
  'a list of members is chosen',
  'a zone is lost',
  'a store is moved',
  'a move is called off',
  'a trimmed store is dropped',
  'the old group goes down',
  'the new group goes down',
  'a restarted acceptor is freed',
  'a leader yields to the preferred zone',
  'an acceptor is switched off',
  'struck while it reserves',
  'struck while it copies',
  'struck while it hands over',
];

/** Events required only of batches with at least SELDOM_FROM_SEEDS seeds. */
export const SELDOM: readonly string[] = [
  'no-op',
  'a value came too early',
  'a request is answered again',
  'a request id has expired',
  'request: request-id-reused',
  'request: too-many-request-ids',
  'store: read within a command',
  'a value chosen twice, one effect on the state machine',
  'yesterday’s disk that nobody remembers',
  'replaced without an operator',
  'struck while it proposes',
  'struck while it votes',
  'the old group loses its disks',
  'the new group loses its disks',
  'a learner changes its group',
];

/** Events that one seed in 400 meets, or fewer. A run of 1,000 seeds would often miss them by chance. */
const RARE: readonly string[] = ['all first disks are lost', 'ballot spent'];

/** Minimum batch sizes from which IN_CHANGES, SELDOM and RARE, respectively, are required. */
export const COVERED_FROM_SEEDS = 200;
const SELDOM_FROM_SEEDS = 1_000;
const RARE_FROM_SEEDS = 5_000;

/** Returns the events that a batch of `seeds` seeds should have reached and did not. */
export function holesOf(coverage: Readonly<Record<string, number>>, seeds: number): string[] {
  const wanted = [
    ...SOMETIMES,
    ...(seeds >= COVERED_FROM_SEEDS ? IN_CHANGES : []),
    ...(seeds >= SELDOM_FROM_SEEDS ? SELDOM : []),
    ...(seeds >= RARE_FROM_SEEDS ? RARE : []),
  ];
  return wanted.filter((what) => (coverage[what] ?? 0) === 0);
}

/** Adds the counts of one run. */
export function addCoverage(sum: Record<string, number>, coverage: Readonly<Record<string, number>>): void {
  for (const [what, count] of Object.entries(coverage)) sum[what] = (sum[what] ?? 0) + count;
}
