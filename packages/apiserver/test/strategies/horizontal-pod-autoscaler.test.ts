import t from '@naru/testkit/tap';
import { checkErrors } from './strategy-fixture.ts';

const kind = 'HorizontalPodAutoscaler';
const autoscaler = (fields: object) => ({
  spec: { scaleTargetRef: { apiVersion: 'apps/v1', kind: 'Deployment', name: 'd' }, maxReplicas: 2, ...fields },
});

await t.test('minReplicas must be between 1 and maxReplicas', async (t) => {
  checkErrors(t, [
    [kind, autoscaler({ minReplicas: 2 }), []],
    [kind, autoscaler({ minReplicas: 0 }), ['spec.minReplicas: Invalid value: 0: must be greater than or equal to 1']],
    [
      kind,
      autoscaler({ minReplicas: 3 }),
      ['spec.maxReplicas: Invalid value: 2: must be greater than or equal to `minReplicas`'],
    ],
  ]);
});

await t.test('Object, Pods and External metrics each require their own fields', async (t) => {
  const metric = { name: 'requests' };
  const target = { type: 'Value', value: '1' };
  const withMetric = (source: object) => autoscaler({ metrics: [source] });
  const describing = (describedObject: object) =>
    withMetric({ type: 'Object', object: { metric, target, describedObject } });
  const at = 'spec.metrics[0]';
  checkErrors(t, [
    [kind, describing({ kind: 'Service', name: 's' }), []],
    [
      kind,
      describing({}),
      [`${at}.object.describedObject.kind: Required value`, `${at}.object.describedObject.name: Required value`],
    ],
    [
      kind,
      withMetric({ type: 'Pods', pods: { metric, target } }),
      [`${at}.pods.target.averageValue: Required value: must specify a positive target averageValue`],
    ],
    [
      kind,
      withMetric({ type: 'External', external: { metric, target: { ...target, averageValue: '1' } } }),
      [`${at}.external.target.value: Forbidden: may not set both a target value for metric and a per-pod target`],
    ],
  ]);
});
