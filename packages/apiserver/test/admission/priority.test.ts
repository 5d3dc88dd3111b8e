import { pods, priorityClasses } from '@naru/api';
import t from '@naru/testkit/tap';
import { priority } from '../../src/admission/priority.ts';
import { admit, cluster, newPod } from '../admission-fixture.ts';

await t.test("a pod may set priority and preemptionPolicy only to its PriorityClass's values", async (t) => {
  const store = cluster().set(priorityClasses, { metadata: { name: 'batch' }, value: 7, preemptionPolicy: 'Never' });
  const create = async (spec: object) =>
    await admit([priority], store, { resource: pods, object: newPod({ priorityClassName: 'batch', ...spec }) });
  const computed = { priority: 7, preemptionPolicy: 'Never' };
  t.match(await create({}), { spec: computed });
  t.match(await create(computed), { spec: computed });
  await t.rejects(create({ priority: 8 }), { code: 403, message: /priority \(8\) must not be .* computed 7 from/u });
  await t.rejects(create({ preemptionPolicy: 'PreemptLowerPriority' }), {
    code: 403,
    message: /PreemptionPolicy \(PreemptLowerPriority\) must not be .* computed Never from/u,
  });
});
