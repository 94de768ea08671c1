/** The streams on which a learner sends its commands to proposers, over the simulated network: any message may be lost or late. */
import type { ProposalStream, Proposers, StreamEvent, StreamHello } from '../../services/learner/replicated-log.ts';
import { SynodError } from '../../shared/base/errors.ts';
import { clientIdOf } from '../../shared/machine/client-id.ts';
import { encodeEntry } from '../../shared/machine/entry.ts';
import { sessionOpening } from '../../shared/machine/machines.ts';
import type { Answer, Refused } from '../../shared/paxos/peers.ts';
import type { SimNode } from './node.ts';

const TIMEOUT_MS = 2_000;

export class SimProposers implements Proposers {
  readonly #learner: SimNode;
  readonly #lives: () => boolean;

  constructor(learner: SimNode, lives: () => boolean) {
    this.#learner = learner;
    this.#lives = lives;
  }

  reachable(): number[] {
    return this.#learner.world.proposers.map(({ id }) => id);
  }

  whyUnreachable(): undefined {
    return undefined;
  }

  open(id: number, hello: StreamHello, listener: (event: StreamEvent) => void): ProposalStream {
    const learner = this.#learner;
    const { world } = learner;
    const proposer = world.proposers.find((each) => each.id === id)!;
    const { log } = hello;
    const client = clientIdOf(hello.key);
    let { session } = hello;
    const toProposer = (deliver: () => void): void => void (this.#lives() && learner.send(proposer, deliver, true));
    const tell = (event: StreamEvent): void => {
      const deliver = (): void => {
        world.stir();
        if (this.#lives()) listener(event);
      };
      proposer.send(learner, deliver, true);
    };
    const propose = (entry: Uint8Array, retry: boolean, onAnswer: (answer: Answer) => void): void => {
      world.oracle.proposes(entry);
      proposer.propose({ log, entry, protocol: 'multi', isDecree: false }, retry, TIMEOUT_MS, onAnswer);
    };
    toProposer(() => {
      if (session !== undefined) return tell({ kind: 'welcome', session, leader: undefined });
      propose(encodeEntry(sessionOpening(log, client)), false, (answer) => {
        if (answer.kind !== 'chosen') return tell({ kind: 'broken', error: errorOf(answer) });
        session = answer.slot;
        tell({ kind: 'welcome', session, leader: answer.leader });
      });
    });
    return {
      send: ({ firstSequence, payloads, acknowledged, retry }) => {
        toProposer(() => {
          for (const [at, payload] of payloads.entries()) {
            const sequence = firstSequence + at;
            const entry = encodeEntry({ kind: 'command', client, session: session!, sequence, acknowledged, payload });
            propose(entry, retry, (answer) => {
              const which = { firstSequence: sequence, count: 1 };
              if (answer.kind !== 'chosen') return tell({ kind: 'refused', ...which, error: errorOf(answer) });
              world.oracle.answer(log, client, session!, sequence, answer.slot, entry);
              tell({ kind: 'chosen', ...which, firstSlot: answer.slot, leader: answer.leader });
            });
          }
        });
      },
      close: () => undefined,
    };
  }
}

function errorOf({ code, message, outcome }: Refused): SynodError {
  return new SynodError(code, message, outcome);
}
