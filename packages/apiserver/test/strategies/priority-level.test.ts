import t from '@naru/testkit/tap';
import { priorityLevelConfigurationStrategy } from '../../src/registry/strategies/flowcontrol/priority-and-fairness.ts';
import { objectOf, spec } from './strategy-fixture.ts';

await t.test('a priority level gets the default shares and queues of its type', async (t) => {
  const defaulted = (fields: object): unknown => {
    const object = objectOf('PriorityLevelConfiguration', { spec: fields });
    priorityLevelConfigurationStrategy.applyDefaults?.(object);
    return spec(object);
  };
  t.same(defaulted({ type: 'Exempt', exempt: {} }), {
    type: 'Exempt',
    exempt: { nominalConcurrencyShares: 0, lendablePercent: 0 },
  });
  t.same(defaulted({ type: 'Limited', limited: { limitResponse: { type: 'Queue', queuing: {} } } }), {
    type: 'Limited',
    limited: {
      nominalConcurrencyShares: 30,
      lendablePercent: 0,
      limitResponse: { type: 'Queue', queuing: { queues: 64, handSize: 8, queueLengthLimit: 50 } },
    },
  });
});
