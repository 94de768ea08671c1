/**
 * Which of two running proposers with one id is meant: the one at the address that this acceptor has for that id. The other one cannot always
 * tell, because it may not reach that address, or list its own. Nobody is called until two starts claim one id.
 */
import { messageOf } from '../../../shared/base/errors.ts';
import type { Owner } from '../../../shared/paxos/ballot.ts';
import { Member } from '../../../shared/host/member.ts';
import type { MemberPorts } from '../../../shared/host/member.ts';
import { CALL_MS } from '../../../shared/reconfiguration/peer.ts';
import { readHeader } from '../../../shared/wire/codec/header.ts';

export class ListedProposers {
  readonly #findAddress: (proposer: number) => string | undefined;
  readonly #host: MemberPorts;
  /** The start that answered last at the address of each proposer. */
  readonly #starts = new Map<number, string | undefined>();
  readonly #asking = new Map<number, Member>();

  constructor(findAddress: (proposer: number) => string | undefined, host: MemberPorts) {
    this.#findAddress = findAddress;
    this.#host = host;
  }

  /** Whether this start was the last to answer at its address. If not, the address is called: a proposer repeats its hello. */
  isAtAddress({ proposer, incarnation }: Owner): boolean {
    if (this.#starts.get(proposer) === incarnation) return true;
    const address = this.#findAddress(proposer);
    if (address !== undefined && !this.#asking.has(proposer)) void this.#ask(proposer, address);
    return false;
  }

  close(): void {
    for (const member of this.#asking.values()) member.close();
  }

  /** Never rejects. */
  async #ask(proposer: number, address: string): Promise<void> {
    const member = new Member('proposer', proposer, address, this.#host);
    this.#asking.set(proposer, member);
    try {
      const { role, id, incarnation } = readHeader((await member.asked().status(CALL_MS.status)).header);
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
