/** What is concluded from the answers to writes, and from what the cluster holds afterwards. */

/** `grpc` proposes to a log, and `etcd` puts keys. */
export const CLIENTS = ['grpc', 'etcd'] as const;
export type Client = (typeof CLIENTS)[number];

export interface Held {
  readonly client: Client;
  /** No two writes have the same. */
  readonly value: string;
  /** Its slot, or its revision. */
  readonly place: number;
}

export interface Answer extends Omit<Held, 'place'> {
  /** Milliseconds since 1970. */
  readonly at: number;
  /** Only if it was acknowledged. */
  readonly place?: number;
  readonly error?: string;
  /** `none` if it failed, and is promised to have no effect. */
  readonly outcome?: string;
}

export const isAcknowledged = ({ place }: Answer): boolean => place !== undefined;

/** What is wrong, a sentence each. */
export function faultsOf(answers: readonly Answer[], held: readonly Held[]): string[] {
  const places = new Map<string, number[]>();
  for (const { value, place } of held) places.set(value, [...(places.get(value) ?? []), place]);
  return answers.flatMap(({ value, place, outcome }) => {
    const found = places.get(value) ?? [];
    const where = found.length === 0 ? 'lost' : `at ${found.join(' and ')}`;
    if (found.length > 1) return [`${value} is ${where}`];
    if (outcome === 'none' && found.length > 0) return [`${value} was refused without effect, and is ${where}`];
    return place === undefined || found[0] === place ? [] : [`${value} was acknowledged at ${place}, and is ${where}`];
  });
}

/** The longest time between two acknowledgements of a client, of which the second is `answers[from]` or later. Milliseconds. */
export function longestGap(answers: readonly Answer[], client: Client, from: number): number {
  let longest = 0;
  let last: number | undefined;
  for (const [index, answer] of answers.entries()) {
    if (answer.client !== client || !isAcknowledged(answer)) continue;
    if (index >= from) longest = Math.max(longest, answer.at - (last ?? answer.at));
    last = answer.at;
  }
  return longest;
}
