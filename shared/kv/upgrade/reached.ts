/** Estimates the highest revision that a store can have after an old command, without applying the command. */
import { Command } from '#shared/wire/gen-store/synod/store/upgrade/v1/command.ts';
import { firstRevisionAfter } from '../first-revision.ts';

export function revisionAfterOldCommand(revision: number, payload: Uint8Array): number {
  return Command.decode(payload).requests.reduce((known, { request }) => {
    if (request?.$case === 'begin') return Math.max(known, Number(request.value));
    // Only the install steps that publish a state carry a time. Any other request is counted as one revision.
    if (request?.$case !== 'install' || request.value.unixMs === 0n) return known + 1;
    const step = request.value.request?.step;
    const source = step?.$case === 'publish' ? Number(step.value.origin?.revision ?? 0n) : known;
    return Math.max(known + 2, firstRevisionAfter(source, Number(request.value.unixMs)));
  }, revision);
}
