import t from '@naru/testkit/tap';
import { checkErrors, create, spec, type Json } from './strategy-fixture.ts';

const scaler = (fields: Json): Json => ({
  spec: { maxReplicas: 2, scaleTargetRef: { apiVersion: 'apps/v1', kind: 'Deployment', name: 'w' }, ...fields },
});

await t.test('an autoscaler defaults its scaling behavior', (t) => {
  const { object } = create('HorizontalPodAutoscaler', scaler({ behavior: { scaleDown: {} } }));
  const percent = { type: 'Percent', value: 100, periodSeconds: 15 };
  t.same(spec(object)['behavior'], {
    scaleDown: { selectPolicy: 'Max', policies: [percent] },
    scaleUp: {
      stabilizationWindowSeconds: 0,
      selectPolicy: 'Max',
      policies: [{ type: 'Pods', value: 4, periodSeconds: 15 }, percent],
    },
  });
  t.end();
});

await t.test('an autoscaler needs a source for each metric, and the API group of its target', (t) => {
  checkErrors(t, [
    [
      'HorizontalPodAutoscaler',
      scaler({ metrics: [{ type: 'Pods' }] }),
      ['spec.metrics[0].pods: Required value: must populate information for the given metric source'],
    ],
    [
      'HorizontalPodAutoscaler',
      scaler({ scaleTargetRef: { kind: 'Deployment', name: 'w' } }),
      ['spec.scaleTargetRef.apiVersion: Invalid value: "": apiVersion must specify API group'],
    ],
  ]);
  t.end();
});

await t.test("the kind and name of an autoscaler's target must be path segments", (t) => {
  const target = { maxReplicas: 1, scaleTargetRef: { apiVersion: 'apps/v1', kind: 'De/ploy', name: 'w/eb' } };
  t.same(create('HorizontalPodAutoscaler', { spec: target }).errors, [
    `spec.scaleTargetRef.kind: Invalid value: "De/ploy": may not contain '/'`,
    `spec.scaleTargetRef.name: Invalid value: "w/eb": may not contain '/'`,
  ]);
  t.end();
});

const kind = 'HorizontalPodAutoscaler';
const autoscaler = (fields: object) => ({
  spec: { scaleTargetRef: { apiVersion: 'apps/v1', kind: 'Deployment', name: 'd' }, maxReplicas: 2, ...fields },
});

await t.test('minReplicas must be between 1 and maxReplicas', async (t) => {
  checkErrors(t, [
    [kind, autoscaler({ minReplicas: 2 }), []],
    [
      kind,
      autoscaler({ minReplicas: 0 }),
      [
        'spec.metrics: Forbidden: must specify at least one Object or External metric to support scaling to zero replicas',
      ],
    ],
    [
      kind,
      autoscaler({
        minReplicas: 0,
        metrics: [{ type: 'External', external: { metric: { name: 'q' }, target: { type: 'Value', value: '1' } } }],
      }),
      [],
    ],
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
