/** Checks the responses to writes against what the cluster contains afterwards. */

/** The two clients: `grpc` proposes to a log, and `etcd` puts keys. */
export const CLIENTS = ['grpc', 'etcd'] as const;
export type Client = (typeof CLIENTS)[number];

export interface Held {
  readonly client: Client;
  /** The value that was written. It is unique to this write. */
  readonly value: string;
  /** The write's slot (for `grpc`) or revision (for `etcd`). */
  readonly place: number;
}

export interface Answer extends Omit<Held, 'place'> {
  /** The time of the response, in milliseconds since 1970. */
  readonly at: number;
  /** The slot or revision. Set only if the write was acknowledged. */
  readonly place?: number;
  readonly error?: string;
  /** The outcome of a failed write. `none` guarantees that it had no effect. */
  readonly outcome?: string;
}

export const isAcknowledged = ({ place }: Answer): boolean => place !== undefined;

/** Describes each write that was lost, duplicated, moved, or applied despite outcome `none`. */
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

/**
 * Returns the longest time between two consecutive acknowledgements to a client, in milliseconds. Only gaps that end at
 * `answers[from]` or later count.
 */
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
