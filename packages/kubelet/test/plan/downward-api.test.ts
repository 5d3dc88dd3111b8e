import t from '@naru/testkit/tap';
import { resourceValue } from '../../src/plan/downward-api.ts';
import { newPod } from './fixtures.ts';

await t.test("resourceFieldRef rounds up to its divisor, and falls back to the pod's limit", async (t) => {
  const of = newPod({ containers: [{ name: 'c0', resources: { limits: { cpu: '1500m', memory: '65Mi' } } }] });
  const facts = { pod: of, podIPs: [], hostIPs: [], allocatable: { memory: '2Gi' } };
  const value = (resource: string, divisor?: string) =>
    resourceValue(facts, { resource, divisor, containerName: 'c0' });
  t.equal(value('limits.cpu'), '2');
  t.equal(value('limits.cpu', '1m'), '1500');
  t.equal(value('limits.memory', '1Mi'), '65');
  t.equal(value('requests.memory'), '0');
  t.equal(value('limits.'), undefined);
  const limited = newPod({ containers: [{ name: 'c0' }], resources: { limits: { memory: '1Ki' } } });
  const ofPod = resourceValue({ ...facts, pod: limited }, { resource: 'limits.memory', containerName: 'c0' });
  t.equal(ofPod, '1024', "a container without a limit reports the pod's");
});
