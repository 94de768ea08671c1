/** An operator's change of the list of members. */
import { messageOf, SynodError } from '#shared/base/errors.ts';
import type { ClusterMembers, MembersChange } from '#shared/membership/member-list.ts';
import type { Prng } from '../../support/prng.ts';
import type { World } from '../node.ts';

/** Milliseconds that an operator waits before retrying or polling again. */
export const AGAIN_MS = 200;

/**
 * Asks one random acceptor after another to change the member list, until one succeeds. Each attempt must be answered,
 * or its acceptor must crash, before the next begins: a request left running could undo a later change.
 */
export function changeList(
  world: World,
  prng: Prng,
  change: MembersChange,
  then: (list: ClusterMembers) => void,
  onRefused: (why: string) => void,
): void {
  const via = prng.pick(world.acceptors);
  const again = (): void => world.schedule.after(AGAIN_MS, () => changeList(world, prng, change, then, onRefused));
  const { own } = via;
  if (own === undefined) return again();
  let isAnswered = false;
  const awaitCrash = (): void => {
    if (isAnswered) return;
    if (via.own === own) return world.schedule.after(AGAIN_MS, awaitCrash);
    isAnswered = true;
    again();
  };
  const answer = (outcome: ClusterMembers | string): void => {
    if (isAnswered) return;
    isAnswered = true;
    if (typeof outcome !== 'string') return then(outcome);
    onRefused(`the list of members is not changed: ${outcome}`);
    again();
  };
  awaitCrash();
  world.stir();
  via.changeMembers(change).then(
    ({ members, freed, lost, keptBecause }) => {
      if (freed.length > 0) world.count('a restarted acceptor is freed');
      if (lost.length > 0) world.say(via.name, lost.join('; '));
      answer(keptBecause === '' ? members : keptBecause);
    },
    (error: unknown) => (error instanceof SynodError ? answer(messageOf(error)) : world.fail(error)),
  );
}
