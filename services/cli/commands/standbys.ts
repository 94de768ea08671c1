/**
 * The advice of `synodctl status` about a standby: an acceptor that runs but is not a member of the configuration
 * (R17).
 */
import type { Context } from '../context.ts';
import type { EndpointOptions } from '#shared/ops/endpoints.ts';
import { DEFAULT_PORT_BASE } from '#shared/client/local-ports.ts';
import type { Member } from '#shared/ops/member.ts';
import { shellText } from '#shared/ops/text.ts';
import type { Diagnosis } from '#shared/ops/diagnosis/diagnose.ts';
import { isPartialOutage, STATUS_WORDS } from '#shared/ops/diagnosis/findings.ts';

/**
 * Returns the short note in the standby's row. `--json` has the acceptor's own explanation instead, with the ids of the
 * disks.
 */
export function standbyNote({ standby }: Member): string {
  return standby === 'lost' ? 'it runs on another disk than it had; see below' : 'it is no member; see below';
}

/**
 * A standby's own message recommends changing the acceptors, but the standby does not know that this needs a quorum.
 */
export const STANDBY_WITHOUT_QUORUM =
  'No acceptor can be replaced or added until there is a quorum again. Only if too many have lost their data for good, see "After losing a majority" in docs/run/backup.md.';

/**
 * Whether standbys can be made members. Returns undefined if the cluster has a different problem, in which case the
 * standby's own message should be shown in full.
 */
export function prospectOfStandbys({ canDecide, verdict, voters }: Diagnosis): 'can join' | 'no quorum' | undefined {
  const word = STATUS_WORDS[verdict.reason.code];
  const canChoose = canDecide === true || isPartialOutage(verdict.reason);
  if (!canChoose && word !== 'NO QUORUM' && word !== 'NO PROPOSER') return undefined;
  return voters.canReconfigure ? 'can join' : 'no quorum';
}

/** Returns advice on a standby, and the command to run, including the flags that select this cluster. */
export function standbyAdvice(
  { id, place, standby }: Member,
  options: EndpointOptions,
  context: Context,
): { advice: string; command: string } {
  const { portBase } = context.endpoints;
  const isLocal = portBase !== undefined;
  const command = [
    `synodctl acceptor ${standby === 'lost' ? 'replace' : 'add'} ${id}`,
    standby !== 'lost' && !isLocal && `--address ${shellText(place.lasting ?? place.address)}`,
    options.endpoints !== undefined && `--endpoints ${shellText(options.endpoints)}`,
    isLocal && (portBase !== DEFAULT_PORT_BASE || options.portBase !== undefined) && `--port-base ${portBase}`,
  ].filter((part) => part !== false);
  const what =
    standby === 'lost'
      ? `Start acceptor ${id} with the data that it had. If that is gone, make it a member again${isLocal ? '' : ' (add --address HOST:PORT if it runs elsewhere now)'}`
      : `If acceptor ${id} is meant to be a member`;
  return {
    advice: `${what}:`,
    command: command.join(' '),
  };
}
