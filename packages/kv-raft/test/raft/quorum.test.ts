import t from '@naru/testkit/tap';
import { voteResult } from '../../src/raft/quorum.ts';

await t.test('a joint election is won with both majorities, and lost once either is out of reach', async (t) => {
  const config = { voters: new Set([1n, 2n, 3n]), votersOutgoing: new Set([3n, 4n, 5n]) };
  // A character for the vote of each member: granted, rejected or missing.
  for (const [text, wanted] of [
    ['yy.yy', 'won'],
    ['yy...', 'pending'],
    ['n..n.', 'pending'],
    ['nn.yy', 'lost'],
    ['yy.nn', 'lost'],
  ] as const) {
    const votes = text.split('').flatMap((vote, i) => (vote === '.' ? [] : [[BigInt(i + 1), vote === 'y'] as const]));
    t.equal(voteResult(config, new Map(votes)), wanted, text);
  }
});
