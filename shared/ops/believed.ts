/** Whose word on the configuration counts. Any process of the machine can listen on a free port of a local cluster. */

/** What matters of one answer. */
export interface Teller {
  readonly address: string;
  /** Nobody named the address: something was found to listen there. */
  readonly isGuessed: boolean;
  /** The addresses that it gives for acceptors. */
  readonly names: readonly string[];
}

/** The answers from addresses that were not guessed, and from those that a believed answer names. All, if all were guessed. */
export function believed<T>(answers: readonly T[], tellerOf: (answer: T) => Teller): T[] {
  const tellers = answers.map(tellerOf);
  const known = new Set(tellers.filter(({ isGuessed }) => !isGuessed));
  if (known.size === 0) return [...answers];
  // The loop also visits what it adds.
  for (const { names } of known) for (const each of tellers) if (names.includes(each.address)) known.add(each);
  return answers.filter((_, at) => known.has(tellers[at] as Teller));
}
