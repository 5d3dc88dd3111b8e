import type { Container, PodSpec } from '@naru/api';
import t from '@naru/testkit/tap';
import { unenforcedFields } from '../../src/plan/process-limits.ts';
import { newPod } from './fixtures.ts';

await t.test('each field that the process runtime cannot enforce is listed once', (t) => {
  const token = { name: 'token', readOnly: true, mountPath: '/var/run/secrets/kubernetes.io/serviceaccount' };
  const container: Container = { name: 'c', image: 'i', volumeMounts: [token] };
  const fieldsOf = (spec: Partial<PodSpec>): readonly string[] =>
    unenforcedFields(newPod({ containers: [container], ...spec }));
  t.same(fieldsOf({}), []);
  t.same(fieldsOf({ securityContext: {}, containers: [{ ...container, securityContext: { privileged: false } }] }), []);
  const asked: Container = {
    ...container,
    securityContext: { runAsUser: 0, capabilities: { drop: ['ALL'] } },
    resources: { limits: { cpu: '1' }, requests: { cpu: '1' } },
    volumeMounts: [{ name: 'data', readOnly: true, mountPath: '/data' }],
  };
  t.same(fieldsOf({ securityContext: { runAsUser: 5 }, containers: [asked, asked], hostUsers: false }), [
    'runAsUser',
    'capabilities',
    'resources.limits',
    'volumeMounts.readOnly',
    'hostUsers',
  ]);
  t.end();
});
