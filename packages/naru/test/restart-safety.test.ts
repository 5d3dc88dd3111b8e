import t from '@naru/testkit/tap';
import { blockersOfRestart } from '../src/store/replacement-plan.ts';

await t.test('a restart is blocked only if it loses a quorum that the whole store would keep', (t) => {
  // `+` is up and `-` is down. The first member restarts.
  const cases = {
    '+': '',
    '++': '',
    '+-': '',
    '+++': '',
    '+-+': '1',
    '+--': '1,2',
    '-++': '',
    '--+': '',
    '+++-': '3',
    '++++-': '',
    '+++--': '3,4',
  };
  for (const [states, blockers] of Object.entries(cases)) {
    const voters = states.split('').map((each, i) => ({ name: String(i), isUp: each === '+' }));
    t.equal(blockersOfRestart('0', voters).join(), blockers, states);
  }
  t.strictSame(
    blockersOfRestart(
      'learner',
      ['a', 'b', 'c'].map((name) => ({ name, isUp: name !== 'a' })),
    ),
    [],
  );
  t.end();
});
