/** Decides which builds may run in one cluster. docs/internals/protocol.md says when the number must rise. */
import { SynodError } from '../base/errors.ts';

/** Members whose builds have the same number work together. The chart and the Python acceptor repeat it. */
export const PROTOCOL = 1;

/** Throws FAILED_PRECONDITION unless the number is that of this build. Releases up to 0.3.0 state no number. */
export function checkProtocol(role: string, id: number, protocol = 0): void {
  if (protocol === PROTOCOL) return;
  throw new SynodError(
    'FAILED_PRECONDITION',
    `${role} ${id} has protocol ${protocol}, and cannot run beside members with protocol ${PROTOCOL}: ` +
      'stop all members, and then start them all with the newer build (docs/run/maintain.md#upgrade)',
  ).because('other-protocol');
}
