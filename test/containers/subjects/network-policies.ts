// NetworkPolicies at the moments when the rules could lag behind the pods.
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { Test } from '@naru/testkit/tap';
import { eventually, runProgram, type ProcessCluster } from '@naru/testkit';
import { apply, container, field } from '../container-cluster.ts';

const patient = { deadlineMs: 120_000 };

const pod = (name: string, app: string, script: string, spec: object = {}): object => ({
  apiVersion: 'v1',
  kind: 'Pod',
  metadata: { name, labels: { app } },
  spec: {
    nodeName: 'node-1',
    restartPolicy: 'Never',
    terminationGracePeriodSeconds: 1,
    containers: [container('c', script)],
    ...spec,
  },
});
const policy = (name: string, app: string, spec: object): object => ({
  apiVersion: 'networking.k8s.io/v1',
  kind: 'NetworkPolicy',
  metadata: { name },
  spec: { podSelector: { matchLabels: { app } }, ...spec },
});
const probe = (host: string, seconds = 2): string =>
  `timeout ${seconds} wget -q -O /dev/null 'http://${host}:8080/hosts' 2>/dev/null && echo reached || echo blocked`;
const SERVE = 'httpd -f -p 8080 -h /etc';

export async function testNetworkPolicies(t: Test, cluster: ProcessCluster): Promise<void> {
  const inPod = async (name: string, script: string): Promise<string> =>
    (await cluster.kubectl('exec', name, '--', 'sh', '-c', script)).trim();
  const onNode = async (...command: readonly string[]): Promise<string> =>
    (await runProgram('nsenter', [`--net=/run/netns/naru-${cluster.portBase}-node-1`, ...command])).stdout;
  const waitFor = async (phase: string, ...pods: readonly string[]): Promise<string> =>
    await cluster.kubectl('wait', `--for=jsonpath={.status.phase}=${phase}`, '--timeout=120s', 'pod', ...pods);

  await apply(cluster, pod('server', 'server', SERVE), pod('free', 'free', SERVE), pod('locked', 'locked', SERVE), {
    apiVersion: 'v1',
    kind: 'Service',
    metadata: { name: 'server' },
    spec: { selector: { app: 'server' }, ports: [{ port: 8080 }] },
  });
  await waitFor('Running', 'server', 'free', 'locked');
  const service = await field(cluster, 'service/server', '.spec.clusterIP');
  const locked = await field(cluster, 'pod/locked', '.status.podIP');
  const reaches = async (name: string, host: string): Promise<boolean> =>
    (await inPod(name, probe(host))) === 'reached';
  await eventually(async () => await reaches('free', service), patient);

  await t.test("a pod cannot spoof another pod's IP or MAC address", async (t) => {
    // NET_ADMIN lets ordinary programs send the frames that NET_RAW allows.
    const securityContext = { capabilities: { add: ['NET_ADMIN'] } };
    await apply(cluster, pod('forger', 'free', '', { containers: [container('c', 'sleep 600', { securityContext })] }));
    await waitFor('Running', 'forger');
    const target = await field(cluster, 'pod/free', '.status.podIP');
    const echoes = async (): Promise<number> =>
      Number(
        await inPod(
          'free',
          `awk '/^Icmp:/ { if (n) print $n; else for (n = 1; $n != "InEchos"; n++); }' /proc/net/snmp`,
        ),
      );
    const arrives = async (setUp: string, options = ''): Promise<boolean> => {
      const before = await echoes();
      await inPod('forger', `${setUp} && (ping -c 1 -W 1 ${options} ${target} || true)`);
      return (await echoes()) > before;
    };
    const mac = await inPod('locked', 'cat /sys/class/net/eth0/address');
    const own = await inPod('forger', 'cat /sys/class/net/eth0/address');
    t.ok(await arrives('true'), "packets from the pod's own address arrive");
    t.notOk(
      await arrives(`ip addr add ${locked}/32 dev eth0`, `-I ${locked}`),
      'packets with a spoofed IP address are dropped',
    );
    await inPod('forger', `arping -c 1 -w 1 -I eth0 -s ${locked} ${target} || true`);
    t.notMatch(await inPod('free', `grep '^${locked} ' /proc/net/arp || true`), own, 'spoofed ARP packets are dropped');
    t.notOk(await arrives(`ip link set eth0 address ${mac}`), 'packets with a spoofed MAC address are dropped');
    await cluster.kubectl('delete', 'pod', 'forger');
  });

  await t.test('a pod with a deny-all policy is unreachable at its link-local address', async (t) => {
    const [, address] = /inet6 (fe80[^/]+)/u.exec(await inPod('locked', 'ip -6 addr show dev eth0')) ?? [];
    const linkLocal = `[${address}%eth0]`;
    await eventually(async () => await reaches('free', linkLocal), patient);
    await apply(cluster, policy('nothing', 'locked', { policyTypes: ['Ingress', 'Egress'] }));
    await eventually(async () => !(await reaches('free', locked)), patient);
    await eventually(async () => !(await reaches('free', linkLocal)), patient);
    t.ok(await eventually(async () => await reaches('free', service), patient), 'other pods are unaffected');
  });

  await t.test('new pods are isolated from their first packet, and unrestricted ones connect at once', async (t) => {
    const nodeOf = (i: number): object => ({ nodeName: `node-${1 + (i % 2)}` });
    const initContainers = [container('init', probe(service, 60))];
    const free = [0, 1].map((i) => pod(`first-${i}`, 'first', 'true', { ...nodeOf(i), initContainers }));
    const template = {
      metadata: { labels: { app: 'client' } },
      spec: { restartPolicy: 'Never', containers: [container('c', probe(service, 1))] },
    };
    await apply(cluster, policy('no-egress', 'client', { policyTypes: ['Egress'] }), ...free, {
      apiVersion: 'batch/v1',
      kind: 'Job',
      metadata: { name: 'clients' },
      spec: { completions: 20, parallelism: 10, template },
    });
    await eventually(async () => (await field(cluster, 'job/clients', '.status.succeeded')) === '20', {
      deadlineMs: 300_000,
    });
    const logs = async (...args: readonly string[]): Promise<string[]> =>
      (await cluster.kubectl('logs', ...args)).trim().split('\n');
    t.same(
      await logs('-l=app=client'),
      Array.from({ length: 20 }, () => 'blocked'),
    );
    await waitFor('Succeeded', '-l=app=first');
    t.same(await logs('-l=app=first', '-c=init'), ['reached', 'reached']);
  });

  await t.test("a pod that reuses an address gets neither its predecessor's rules nor its flows", async (t) => {
    await apply(cluster, pod('former', 'free', `${probe(service, 60)}; sleep 600`));
    await waitFor('Running', 'former');
    const address = await field(cluster, 'pod/former', '.status.podIP');
    await onNode('conntrack', ...`-I -p udp -s ${address} -d ${locked} --sport 7 --dport 7 -t 600`.split(' '));
    // The rules now go on treating the address as unrestricted.
    await cluster.naru('kill', 'kube-proxy-1');
    await cluster.kubectl('delete', 'pod', 'former');
    const previous = address.replace(/\d+$/u, (last) => String(Number(last) - 1));
    await writeFile(join(cluster.dataDir, 'containerd-1', 'addresses', 'naru', 'last_reserved_ip.0'), previous);
    await apply(cluster, pod('heir', 'client', `${probe(service)}; sleep 600`));
    t.equal(
      await eventually(async () => (await field(cluster, 'pod/heir', '.status.podIP')) || false, patient),
      address,
    );
    // A later pod that need not wait has run to its end by now.
    await apply(cluster, pod('witness', 'free', 'true', { hostNetwork: true }));
    await waitFor('Succeeded', 'witness');
    t.equal(await field(cluster, 'pod/heir', '.status.phase'), 'Pending');
    await cluster.naru('restart', 'kube-proxy-1');
    t.equal(await eventually(async () => (await cluster.kubectl('logs', 'heir')).trim() || false, patient), 'blocked');
    t.notMatch(await onNode('conntrack', '-L'), 'sport=7 ');
  });
}
