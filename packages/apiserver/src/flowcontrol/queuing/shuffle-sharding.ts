/**
 * Shuffle sharding: picks `handSize` distinct queues out of `deckSize` from a flow's hash. Two flows rarely share all their
 * queues, so a flow that floods its own rarely blocks another.
 */
export function dealHand(hash: bigint, deckSize: number, handSize: number): number[] {
  const remainders: number[] = [];
  let rest = hash;
  for (let i = 0; i < handSize; i++) {
    const cards = BigInt(deckSize - i);
    remainders.push(Number(rest % cards));
    rest /= cards;
  }
  // Each remainder is an index into the cards that have not been dealt yet.
  const hand: number[] = [];
  for (const remainder of remainders) {
    let card = remainder;
    for (const taken of hand.toSorted((a, b) => a - b)) if (card >= taken) card++;
    hand.push(card);
  }
  return hand;
}
