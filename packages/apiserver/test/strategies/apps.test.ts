import t from '@naru/testkit/tap';
import {
  create,
  spec,
  container,
  labels,
  workload,
  type Json,
  checkDefaults,
  checkErrors,
  checkUpdates,
} from './strategy-fixture.ts';

await t.test("workloads get upstream's defaults", (t) => {
  checkDefaults(t, [
    [
      'Deployment',
      workload(),
      (object) => ({ ...spec(object), selector: undefined, template: undefined }),
      {
        selector: undefined,
        template: undefined,
        replicas: 1,
        strategy: { type: 'RollingUpdate', rollingUpdate: { maxUnavailable: '25%', maxSurge: '25%' } },
        revisionHistoryLimit: 10,
        progressDeadlineSeconds: 600,
      },
    ],
    [
      'Deployment',
      workload({ strategy: { type: 'Recreate' } }),
      (object) => spec(object)['strategy'],
      { type: 'Recreate' },
    ],
    [
      'DaemonSet',
      workload(),
      (object) => spec(object)['updateStrategy'],
      { type: 'RollingUpdate', rollingUpdate: { maxUnavailable: 1, maxSurge: 0 } },
    ],
    [
      'StatefulSet',
      workload({ serviceName: 's' }),
      (object) => [spec(object)['podManagementPolicy'], spec(object)['updateStrategy']],
      ['OrderedReady', { type: 'RollingUpdate', rollingUpdate: { partition: 0, maxUnavailable: 1 } }],
    ],
  ]);
  t.end();
});

await t.test("invalid workloads are rejected with upstream's errors", (t) => {
  checkErrors(t, [
    [
      'Deployment',
      {},
      [
        'spec.selector: Required value',
        'spec.template.metadata.labels: Invalid value: null: `selector` does not match template `labels`',
        'spec.template.spec.containers: Required value',
      ],
    ],
    [
      'DaemonSet',
      {},
      [
        'spec.template.metadata.labels: Invalid value: null: `selector` does not match template `labels`',
        'spec.template.spec.containers: Required value',
      ],
    ],
    [
      'Deployment',
      workload({ strategy: { type: 'Some' } }),
      ['spec.strategy: Unsupported value: {"type":"Some"}: supported values: "Recreate", "RollingUpdate"'],
    ],
    [
      'Deployment',
      {
        spec: {
          selector: { matchLabels: { a: 'b' } },
          template: { metadata: { labels }, spec: { containers: [container()] } },
        },
      },
      ['spec.template.metadata.labels: Invalid value: {"app":"web"}: `selector` does not match template `labels`'],
    ],
    [
      'Deployment',
      workload({ selector: { matchExpressions: [{ key: 'app', operator: 'Is' }] } }),
      ['spec.selector.matchExpressions[0].operator: Invalid value: "Is": not a valid selector operator'],
    ],
    [
      'Deployment',
      workload({ replicas: -1 }),
      ['spec.replicas: Invalid value: -1: must be greater than or equal to 0'],
    ],
    [
      'Deployment',
      workload({}, { containers: [container()], restartPolicy: 'Never' }),
      ['spec.template.spec.restartPolicy: Unsupported value: "Never": supported values: "Always"'],
    ],
    [
      'Deployment',
      workload({ strategy: { type: 'Recreate', rollingUpdate: { maxSurge: 1 } } }),
      ["spec.strategy.rollingUpdate: Forbidden: may not be specified when strategy `type` is 'Recreate'"],
    ],
    [
      'Deployment',
      workload({ strategy: { rollingUpdate: { maxSurge: 0, maxUnavailable: 0 } } }),
      ['spec.strategy.rollingUpdate.maxUnavailable: Invalid value: 0: may not be 0 when `maxSurge` is 0'],
    ],
    [
      'Deployment',
      workload({}, { containers: [container({ image: '' })] }),
      ['spec.template.spec.containers[0].image: Required value'],
    ],
    ['ControllerRevision', { revision: 1 }, ['data: Required value: data is mandatory']],
  ]);
  t.end();
});

await t.test('updates of workloads may change only mutable fields', (t) => {
  checkUpdates(t, [
    ['Deployment', workload(), (object) => (spec(object)['replicas'] = 5), []],
    [
      'Deployment',
      workload(),
      (object) => {
        spec(object)['selector'] = { matchLabels: { app: 'web', tier: 'a' } };
        (spec(object)['template'] as Json)['metadata'] = { labels: { app: 'web', tier: 'a' } };
      },
      ['spec.selector: Invalid value: {"matchLabels":{"app":"web","tier":"a"}}: field is immutable'],
    ],
    [
      'StatefulSet',
      workload({ serviceName: 's' }),
      (object) => (spec(object)['serviceName'] = 't'),
      [
        "spec: Forbidden: updates to statefulset spec for fields other than 'replicas', 'ordinals', 'template', 'updateStrategy', 'revisionHistoryLimit', 'persistentVolumeClaimRetentionPolicy' and 'minReadySeconds' are forbidden",
      ],
    ],
  ]);
  t.end();
});

await t.test('the containers of a StatefulSet may mount its volume claim templates', async (t) => {
  const claim = (name: string): Json => ({
    metadata: { name },
    spec: { accessModes: ['ReadWriteOnce'], resources: { requests: { storage: '1Gi' } } },
  });
  const mounts = (...names: string[]): Json =>
    container({ volumeMounts: names.map((name) => ({ name, mountPath: `/${name}` })) });
  const set = (fields: Json, podSpec: Json): string[] =>
    create('StatefulSet', workload({ serviceName: 'db', ...fields }, podSpec)).errors;
  const volumes = [{ name: 'tmp', emptyDir: {} }];
  const claims = { volumeClaimTemplates: [claim('data'), claim('wal')] };

  t.same(set(claims, { containers: [mounts('data', 'wal', 'tmp')], volumes }), []);
  t.same(set(claims, { initContainers: [{ ...mounts('data'), name: 'i' }], containers: [container()] }), []);
  t.same(set(claims, { containers: [mounts('data', 'other')] }), [
    'spec.template.spec.containers[0].volumeMounts[1].name: Not found: "other"',
  ]);
  // The controller writes over both.
  const overwritten = { volumes: [{ name: 'data', secret: {} }], hostname: 'A', subdomain: 'B' };
  t.same(set(claims, { containers: [mounts('data')], ...overwritten }), []);
  t.same(set({ volumeClaimTemplates: [{ metadata: { name: 'data' }, spec: {} }] }, { containers: [mounts('data')] }), [
    'spec.volumeClaimTemplates[0].spec.accessModes: Required value: at least 1 access mode is required',
    'spec.volumeClaimTemplates[0].spec.resources[storage]: Required value',
  ]);
});
