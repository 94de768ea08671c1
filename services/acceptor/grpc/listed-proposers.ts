/**
 * Decides between two running proposers that claim the same id: the legitimate one answers at the address that this
 * acceptor has for that id. The duplicate cannot always detect this itself, because it may not reach that address, or
 * may be configured with its own. No calls are made until such a conflict occurs.
 */
import { messageOf } from '#shared/base/errors.ts';
import type { Owner } from '#shared/paxos/ballot.ts';
import { Member } from '#shared/host/member.ts';
import type { MemberPorts } from '#shared/host/member.ts';
import { CALL_MS } from '#shared/reconfiguration/peer.ts';
import { readHeader } from '#shared/wire/codec/header.ts';

export class ListedProposers {
  readonly #findAddress: (proposer: number) => string | undefined;
  readonly #host: MemberPorts;
  /** For each proposer id, the incarnation that last answered at its address. */
  readonly #starts = new Map<number, string | undefined>();
  readonly #asking = new Map<number, Member>();

  constructor(findAddress: (proposer: number) => string | undefined, host: MemberPorts) {
    this.#findAddress = findAddress;
    this.#host = host;
  }

  /**
   * Returns whether this incarnation was the last to answer at the proposer's address. If not, calls the address in the
   * background, so that the result is ready when the proposer retries its hello.
   */
  isAtAddress({ proposer, incarnation }: Owner): boolean {
    if (this.#starts.get(proposer) === incarnation) return true;
    const address = this.#findAddress(proposer);
    if (address !== undefined && !this.#asking.has(proposer)) void this.#ask(proposer, address);
    return false;
  }

  close(): void {
    for (const member of this.#asking.values()) member.close();
  }

  /** Calls Status at the address, and records which incarnation answers. Never rejects. */
  async #ask(proposer: number, address: string): Promise<void> {
    const member = new Member('proposer', proposer, address, this.#host);
    this.#asking.set(proposer, member);
    try {
      const { role, id, incarnation } = readHeader((await member.statusSource().status(CALL_MS.status)).header);
      this.#starts.set(proposer, role === 'proposer' && id === proposer ? incarnation : undefined);
    } catch (error) {
      this.#host.log.debug(
        { proposer, address, error: messageOf(error) },
        'nobody answers at the address of a proposer',
      );
    }
    this.#asking.delete(proposer);
    member.close();
  }
}
