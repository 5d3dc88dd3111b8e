// The calls that a DRA driver receives, and the Events of its failures. Its devices have no CDI IDs, so any containerd will do.
import { join } from 'node:path';
import type { CoreEvent, Pod } from '@naru/api';
import { eventually } from '@naru/testkit';
import { TestDraDriver } from '../../../packages/kubelet/test/support/test-dra-driver.ts';
import type { KubeletCase } from './kubelet-case.ts';
import { IMAGE, type KubeletCluster } from './kubelet-cluster.ts';

const deadline = { deadlineMs: 180_000 };

async function observe({ cluster, node }: { cluster: KubeletCluster; node: string }): Promise<readonly string[]> {
  const endpoint = join(cluster.hostDirectoryOf(node), 'dra.sock');
  await using gpu = await new TestDraDriver({ endpoint }).start();
  await using nic = await new TestDraDriver({ endpoint: `${endpoint}2`, name: 'nic.test', version: 'v1beta1' }).start();
  const namespace = `/api/v1/namespaces/${node}`;
  const claims = `/apis/resource.k8s.io/v1/namespaces/${node}/resourceclaims`;
  const podPath = `${namespace}/pods/dra`;
  const lines: string[] = [];
  const failsWith = async (part: string): Promise<void> => {
    // Kubernetes' kubelet retries when it syncs the pod.
    await cluster.send('PATCH', podPath, { metadata: { annotations: { awaited: part } } });
    const { type, reason, message } = await eventually(async () => {
      const { items } = await cluster.get<{ readonly items: readonly CoreEvent[] }>(`${namespace}/events`);
      return items.find((each) => each.involvedObject.name === 'dra' && each.message?.includes(part)) ?? false;
    }, deadline);
    lines.push(`${type} ${reason}: ${message}`);
  };

  const drivers = { 'dra-a': gpu, 'dra-b': gpu, 'dra-c': nic };
  const resourceClaims = Object.keys(drivers).map((name) => ({ name, resourceClaimName: name }));
  const containers = [{ name: 'main', image: IMAGE, command: ['true'], resources: { claims: [{ name: 'dra-a' }] } }];
  const spec = { nodeName: node, restartPolicy: 'Never', resourceClaims, containers };
  await cluster.send('POST', `${namespace}/pods`, { metadata: { name: 'dra' }, spec });
  await failsWith('not found');
  const requests = [{ name: 'r', exactly: { deviceClassName: 'any' } }];
  for (const name of Object.keys(drivers))
    await cluster.send('POST', claims, { metadata: { name }, spec: { devices: { requests } } });
  await failsWith('not allowed');
  const { uid } = (await cluster.get<Pod>(podPath)).metadata;
  for (const [name, { info }] of Object.entries(drivers)) {
    const allocation = { devices: { results: [{ request: 'r', driver: info.name, pool: node, device: name }] } };
    const status = { allocation, reservedFor: [{ resource: 'pods', name: 'dra', uid }] };
    await cluster.send('PATCH', `${claims}/${name}/status`, { status });
  }
  await failsWith('gpu.example.com is not registered');
  nic.prepare = () => ({});
  gpu.prepare = async () => await Promise.reject(new Error('crashed'));
  await using _nic = await nic.register(join(cluster.rootOf(node), 'plugins_registry'), 'nic.sock');
  await using _gpu = await gpu.register(join(cluster.rootOf(node), 'plugins_registry'), 'gpu.sock');
  await failsWith('crashed');
  gpu.prepare = ({ name }) => ({ error: name === 'dra-a' ? 'too hot' : '' });
  await failsWith('too hot');
  gpu.prepare = () => undefined;
  await failsWith('skipped');

  gpu.prepare = () => ({});
  gpu.unprepare = () => ({ error: 'busy' });
  const phase = async (): Promise<string | undefined> => (await cluster.get<Pod>(podPath)).status?.phase;
  await eventually(() => gpu.calls.filter((call) => call.startsWith('unprepare')).length > 1, deadline);
  lines.push(`succeeded while unpreparing fails: ${(await phase()) === 'Succeeded'}`);
  gpu.unprepare = () => ({});
  await eventually(async () => (await phase()) === 'Succeeded', deadline);
  // The order of the claims to unprepare is a Go map's.
  const calls = [...gpu.calls, ...nic.calls].map((call) => call.replace('dra-b,dra-a', 'dra-a,dra-b'));
  await cluster.send('DELETE', podPath);
  return [...lines, ...new Set(calls)];
}

export const draCases: readonly KubeletCase[] = [
  {
    name: 'a DRA driver prepares and unprepares claims',
    steps: [{ observe }],
    expected: /fails: false\nprepare dra-a,dra-b\nunprepare dra-a,dra-b\nprepare dra-c\nunprepare dra-c$/u,
  },
];
