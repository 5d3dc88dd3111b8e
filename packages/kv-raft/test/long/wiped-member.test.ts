// Every combination of the case in system/lost-log.test.ts.
import t from '@naru/testkit/tap';
import { checkWipedMember } from '../system/wiped-member.ts';

const names = ['a', 'b', 'c'];

for (const lagging of names)
  await t.test(`a write that ${lagging} missed survives the loss of another member’s data directory`, async (t) => {
    const wiped = names.filter((each) => each !== lagging);
    await checkWipedMember(t, { lagging, wiped, states: ['new', 'existing'] });
  });
