/**
 * Compares the world `tiny` with the public TLA+ model MCPaxosTiny (tlaplus/Examples, PaxosHowToWinATuringAward): two
 * ballots, two values, three acceptors, no symmetry. A TLA+ state is determined by its set of 1a, 1b, 2a and 2b
 * messages. So each state here is mapped to its "image": the messages sent, ignoring proposers, clients and
 * per-receiver copies.
 */
import { compareBallots, formatBallot, type Ballot } from '#shared/paxos/ballot.ts';
import type { Packet } from './record.ts';
import { valuesIn } from './record.ts';
import { Search, type Result } from './search.ts';
import type { World } from './world.ts';

/** The number of states of MCPaxosTiny, according to its manifest. */
export const TLA_PAXOS_TINY = 3_921;

export interface Comparison {
  readonly result: Result;
  /** The number of distinct images. */
  readonly images: number;
  /**
   * The number of distinct images after removing repeated promises, which report a vote at or above their own ballot.
   * This is the count to compare with MCPaxosTiny.
   */
  readonly common: number;
}

/** Counts the images of a world's states. */
export async function compare(world: World): Promise<Comparison> {
  const images = new Set<string>();
  const common = new Set<string>();
  const onState = (sent: readonly Packet[]): void => {
    images.add(imageOf(sent));
    common.add(imageOf(sent.filter((packet) => !isAnsweredAgain(packet))));
  };
  const search: Search = new Search(world, {
    statesMax: 1e6,
    symmetry: false,
    onProgress: () => undefined,
    onState: (state) => {
      onState(search.network.get(state.sent));
    },
  });
  const result = await search.run();
  return { result, images: images.size, common: common.size };
}

function imageOf(sent: readonly Packet[]): string {
  const messages = sent.flatMap((packet) => messageOf(packet) ?? []);
  return [...new Set(messages)].sort().join();
}

function messageOf({ from, body }: Packet): string | undefined {
  switch (body.kind) {
    case 'prepare':
      return `1a ${name(body.ballot)}`;
    case 'promised': {
      const votes = body.votes.map(
        (v) => `${name(v.ballot)}=${valuesIn({ ...body, ...v, kind: 'votes', count: 1 }).join()}`,
      );
      return `1b ${from} ${name(body.ballot)} ${votes.join()}`;
    }
    case 'accept':
      return `2a ${name(body.ballot)} ${valuesIn(body).join()}`;
    case 'votes':
      return `2b ${from} ${name(body.ballot)} ${valuesIn(body).join()}`;
    default:
      return undefined;
  }
}

function name(ballot: Ballot): string {
  return formatBallot(ballot);
}

function isAnsweredAgain({ body }: Packet): boolean {
  return body.kind === 'promised' && body.votes.some((vote) => compareBallots(vote.ballot, body.ballot) >= 0);
}
