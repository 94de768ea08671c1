/** How many machines a cluster can lose, and how many learners it needs so that such a loss takes no trimmed value with it (R10). */
import { bitCount, type QuorumSystem } from './quorum.ts';

/**
 * How many acceptors may fail, whichever they are, with both phases keeping a quorum. `up` has a bit for each acceptor that works
 * now. The result is −1 if those are no quorum already.
 */
export function toleratedLosses(quorum: QuorumSystem, up: number = (1 << quorum.size) - 1): number {
  let fewestFatal = quorum.size;
  for (let lost = 0; lost <= up; lost++)
    if (!quorum.isPhase1(up & ~lost) || !quorum.isPhase2(up & ~lost))
      fewestFatal = Math.min(fewestFatal, bitCount(lost));
  return fewestFatal - 1;
}

/** How many learners must hold a value before acceptors trim it, so that one of them is left after that many losses. */
export function holdersFor(losses: number): number {
  return Math.max(2, losses + 1);
}

/** How many learners a cluster needs to keep trimming while one of them is down. */
export function recommendedLearners(quorum: QuorumSystem): number {
  return holdersFor(toleratedLosses(quorum)) + 1;
}
