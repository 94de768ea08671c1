/**
 * Seeds that once found a bug, kept as regression tests. Changing the random draws of a plan changes what these seeds
 * do, so replacements must then be found.
 */
export interface PinnedSeed {
  readonly seed: number;
  readonly why: string;
}

export const PINNED: readonly PinnedSeed[] = [
  { seed: 7, why: 'a proposer that was sent back to who forwards campaigned at the speed of the network' },
  { seed: 21, why: 'a session that expired was opened again under its client id, and its numbers began anew' },
  { seed: 206, why: 'time limits that an outage had raised stayed high, and an election took over a minute' },
  {
    seed: 313,
    why: 'while reads waited, a learner asked the acceptors again and again, and nobody to finish the slots',
  },
  { seed: 939, why: 'a sync failed while a journal was being opened, and the start went on' },
  {
    seed: 1079,
    why: 'an old leader kept its grace at an acceptor that had voted for the new one, and slots stayed unfinished',
  },
  {
    seed: 1510,
    why: 'the only acceptor that knew of a new configuration told the learners and lost its disk, and the others waited for them',
  },
  {
    seed: 1938,
    why: 'a leader at rest never heard that it was deposed by one that was gone, and slots above its own stayed unfinished',
  },
  {
    seed: 2956,
    why: 'a sync of the roster failed just after its empty disk was refused, and the standby went on',
  },
  {
    seed: 3785,
    why: 'a deposed leader waited for ever for room at acceptors that had once been full, and now refused its ballot',
  },
  {
    seed: 6978,
    why: 'a leader could not finish slots at its ballot, as an acceptor that it needed had promised a higher one, and kept trying',
  },
  {
    seed: 9834,
    why: 'two proposers had split the promises, and forwarded to each other proposals that expired before either asked past the grace',
  },
  {
    seed: 20436,
    why: 'the simulator heard of a write that failed only after the process was dead and started again, and wrote the old roster over the new',
  },
  {
    seed: 21361,
    why: 'a proposer that was shutting down won a log for what a peer had forwarded, resigned it, and won it again',
  },
  {
    seed: 871,
    why: 'a lost zone could not leave the list of members, because the other learners had ended a log and no longer reported its slots',
  },
  {
    seed: 1755,
    why: 'the learners of a new group asked only one another for the store, and never those of the group that it had left',
  },
  {
    seed: 4492,
    why: 'on a slow network, the last two acceptors outbid each other for ever, so neither changed the configuration or the list of members',
  },
  {
    seed: 3082,
    why: 'a simulated acceptor crashed between two messages, and the rest of its call found no journal',
  },
];
