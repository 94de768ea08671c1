/** The streams on which a learner sends its commands to proposers, over the simulated network: any message may be lost or late. */
import type { ProposalStream, Proposers, StreamEvent, StreamHello } from '../../services/learner/replicated-log.ts';
import { SynodError } from '#shared/base/errors.ts';
import { parseReason } from '#shared/base/reasons.ts';
import { clientIdOf } from '#shared/machine/client-id.ts';
import { encodeEntry } from '#shared/machine/entry.ts';
import { sessionOpening } from '#shared/machine/machines.ts';
import { OUTCOMES } from '#shared/wire/codec/peers.ts';
import { Protocol } from '#shared/wire/gen/synod/v1/proposer.ts';
import type { ProposeStreamRequest, ProposeStreamResponse } from '#shared/wire/gen/synod/v1/proposer_service.ts';
import { codeOf } from '#shared/wire/status.ts';
import { MemoryStream } from '../support/calls.ts';
import type { SimLearner } from './learner.ts';
import { LEARNER_HEADER } from './proposer.ts';
import { REQUESTS_MACHINE_LOG } from './requests/plan.ts';

export class SimProposers implements Proposers {
  readonly #learner: SimLearner;
  readonly #lives: () => boolean;

  constructor(learner: SimLearner, lives: () => boolean) {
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
    const toProposer = (deliver: () => void): void => {
      if (this.#lives()) learner.send(proposer, deliver, true);
    };
    const tell = (event: StreamEvent): void => {
      const deliver = (): void => {
        world.stir();
        if (this.#lives()) listener(event);
      };
      proposer.send(learner, deliver, true);
    };
    /** The log entries sent on this stream, by sequence number. */
    const entries = new Map<number, Uint8Array>();
    let lives = (): boolean => false;
    const onReceived = ({ welcome, chosen, refused }: ProposeStreamResponse): void => {
      if (!lives()) return;
      session ??= welcome?.session;
      if (welcome !== undefined) tell({ kind: 'welcome', session: welcome.session, leader: welcome.leader });
      for (const { firstSequence, count, firstSlot, leader } of chosen) {
        // A command with a request id may be answered with the slot of an attempt in another session, so
        // `checkRequests` checks that log instead.
        for (let at = 0; at < count && log !== REQUESTS_MACHINE_LOG; at++)
          world.oracle.answer(
            log,
            client,
            session!,
            firstSequence + at,
            firstSlot + at,
            entries.get(firstSequence + at)!,
          );
        tell({ kind: 'chosen', firstSequence, count, firstSlot, leader });
      }
      for (const { firstSequence, count, code, message, outcome, reason } of refused)
        tell({
          kind: 'refused',
          firstSequence,
          count,
          error: new SynodError(codeOf(code), message, OUTCOMES[outcome]).because(parseReason(reason)),
        });
    };
    const stream = new MemoryStream<ProposeStreamResponse, ProposeStreamRequest>({ source: learner.name, onReceived });
    stream.onCancelled(() => {
      if (stream.error instanceof SynodError) tell({ kind: 'broken', error: stream.error });
      else if (stream.error !== undefined) world.fail(stream.error);
    });
    toProposer(() => {
      lives = proposer.watchLife();
      if (session === undefined) world.oracle.proposes(encodeEntry(sessionOpening(client)));
      stream.open((opened) => proposer.serve(opened));
      const protocol = Protocol.PROTOCOL_MULTI;
      stream.write({
        hello: { header: { ...LEARNER_HEADER, id: learner.id }, log, protocol, client: hello.key, session },
        proposals: [],
      });
    });
    return {
      send: (proposals) => {
        toProposer(() => {
          if (!lives()) return;
          const { firstSequence, payloads, acknowledged } = proposals;
          for (const [at, payload] of payloads.entries()) {
            const sequence = firstSequence + at;
            const entry = encodeEntry({ kind: 'command', client, session: session!, sequence, acknowledged, payload });
            entries.set(sequence, entry);
            world.oracle.proposes(entry);
          }
          stream.write({ hello: undefined, proposals: [{ ...proposals, progress: false }] });
        });
      },
      close: () => {
        toProposer(() => {
          stream.cancel();
        });
      },
    };
  }
}
