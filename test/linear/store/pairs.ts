/** Computes a maximum bipartite matching: pairs as many seekers as possible with distinct partners from their lists. */
export function pairs<Seeker, Partner>(fitting: ReadonlyMap<Seeker, readonly Partner[]>): ReadonlyMap<Seeker, Partner> {
  const takenBy = new Map<Partner, Seeker>();
  /** Finds an augmenting path: a seeker may take another's partner if that other seeker can move to a different one. */
  const find = (seeker: Seeker, asked: Set<Partner>): boolean =>
    (fitting.get(seeker) ?? []).some((partner) => {
      if (asked.has(partner)) return false;
      asked.add(partner);
      const other = takenBy.get(partner);
      if (other !== undefined && !find(other, asked)) return false;
      takenBy.set(partner, seeker);
      return true;
    });
  for (const seeker of fitting.keys()) find(seeker, new Set());
  return new Map([...takenBy].map(([partner, seeker]) => [seeker, partner]));
}
