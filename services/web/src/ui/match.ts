const fold = (text: string) => text.normalize("NFD").replace(/\p{M}/gu, "").toLowerCase();

/**
 * Returns the items whose name contains the query, ignoring case, accents and a leading # or @.
 * Exact matches come first, then names and then words that start with it. Ties keep their order.
 */
export function matchNames<T extends { name: string }>(items: T[], query: string): T[] {
  const wanted = fold(query.trim().replace(/^[#@]/, ""));
  const rank = (name: string) => {
    if (name === wanted) return 0;
    if (name.startsWith(wanted)) return 1;
    if (name.split(/[\s_-]/).some((word) => word.startsWith(wanted))) return 2;
    return name.includes(wanted) ? 3 : -1;
  };
  return items
    .map((item) => ({ item, rank: rank(fold(item.name)) }))
    .filter((match) => match.rank >= 0)
    .sort((a, b) => a.rank - b.rank)
    .map(({ item }) => item);
}
