import { applyStrategicMergePatch } from '@naru/api';
import t from '@naru/testkit/tap';

await t.test('$setElementOrder for a list that the object lacks adds the list, without directives', async (t) => {
  const patch = {
    '$setElementOrder/volumes': [{ name: 'a' }, { name: 'b' }],
    volumes: [{ name: 'a' }, { name: 'b' }, { name: 'c', $patch: 'delete' }],
  };
  t.same(applyStrategicMergePatch({ spec: {} }, { spec: patch }, 'V1Pod'), {
    spec: { volumes: [{ name: 'a' }, { name: 'b' }] },
  });
  t.same(
    applyStrategicMergePatch({ spec: {} }, { spec: { '$setElementOrder/volumes': [{ name: 'a' }] } }, 'V1Pod'),
    { spec: {} },
    'the order alone adds nothing',
  );
});
