/**
 * The protocol version, which decides which builds may run in one cluster. docs/internals/protocol.md says when to
 * raise it.
 */
import { SynodError } from '#shared/base/errors.ts';

/**
 * Members work together only if their builds have the same version. The Helm chart and the Python acceptor have copies
 * of this number.
 */
export const PROTOCOL = 1;

/**
 * Throws FAILED_PRECONDITION unless the peer's protocol version is this build's. Releases up to 0.3.0 send none, which
 * counts as 0.
 */
export function checkProtocol(role: string, id: number, protocol = 0): void {
  if (protocol === PROTOCOL) return;
  throw new SynodError(
    'FAILED_PRECONDITION',
    `${role} ${id} has protocol ${protocol}, and cannot run beside members with protocol ${PROTOCOL}: ` +
      'stop all members, and then start them all with the newer build (docs/run/maintain.md#upgrade)',
  ).because('other-protocol');
}
