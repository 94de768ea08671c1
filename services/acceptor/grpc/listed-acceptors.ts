/**
 * Verifies another acceptor's introduction before its start (one run of its process) is recorded here. Recording a
 * start bars all earlier starts of that disk for ever (R5), so a second process, launched by mistake on a copy of the
 * data directory, would lock out the real acceptor. A start is therefore recorded only if it also answers at the
 * acceptor's address in `--acceptors`.
 */
import { messageOf } from '#shared/base/errors.ts';
import type { Named } from '#shared/reconfiguration/peer.ts';
import { sameStart } from '#shared/membership/introduction.ts';
import type { Introduction } from '#shared/membership/introduction.ts';
import { within } from '#shared/process/clock.ts';
import type { Member, MemberPorts } from '#shared/host/member.ts';
import { CALL_MS } from '#shared/reconfiguration/peer.ts';
import { headerIn, writeHeader } from '#shared/wire/codec/header.ts';
import { readIntroduction } from '#shared/wire/codec/introduction.ts';
import { AcceptorServiceService } from '#shared/wire/gen/synod/v1/acceptor_service.ts';

interface Listed {
  /** The introduction in the last Status response from this acceptor's address. */
  reported?: Introduction;
  /** Whether that response named a newer configuration than the one asked about. */
  isAhead?: boolean;
  /** The error message of the last Status call; undefined if it succeeded. */
  lastError?: string | undefined;
  asking?: Promise<void> | undefined;
  /** Number of consecutive introductions that could not be confirmed. */
  unconfirmed: number;
}

/**
 * How long an introduction waits for the confirming Status call, in milliseconds. It is short because the reply to the
 * introduction may report a rollback, which must arrive within `OBJECTION_MS`.
 */
const WAIT_MS = 250;
/**
 * A warning is logged only after this many unconfirmed introductions in a row, because the first calls to a freshly
 * started acceptor often fail.
 */
const UNCONFIRMED_WARN_AT = 8;

export class ListedAcceptors {
  readonly #host: MemberPorts;
  /** State for each peer and configuration id. Starts are numbered separately in each configuration (R17). */
  readonly #listed = new WeakMap<Member, Map<string, Listed>>();

  constructor(host: MemberPorts) {
    this.#host = host;
  }

  /**
   * Returns whether the process at `peer`'s address has the same disk and start as the introduction, in this
   * configuration. Never rejects.
   */
  async confirm(claimed: Introduction, peer: Member, configuration: Named): Promise<boolean> {
    const listed = this.#listed.getOrInsert(peer, new Map()).getOrInsert(configuration.id, { unconfirmed: 0 });
    listed.asking ??= this.#call(peer, listed, configuration).finally(() => (listed.asking = undefined));
    const isInTime = await within(this.#host.clock, WAIT_MS, listed.asking);
    const { reported, lastError } = listed;
    if (reported?.disk === claimed.disk && sameStart(reported, claimed)) {
      listed.unconfirmed = 0;
      return true;
    }
    // No warning for an empty disk: its acceptor becomes a standby at once (R17), and its start would not be recorded
    // anyway.
    if (claimed.roster.kind === 'none') return false;
    // No warning if the peer has moved on to a newer configuration: its Status then reports the start number of that
    // one.
    if (lastError === undefined && listed.isAhead === true && reported?.disk === claimed.disk) return false;
    const isOther = isInTime && lastError === undefined;
    if (++listed.unconfirmed === UNCONFIRMED_WARN_AT || (isOther && listed.unconfirmed === 1))
      this.#host.log.warn(
        { acceptor: peer.id, address: peer.address, start: claimed.start, error: lastError },
        `a start of acceptor ${peer.id} is not stored, because ${isOther ? 'another process' : 'nobody'} answers at its address (--acceptors)`,
      );
    return false;
  }

  async #call(peer: Member, listed: Listed, configuration: Named): Promise<void> {
    try {
      const request = { header: writeHeader(headerIn(this.#host.header, configuration)) };
      // This call may outlast `WAIT_MS`. Its result then confirms the peer's next introduction.
      const status = await peer.connection.unary(AcceptorServiceService.status, request, { timeoutMs: CALL_MS.status });
      const reported = readIntroduction(status.introduction);
      if (reported.acceptor !== peer.id) throw peer.wrongAddress({ role: 'acceptor', id: reported.acceptor });
      listed.reported = reported;
      listed.isAhead = (status.process?.configuration?.number ?? 1) > configuration.number;
      listed.lastError = undefined;
    } catch (error) {
      listed.lastError = messageOf(error);
      peer.reconnectAfterFailure(error);
    }
  }
}
