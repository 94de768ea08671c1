/**
 * Which of two running proposers with one id is meant: the one at the address that `--proposers` gives here. The other one cannot always
 * tell, because it may not reach that address, or list its own. Nobody is called until two starts claim one id, and DNS is not asked until it is needed.
 */
import { messageOf } from '../../../shared/base/errors.ts';
import type { Owner } from '../../../shared/paxos/ballot.ts';
import type { Directory } from '../../../shared/host/discovery/directory.ts';
import { Member } from '../../../shared/host/member.ts';
import type { MemberPorts } from '../../../shared/host/member.ts';
import { CALL_MS } from '../../../shared/reconfiguration/peer.ts';
import { readHeader } from '../../../shared/wire/codec/header.ts';

export class ListedProposers {
  readonly #directory: Directory | undefined;
  readonly #host: MemberPorts;
  /** The start that answered last at the address of each proposer. */
  readonly #starts = new Map<number, string | undefined>();
  readonly #asking = new Map<number, Member>();
  #isWatching = false;

  /** Without a directory there is no address to call. */
  constructor(directory: Directory | undefined, host: MemberPorts) {
    this.#directory = directory;
    this.#host = host;
  }

  /** Whether this start was the last to answer at its address. If not, the address is called: a proposer repeats its hello. */
  isAtAddress({ proposer, incarnation }: Owner): boolean {
    if (this.#starts.get(proposer) === incarnation) return true;
    const address = this.watched()?.members.get(proposer);
    if (address !== undefined && !this.#asking.has(proposer)) void this.#ask(proposer, address);
    return false;
  }

  /** The directory, which looks for proposers from now on. */
  watched(): Directory | undefined {
    if (!this.#isWatching) this.#directory?.watch({ onMember: () => undefined, answers: () => false });
    this.#isWatching = true;
    return this.#directory;
  }

  close(): void {
    this.#directory?.stop();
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
