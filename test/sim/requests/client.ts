/** A client that uses request ids. It retries each request at random members until it gets an answer. */
import { SynodError } from '#shared/base/errors.ts';
import { requestTag } from '#shared/machine/requests.ts';
import { PROTOCOLS } from '#shared/wire/codec/client.ts';
import { ProposeRequest } from '#shared/wire/gen/synod/v1/proposer_service.ts';
import { MemoryCall } from '../../support/calls.ts';
import type { Prng } from '../../support/prng.ts';
import type { SimLearner } from '../learner.ts';
import type { World } from '../node.ts';
import type { SimProposer } from '../proposer.ts';
import { REQUESTS_LOG, REQUESTS_MACHINE_LOG } from './plan.ts';
import type { RequestDoing } from './plan.ts';

export interface RequestAnswer {
  readonly log: string;
  readonly request: RequestDoing;
  /** Undefined if the request was refused because its id was already used with another value. */
  readonly slot: number | undefined;
  readonly result?: string;
}

export class RequestClient {
  /** The answers to all attempts, including late ones. */
  readonly answers: RequestAnswer[] = [];
  readonly #world: World;
  readonly #open = new Set<RequestDoing>();
  #prng: Prng | undefined;

  constructor(world: World) {
    this.#world = world;
  }

  get isDone(): boolean {
    return this.#open.size === 0;
  }

  send(request: RequestDoing): void {
    const { learners, proposers, network, schedule } = this.#world;
    const prng = (this.#prng ??= this.#world.stream('requests'));
    const timeoutMs = 300 + prng.below(1_000);
    const member = request.way === 'execute' ? prng.pick(learners) : prng.pick(proposers);
    this.#open.add(request);
    network.send('client', member.name, () => member.receive(() => this.#call(member, request, timeoutMs)), true);
    schedule.after(timeoutMs + 100, () => {
      if (this.#open.has(request)) this.send(request);
    });
  }

  #call(member: SimLearner | SimProposer, request: RequestDoing, timeoutMs: number): void {
    const log = member.role === 'learner' ? REQUESTS_MACHINE_LOG : REQUESTS_LOG;
    const hear = (answer: Pick<RequestAnswer, 'slot' | 'result'>): void => {
      this.answers.push({ log, request, ...answer });
      this.#open.delete(request);
    };
    callOnce(member, request, timeoutMs)?.then(hear, (error: unknown) => {
      if (!(error instanceof SynodError)) return this.#world.fail(error);
      this.#world.count(`request: ${error.reason}`);
      if (error.reason === 'request-id-reused') hear({ slot: undefined });
    });
  }
}

function callOnce(
  member: SimLearner | SimProposer,
  { id, payload: text, way }: RequestDoing,
  timeoutMs: number,
): Promise<Pick<RequestAnswer, 'slot' | 'result'>> | undefined {
  const payload = Buffer.from(text);
  if (member.role === 'learner')
    return member
      .executeRequest(payload, requestTag(id, payload), timeoutMs)
      ?.then(({ slot, result }) => ({ slot, result: Buffer.from(result as Uint8Array).toString() }));
  const protocol = PROTOCOLS.indexOf(way as 'multi' | 'fast') as ProposeRequest['protocol'];
  const request = { ...ProposeRequest.decode(new Uint8Array(0)), log: REQUESTS_LOG, payload, protocol, requestId: id };
  return member.calls.propose(request, new MemoryCall({ source: id, timeoutMs })).then(({ slot }) => ({ slot }));
}
