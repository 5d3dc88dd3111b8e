/** Windows of watch caches and the store's history fill for two minutes, after a start that may be at the end of a round. */
const WARM_UP_ROUNDS = 3;
const ROUNDS_MIN = 6;
const GROWTH = 1.2;
const GROWTH_MIB = 24;

/**
 * Finds memory leaks: processes that, after the warm-up, use clearly more memory in every round of the last third than in any round of the
 * first. Each key identifies one lifetime of a process.
 */
export function growing(rounds: readonly ReadonlyMap<string, number>[]): string[] {
  return [...(rounds.at(-1)?.keys() ?? [])].flatMap((name) => {
    const sizes = rounds.flatMap((each) => each.get(name) ?? []).slice(WARM_UP_ROUNDS);
    if (sizes.length < ROUNDS_MIN) return [];
    const third = Math.floor(sizes.length / 3);
    const before = Math.max(...sizes.slice(0, third));
    const now = Math.min(...sizes.slice(-third));
    return now > before * GROWTH + GROWTH_MIB
      ? [`${name} grows: ${sizes.map((each) => each.toFixed(0)).join(', ')} MiB`]
      : [];
  });
}
