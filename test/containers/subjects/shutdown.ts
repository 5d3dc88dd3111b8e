import { open, readFile } from 'node:fs/promises';
import type { Test } from '@naru/testkit/tap';
import { runProgram as run, type ProcessCluster } from '@naru/testkit';
import { BUSYBOX_IMAGE } from '../busybox-image.ts';
import { apply, container, networkOf, socketOf } from '../container-cluster.ts';

/** The namespaces, links, routes, mounts, cgroups and processes of the host that are named after the cluster. */
async function leftoversOf({ portBase }: ProcessCluster): Promise<readonly string[]> {
  const list =
    'ip netns; ip -o link; ip route show table all; cat /proc/self/mountinfo; ls -d /sys/fs/cgroup/*/ /sys/fs/cgroup/*/*/; ps -eo args';
  const name = new RegExp(`naru-${portBase}\\b`, 'u');
  return (await run('sh', ['-c', list])).stdout.split('\n').filter((line) => name.test(line));
}

/** The network namespaces of the cluster's pods. Their names do not show which cluster they belong to. */
async function podNamespaces(cluster: ProcessCluster): Promise<readonly string[]> {
  const ofNode = async (node: string): Promise<readonly string[]> => {
    const containers = ['--address', socketOf(cluster, node), '--namespace=k8s.io', 'containers'];
    const ids = (await run('ctr', [...containers, 'list', '--quiet'])).stdout.split('\n').filter(Boolean);
    // The kubelet may be removing the container of a deleted pod.
    const info = async (id: string): Promise<string> =>
      (await run('ctr', [...containers, 'info', id], { allowFailure: true })).stdout;
    return (await Promise.all(ids.map(info))).flatMap((text) => text.match(/cni-[\w-]+/gu) ?? []);
  };
  return [...new Set((await Promise.all(['node-1', 'node-2'].map(ofNode))).flat())];
}

/** Stops the cluster. */
export async function testShutdown(t: Test, cluster: ProcessCluster): Promise<void> {
  const { cgroup, runFolder } = networkOf(cluster);
  await apply(cluster, {
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: { name: 'mounts' },
    spec: {
      terminationGracePeriodSeconds: 1,
      volumes: [{ name: 'cache', emptyDir: { medium: 'Memory' } }],
      containers: [
        container('main', 'sleep 1000', {
          volumeMounts: [
            { name: 'cache', mountPath: '/cache' },
            { name: 'cache', mountPath: '/part', subPath: 'part' },
          ],
        }),
      ],
    },
  });
  await cluster.kubectl('wait', '--for=condition=Ready', 'pod/mounts', '--timeout=60s');
  const namespaces = await podNamespaces(cluster);
  t.ok(namespaces.length > 0);
  t.not((await leftoversOf(cluster)).length, 0);
  // CRI does not list this one.
  const containerd = [`--address=${socketOf(cluster, 'node-1')}`, '--namespace=k8s.io'];
  const places = [`--cgroup=${cgroup}/node-1/stray`, `--runc-root=${runFolder}/node-1/runc`];
  await run('ctr', [...containerd, 'run', '--detach', '--null-io', ...places, BUSYBOX_IMAGE, 'stray', 'sleep', '1000']);
  const uid = await cluster.kubectl('get', 'pod', 'mounts', '-o', 'jsonpath={.metadata.uid}');
  const mounts = (await readFile('/proc/self/mounts', 'utf8')).split(/\s/u);
  const busy = await open(mounts.find((each) => each.includes(uid) && each.endsWith('/cache')) ?? '');
  await t.rejects(cluster.naru('down'), { message: /failed to stop the cluster completely[^]*cache: target is busy/u });
  await busy.close();
  t.match(await cluster.naru('down'), /^stopped$/mu, 'the next `down` completes the shutdown');
  t.same(await leftoversOf(cluster), []);
  const left = (await run('ip', ['netns'])).stdout + (await readFile('/proc/self/mountinfo', 'utf8'));
  t.same(
    namespaces.filter((each) => left.includes(each)),
    [],
  );
  t.notMatch(await readFile('/proc/self/mountinfo', 'utf8'), cluster.dataDir);
}
