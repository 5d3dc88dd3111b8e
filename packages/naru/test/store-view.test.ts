import t from '@naru/testkit/tap';
import { describeStore, type MemberView } from '../src/store/observer/store-view.ts';

const member = (name: string, state: 'leads' | 'follows' | 'down', term = 3): MemberView => {
  return { name, up: state !== 'down', leads: state === 'leads', term };
};

await t.test('describeStore summarizes the leader, the members that are down, and the writes', async (t) => {
  const [kv1, kv2, kv3] = [member('kv-1', 'follows'), member('kv-2', 'down'), member('kv-3', 'leads')];
  t.equal(describeStore({ members: [kv1, kv3] }), 'kv-3 is the leader (term 3) · 2 of 2 members are up');
  t.equal(
    describeStore({ members: [kv1, kv2, kv3], writes: { state: 'succeed', longestGapMs: 210 } }),
    'kv-3 is the leader (term 3) · kv-2 is down · writes succeed, longest gap 0.2 s',
  );
  t.equal(
    describeStore({ members: [kv2, kv1, { ...kv2, name: 'kv-3' }], writes: { state: 'wait', longestGapMs: 0 } }),
    'the store has no leader · kv-2 and kv-3 are down · writes are blocked',
  );
  const cutOff = member('kv-1', 'leads', 2);
  t.match(
    describeStore({ members: [cutOff, kv3] }),
    /^kv-3 is the leader \(term 3\)/u,
    'the leader of the highest term is reported',
  );
});
