/** What `synodctl status` tells a person to do about a standby (R17). */
import type { Context } from '../context.ts';
import type { EndpointOptions } from '../../../shared/ops/endpoints.ts';
import { DEFAULT_PORT_BASE } from '../../../shared/client/local-ports.ts';
import type { Member } from '../../../shared/ops/member.ts';
import { shellText } from '../../../shared/ops/text.ts';
import type { Diagnosis } from '../../../shared/ops/diagnosis/diagnose.ts';
import { isPartialOutage, STATUS_WORDS } from '../../../shared/ops/diagnosis/findings.ts';

/** For its row. `--json` has the acceptor's own words, with the ids of the disks. */
export function standbyNote({ standby }: Member): string {
  return standby === 'lost' ? 'it runs on another disk than it had; see below' : 'it is no member; see below';
}

/** A standby's own words advise a change of the acceptors, but it does not know whether one is possible. */
export const STANDBY_WITHOUT_QUORUM =
  'No acceptor can be replaced or added until there is a quorum again. Only if too many have lost their data for good, see "After losing a majority" in docs/run/backup.md.';

/** Whether standbys can be made members. Undefined: something else is wrong, and all that a standby says may matter. */
export function prospectOfStandbys({ canDecide, verdict, voters }: Diagnosis): 'can join' | 'no quorum' | undefined {
  const word = STATUS_WORDS[verdict.reason.code];
  const canChoose = canDecide === true || isPartialOutage(verdict.reason);
  if (!canChoose && word !== 'NO QUORUM' && word !== 'NO PROPOSER') return undefined;
  return voters.canReconfigure ? 'can join' : 'no quorum';
}

/** What to do, and the command, with the flags that lead to this cluster. */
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
