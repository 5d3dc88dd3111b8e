import t from '@naru/testkit/tap';
import { spec, container, checkDefaults, checkErrors, checkUpdates } from './strategy-fixture.ts';

await t.test("a Job gets upstream's defaults and a generated selector", (t) => {
  checkDefaults(t, [
    [
      'Job',
      { metadata: { uid: 'u' }, spec: { template: { spec: { restartPolicy: 'Never', containers: [container()] } } } },
      (object) => [spec(object)['completions'], spec(object)['backoffLimit'], spec(object)['selector']],
      [1, 6, { matchLabels: { 'batch.kubernetes.io/controller-uid': 'u' } }],
    ],
  ]);
  t.end();
});

await t.test("invalid Jobs and CronJobs are rejected with upstream's errors", (t) => {
  checkErrors(t, [
    [
      'Job',
      { metadata: { uid: 'u' }, spec: { template: { spec: { containers: [container()] } } } },
      ['spec.template.spec.restartPolicy: Required value: valid values: "OnFailure", "Never"'],
    ],
    [
      'Job',
      {
        metadata: { uid: 'u' },
        spec: {
          selector: { matchLabels: { a: 'b' } },
          template: { metadata: { labels: { a: 'b' } }, spec: { restartPolicy: 'Never', containers: [container()] } },
        },
      },
      [
        'spec.selector: Invalid value: {"matchLabels":{"a":"b","batch.kubernetes.io/controller-uid":"u"}}: `selector` not auto-generated',
      ],
    ],
    [
      'CronJob',
      {
        spec: {
          schedule: '70 * * * *',
          jobTemplate: { spec: { template: { spec: { restartPolicy: 'Never', containers: [container()] } } } },
        },
      },
      ['spec.schedule: Invalid value: "70 * * * *": end of range (70) above maximum (59): 70'],
    ],
  ]);
  t.end();
});

await t.test('the completions of a Job are immutable', (t) => {
  checkUpdates(t, [
    [
      'Job',
      { metadata: { uid: 'u' }, spec: { template: { spec: { restartPolicy: 'Never', containers: [container()] } } } },
      (object) => (spec(object)['completions'] = 2),
      ['spec.completions: Invalid value: 2: field is immutable'],
    ],
  ]);
  t.end();
});
