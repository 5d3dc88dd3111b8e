import { cronJobs, pods } from '@naru/api';
import t from '@naru/testkit/tap';
import { denyPrivileged } from '../../src/admission/deny-privileged.ts';
import { admit, cluster, newPod, type AdmissionRequest } from '../admission-fixture.ts';
import { refusalOf } from '../object-fixture.ts';

const privileged = [{ name: 'x', image: 'i', securityContext: { privileged: true } }];

await t.test('--allow-privileged=false rejects privileged containers of every type, also in templates', async (t) => {
  const cronJob = {
    metadata: { name: 'j' },
    spec: { jobTemplate: { spec: { template: newPod({ containers: privileged }) } } },
  };
  const cases: readonly (readonly [list: string, AdmissionRequest])[] = [
    ['spec.containers', { resource: pods, object: newPod({ containers: privileged }) }],
    ['spec.initContainers', { resource: pods, object: newPod({ initContainers: privileged }) }],
    [
      'spec.ephemeralContainers',
      {
        resource: pods,
        operation: 'UPDATE',
        subresource: 'ephemeralcontainers',
        object: newPod({ ephemeralContainers: privileged }),
      },
    ],
    ['spec.jobTemplate.spec.template.spec.containers', { resource: cronJobs, object: cronJob }],
  ];
  for (const [list, request] of cases)
    t.match(
      await refusalOf(admit([denyPrivileged], cluster(), request)),
      { code: 422, details: { causes: [{ field: `${list}[0].securityContext.privileged` }] } },
      list,
    );
});

await t.test('--allow-privileged=false admits status updates of an existing privileged pod', async (t) => {
  const object = newPod({ containers: privileged });
  await t.resolves(
    admit([denyPrivileged], cluster(), { resource: pods, operation: 'UPDATE', subresource: 'status', object }),
  );
});
