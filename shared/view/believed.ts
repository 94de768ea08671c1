/** Whose word on the configuration counts. Any process of the machine can listen on a free port of a local cluster. */
import { holdBothQuorums } from '../paxos/membership/belief.ts';
import { isNamed } from '../paxos/membership/configuration.ts';
import type { Configuration } from '../paxos/membership/configuration.ts';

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

/** The configuration that an answer names, and the disk of the acceptor that gave it. */
export interface Claim {
  readonly later: Configuration | undefined;
  readonly disk: string | undefined;
}

/**
 * Without an acceptor's answer that is alone in naming a configuration, unless it is of a member, while a quorum of an earlier one answers from
 * there. After a real change that lasts only a moment, but an acceptor that was removed can name whatever it likes.
 */
export function withoutLoneClaims<T>(answers: readonly T[], claimOf: (answer: T) => Claim): T[] {
  const claims = answers.map(claimOf);
  const naming = ({ id }: Configuration): Claim[] => claims.filter(({ later }) => later?.id === id);
  const works = (earlier: Configuration): boolean =>
    naming(earlier).length > 1 &&
    holdBothQuorums(earlier, (member) => naming(earlier).some(({ disk }) => disk === member.disk));
  const isOverruled = ({ later: named, disk }: Claim): boolean => {
    if (named === undefined || disk === undefined || naming(named).length > 1) return false;
    const isOwnDisk = claims.filter((each) => each.disk === disk).length === 1;
    return claims.some(({ later }) => {
      if (later?.origin !== named.origin || later.number > named.number) return false;
      return works(later) && !(isOwnDisk && isNamed(disk, [later]));
    });
  };
  return answers.filter((_, at) => !isOverruled(claims[at] as Claim));
}
