import type { ResourceClaim, Stored } from '@naru/api';
import t from '@naru/testkit/tap';
import type { DeviceSnapshot } from '../src/framework/plugin.ts';
import { podClaimsOf } from '../src/plugins/dynamic-resources.ts';
import { infoOf } from './fixtures.ts';

await t.test('a pod is unschedulable while its claim names a DeviceClass that does not exist', async (t) => {
  const claim: Stored<ResourceClaim> = {
    apiVersion: 'resource.k8s.io/v1',
    kind: 'ResourceClaim',
    metadata: { name: 'c', namespace: 'default', uid: 'c' },
    spec: { devices: { requests: [{ name: 'r', exactly: { deviceClassName: 'gpu' } }] } },
  };
  const devices: Partial<DeviceSnapshot> = {
    claim: () => claim,
    isBeingAllocated: () => false,
    deviceClass: () => undefined,
  };
  const pod = infoOf({ spec: { resourceClaims: [{ name: 'gpu', resourceClaimName: 'c' }] } });
  t.equal(podClaimsOf(pod, devices as DeviceSnapshot), 'request r: device class gpu does not exist');
});
