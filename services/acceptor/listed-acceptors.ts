/**
 * Which introductions this acceptor believes. A record of a start bars every earlier one for ever (R5), and with the secret, or a certificate
 * for the whole role, a caller chooses its number. So the acceptor calls the address that `--acceptors` gives for that number, and believes
 * what it hears there.
 */
import { messageOf } from '../../shared/base/errors.ts';
import type { Named } from '../../shared/node/configurations/peer.ts';
import { sameStart } from '../../shared/paxos/membership/introduction.ts';
import type { Introduction } from '../../shared/paxos/membership/introduction.ts';
import { within } from '../../shared/platform/clock.ts';
import type { Member, MemberPorts } from '../../shared/platform/member.ts';
import { headerIn, writeHeader } from '../../shared/wire/codec/header.ts';
import { readIntroduction } from '../../shared/wire/codec/introduction.ts';
import { AcceptorServiceService } from '../../shared/wire/gen/synod/v1/acceptor_service.ts';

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

/** Milliseconds for an answer. A late one confirms the next introduction. */
const ANSWER_MS = 3_000;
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

  /**
   * The introduction as `peer` gives it for this configuration; undefined unless the same start of the same disk answers there. Never
   * rejects. `isRemembered`: this start is on record here already.
   */
  async confirm(
    told: Introduction,
    peer: Member,
    configuration: Named,
    isRemembered: boolean,
  ): Promise<Introduction | undefined> {
    const all = this.#listed.get(peer) ?? new Map<string, Listed>();
    const listed = all.get(configuration.id) ?? { doubted: 0 };
    this.#listed.set(peer, all.set(configuration.id, listed));
    listed.asking ??= this.#call(peer, listed, configuration).finally(() => (listed.asking = undefined));
    const isInTime = await within(this.#host.clock, WAIT_MS, listed.asking);
    const { said, trouble } = listed;
    if (said?.disk === told.disk && sameStart(said, told)) {
      listed.doubted = 0;
      // Anybody can repeat disk and start, so the rest is taken from the address. But a new start names the position at which it began, and
      // what its journal has gained since must not hide an older disk.
      const { position, seal } = !isRemembered && told.position < said.position ? told : said;
      return { ...said, position, seal };
    }
    // An empty disk becomes a spare at once (R17), and its start would not be stored anyway.
    if (told.roster.kind === 'none') return undefined;
    // It may have left this configuration meanwhile, and then tells of its start in the newest one.
    if (trouble === undefined && listed.isAhead === true && said?.disk === told.disk) return undefined;
    const isOther = isInTime && trouble === undefined;
    if (++listed.doubted === DOUBTED_MAX || (isOther && listed.doubted === 1))
      this.#host.log.warn(
        { acceptor: peer.id, address: peer.address, start: told.start, error: trouble },
        `a start of acceptor ${String(peer.id)} is not stored, because ${isOther ? 'another process' : 'nobody'} answers at its address (--acceptors)`,
      );
    return undefined;
  }

  async #call(peer: Member, listed: Listed, configuration: Named): Promise<void> {
    try {
      const request = { header: writeHeader(headerIn(this.#host.header, configuration)) };
      const status = await peer.connection.unary(AcceptorServiceService.status, request, { timeoutMs: ANSWER_MS });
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
