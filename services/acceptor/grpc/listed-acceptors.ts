/**
 * Which starts of other acceptors are stored. A record of a start bars every earlier one for ever (R5), so a second process that is started
 * by mistake on a copy of an acceptor's folder would bar the real one. So a start counts only if it answers at the address in `--acceptors`.
 */
import { messageOf } from '../../../shared/base/errors.ts';
import type { Named } from '../../../shared/reconfiguration/peer.ts';
import { sameStart } from '../../../shared/membership/introduction.ts';
import type { Introduction } from '../../../shared/membership/introduction.ts';
import { within } from '../../../shared/process/clock.ts';
import type { Member, MemberPorts } from '../../../shared/host/member.ts';
import { CALL_MS } from '../../../shared/reconfiguration/peer.ts';
import { headerIn, writeHeader } from '../../../shared/wire/codec/header.ts';
import { readIntroduction } from '../../../shared/wire/codec/introduction.ts';
import { AcceptorServiceService } from '../../../shared/wire/gen/synod/v1/acceptor_service.ts';

interface Listed {
  /** The last answer from its address. */
  said?: Introduction;
  /** That answer named a later configuration. */
  isAhead?: boolean;
  /** Why the last call failed. */
  trouble?: string | undefined;
  asking?: Promise<void> | undefined;
  /** Introductions in a row that were not confirmed. */
  doubted: number;
}

/** How long an introduction waits for it. The reply may hold an objection, which must come within `OBJECTION_MS`. Milliseconds. */
const WAIT_MS = 250;
/** The first calls to an acceptor that has just started often fail, so the log hears only of this many in a row. */
const DOUBTED_MAX = 8;

export class ListedAcceptors {
  readonly #host: MemberPorts;
  /** By configuration: an acceptor counts its starts in each (R17). */
  readonly #listed = new WeakMap<Member, Map<string, Listed>>();

  constructor(host: MemberPorts) {
    this.#host = host;
  }

  /** Whether the same start of the same disk answers at the address of `peer`, in this configuration. Never rejects. */
  async confirm(told: Introduction, peer: Member, configuration: Named): Promise<boolean> {
    const listed = this.#listed.getOrInsert(peer, new Map()).getOrInsert(configuration.id, { doubted: 0 });
    listed.asking ??= this.#call(peer, listed, configuration).finally(() => (listed.asking = undefined));
    const isInTime = await within(this.#host.clock, WAIT_MS, listed.asking);
    const { said, trouble } = listed;
    if (said?.disk === told.disk && sameStart(said, told)) {
      listed.doubted = 0;
      return true;
    }
    // An empty disk becomes a standby at once (R17), and its start would not be stored anyway.
    if (told.roster.kind === 'none') return false;
    // It may have left this configuration meanwhile, and then tells of its start in the newest one.
    if (trouble === undefined && listed.isAhead === true && said?.disk === told.disk) return false;
    const isOther = isInTime && trouble === undefined;
    if (++listed.doubted === DOUBTED_MAX || (isOther && listed.doubted === 1))
      this.#host.log.warn(
        { acceptor: peer.id, address: peer.address, start: told.start, error: trouble },
        `a start of acceptor ${peer.id} is not stored, because ${isOther ? 'another process' : 'nobody'} answers at its address (--acceptors)`,
      );
    return false;
  }

  async #call(peer: Member, listed: Listed, configuration: Named): Promise<void> {
    try {
      const request = { header: writeHeader(headerIn(this.#host.header, configuration)) };
      // A late answer confirms the next introduction.
      const status = await peer.connection.unary(AcceptorServiceService.status, request, { timeoutMs: CALL_MS.status });
      const said = readIntroduction(status.introduction);
      if (said.acceptor !== peer.id) throw peer.wrongAddress({ role: 'acceptor', id: said.acceptor });
      listed.said = said;
      listed.isAhead = (status.process?.configuration?.number ?? 1) > configuration.number;
      listed.trouble = undefined;
    } catch (error) {
      listed.trouble = messageOf(error);
      peer.lookAgain(error);
    }
  }
}
