import type { Test } from '@naru/testkit/tap';
import { eventually, type ProcessCluster } from '@naru/testkit';
import { machineLimits } from '../../../scripts/machine-limits.ts';
import { BUSYBOX_IMAGE } from '../busybox-image.ts';
import { apply, container } from '../container-cluster.ts';

export async function testPods(t: Test, cluster: ProcessCluster): Promise<void> {
  await t.test('the security context, limits and volumes of a pod apply in its container', async (t) => {
    const script = [
      'id -u; id -G; hostname; grep example /etc/hosts',
      'cat /sys/fs/cgroup/memory/memory.limit_in_bytes /sys/fs/cgroup/memory.max 2>/dev/null',
      'touch /x 2>/dev/null || echo read-only; touch /cache/x && grep -c " /cache tmpfs" /proc/mounts',
      'touch /data/x && stat -c %g /data/x; cat /part/key; stat -c %a:%u /var/run/secrets/kubernetes.io/serviceaccount/token -L',
      'test -s /var/run/secrets/kubernetes.io/serviceaccount/token && cat /proc/1/status | grep CapEff',
      'echo said > /dev/termination-log',
    ].join('; ');
    await apply(
      cluster,
      {
        apiVersion: 'v1',
        kind: 'ConfigMap',
        metadata: { name: 'parts' },
        data: { key: 'of it\n' },
      },
      {
        apiVersion: 'v1',
        kind: 'PersistentVolumeClaim',
        metadata: { name: 'data' },
        spec: { accessModes: ['ReadWriteOnce'], resources: { requests: { storage: '1Mi' } } },
      },
      {
        apiVersion: 'v1',
        kind: 'Pod',
        metadata: { name: 'strict' },
        spec: {
          restartPolicy: 'Never',
          hostname: 'own-name',
          hostAliases: [{ ip: '10.1.2.3', hostnames: ['example.test'] }],
          securityContext: { runAsUser: 1234, runAsGroup: 1235, fsGroup: 1236, runAsNonRoot: true },
          volumes: [
            { name: 'cache', emptyDir: { medium: 'Memory', sizeLimit: '1Mi' } },
            { name: 'parts', configMap: { name: 'parts' } },
            { name: 'data', persistentVolumeClaim: { claimName: 'data' } },
          ],
          containers: [
            container('main', script, {
              resources: { limits: { memory: '16Mi' } },
              securityContext: { readOnlyRootFilesystem: true, capabilities: { drop: ['ALL'] } },
              volumeMounts: [
                { name: 'cache', mountPath: '/cache' },
                { name: 'parts', mountPath: '/part/key', subPath: 'key' },
                { name: 'data', mountPath: '/data' },
              ],
            }),
          ],
        },
      },
    );
    await cluster.kubectl('wait', '--for=jsonpath={.status.phase}=Succeeded', 'pod/strict', '--timeout=60s');
    t.same((await cluster.kubectl('logs', 'strict')).trim().split('\n'), [
      '1234',
      '1235 1236',
      'own-name',
      '10.1.2.3\texample.test',
      String(16 * 1024 * 1024),
      'read-only',
      '1',
      '1236',
      'of it',
      '640:1234',
      'CapEff:\t0000000000000000',
    ]);
    const message = 'jsonpath={.status.containerStatuses[0].state.terminated.message}';
    t.equal((await cluster.kubectl('get', 'pod', 'strict', '-o', message)).trim(), 'said');
  });

  await t.test(
    'image volumes, user namespaces and strict groups work, or the pod reports that the runtime lacks them',
    async (t) => {
      const newPod = (name: string, spec: object): object => ({
        apiVersion: 'v1',
        kind: 'Pod',
        metadata: { name },
        spec: { restartPolicy: 'Never', ...spec },
      });
      const script = [
        'read first own length < /proc/self/uid_map; test $own -gt 0 && echo $first $length; id -G',
        'cat /part/key; touch /data/y /cache/y /scratch/y; stat -c %u:%g /data/y /cache/y /scratch/y',
        'test -s /var/run/secrets/kubernetes.io/serviceaccount/token && ls /image/bin/busybox',
        'touch /image/x 2>/dev/null || echo read-only; echo said > /dev/termination-log',
      ].join('; ');
      const ofImage = { name: 'image', image: { reference: BUSYBOX_IMAGE } };
      const mountsImage = [{ name: 'image', mountPath: '/image' }];
      await apply(
        cluster,
        newPod('own-image', {
          volumes: [ofImage],
          containers: [container('main', 'ls /image', { volumeMounts: mountsImage })],
        }),
        newPod('own-users', {
          hostUsers: false,
          securityContext: { fsGroup: 1236, supplementalGroupsPolicy: 'Merge' },
          volumes: [
            ofImage,
            { name: 'cache', emptyDir: { medium: 'Memory', sizeLimit: '1Mi' } },
            { name: 'scratch', emptyDir: {} },
            { name: 'parts', configMap: { name: 'parts' } },
            { name: 'data', persistentVolumeClaim: { claimName: 'data' } },
          ],
          containers: [
            container('main', script, {
              volumeMounts: [
                ...mountsImage,
                { name: 'cache', mountPath: '/cache' },
                { name: 'scratch', mountPath: '/scratch' },
                { name: 'parts', mountPath: '/part/key', subPath: 'key' },
                { name: 'data', mountPath: '/data' },
              ],
            }),
          ],
        }),
        newPod('all-read-only', {
          volumes: [{ name: 'scratch', emptyDir: {} }],
          containers: [
            container('main', 'touch /scratch/x 2>/dev/null || echo read-only', {
              volumeMounts: [{ name: 'scratch', mountPath: '/scratch', readOnly: true, recursiveReadOnly: 'Enabled' }],
            }),
          ],
        }),
        newPod('strict-groups', {
          securityContext: { supplementalGroupsPolicy: 'Strict', supplementalGroups: [7] },
          containers: [container('main', 'id -G')],
        }),
      );
      const names = ['own-image', 'own-users', 'all-read-only', 'strict-groups'];
      const status = async (name: string, path: string): Promise<string> =>
        await cluster.kubectl('get', 'pod', name, '-o', `jsonpath={.status.${path}}`);
      const handlers = 'jsonpath={.status.runtimeHandlers[?(@.name=="")].features.userNamespaces}';
      const isSupported = (await cluster.kubectl('get', 'node', 'node-1', '-o', handlers)) === 'true';
      await t.test(
        'the pods that use these features succeed',
        { skip: !isSupported && machineLimits.containerd2 },
        async (t) => {
          for (const name of names)
            await cluster.kubectl('wait', '--for=jsonpath={.status.phase}=Succeeded', `pod/${name}`, '--timeout=90s');
          t.match(await cluster.kubectl('logs', 'own-image'), /^bin$/mu);
          t.same((await cluster.kubectl('logs', 'own-users')).trim().split('\n'), [
            '0 65536',
            '0 1236',
            'of it',
            '0:1236',
            '0:1236',
            '0:1236',
            '/image/bin/busybox',
            'read-only',
          ]);
          t.equal((await status('own-users', 'containerStatuses[0].state.terminated.message')).trim(), 'said');
          t.equal((await cluster.kubectl('logs', 'all-read-only')).trim(), 'read-only');
          const isRecursive = 'containerStatuses[0].volumeMounts[?(@.name=="scratch")].recursiveReadOnly';
          t.equal(await status('all-read-only', isRecursive), 'Enabled');
          t.equal((await cluster.kubectl('logs', 'strict-groups')).trim(), '0 7');
          t.equal(await status('strict-groups', 'containerStatuses[0].user.linux.supplementalGroups'), '[0,7]');
        },
      );
      if (!isSupported) {
        const says = async (expected: string, ask: () => Promise<string>): Promise<void> => {
          await eventually(async () => {
            const said = await ask();
            if (!said.includes(expected)) throw new Error(`expected ${expected}, got ${said}`);
          });
          t.pass(expected);
        };
        const ofUsers = ['get', 'events', '--field-selector=involvedObject.name=own-users'];
        const waiting = 'containerStatuses[0].state.waiting.reason';
        await says('CreateContainerError', async () => await status('own-image', waiting));
        await says('CreateContainerConfigError', async () => await status('all-read-only', waiting));
        await says('runtime does not support user namespaces', async () => await cluster.kubectl(...ofUsers));
        await says('SupplementalGroupsPolicyNotSupported', async () => await status('strict-groups', 'reason'));
      }
      await cluster.kubectl('delete', 'pod', ...names, '--now');
    },
  );

  await t.test('a container is resized in place', async (t) => {
    const resources = (cpu: string, memory: string): object => ({ limits: { cpu, memory }, requests: { cpu, memory } });
    const resizable = container('main', 'trap exit TERM; while :; do sleep 1; done', {
      resources: resources('100m', '16Mi'),
    });
    await apply(cluster, {
      apiVersion: 'v1',
      kind: 'Pod',
      metadata: { name: 'grows' },
      spec: { containers: [resizable] },
    });
    await cluster.kubectl('wait', '--for=condition=Ready', 'pod/grows', '--timeout=60s');
    const read =
      'cd /sys/fs/cgroup; cat memory/memory.limit_in_bytes memory.max cpu/cpu.cfs_quota_us cpu.max 2>/dev/null; true';
    for (const [cpu, memory, quota, bytes] of [
      ['200m', '64Mi', 20_000, 64 * 1024 * 1024],
      ['50m', '8Mi', 5000, 8 * 1024 * 1024],
    ] as const) {
      const patch = JSON.stringify({ spec: { containers: [{ name: 'main', resources: resources(cpu, memory) }] } });
      await cluster.kubectl('patch', 'pod', 'grows', '--subresource=resize', '--patch', patch);
      const given = `jsonpath={.status.containerStatuses[0].resources.limits.memory}=${memory}`;
      await cluster.kubectl('wait', `--for=${given}`, 'pod/grows', '--timeout=30s');
      const [limit, share] = (await cluster.kubectl('exec', 'grows', '--', 'sh', '-c', read)).trim().split('\n');
      t.equal(limit, String(bytes));
      t.match(share, new RegExp(`^${quota}\\b`, 'u'));
    }
    const restarts = 'jsonpath={.status.containerStatuses[0].restartCount}';
    t.equal(await cluster.kubectl('get', 'pod', 'grows', '-o', restarts), '0');
  });
}
