/** Prepares the namespaces that RootlessKit has created, so that the supervisor can work in them as it does as root. */
import { lstat, mkdir, readFile, unlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { services } from '@naru/api';
import { EventRecorder } from '@naru/client';
import type { Logger } from '@naru/component';
import { LOOPBACK } from '@naru/embedded/cluster-defaults';
import { readOrEmpty, runProgram } from '@naru/node';
import { findLeftovers } from '../../host/processes/process-table.ts';
import { loopbackPorts } from '../../host/registries/registry-hosts.ts';
import { slirp } from '../../spec/address-ranges.ts';
import { containerNetwork } from '../../spec/container-network.ts';
import { HOST_NAME } from '../../spec/host-name.ts';
import { adminClient } from '../../state/admin-client.ts';
import type { NamespacedCluster } from '../place.ts';
import { CGROUP_ROOT, type CgroupSource } from '../../host/delegated-cgroup.ts';
import { PortPublisher, RootlessKitPorts, type Port } from './port-publisher.ts';
import { fixedPorts, stateDirOf } from './rootlesskit.ts';

const EVACUATION_ATTEMPTS = 10;

/** Paths that nodes write to. In a copied-up directory each is a link to the host's file, which only the host's root may write. */
const nodePaths = [
  '/etc/cni',
  '/run/containerd',
  '/run/netns',
  '/run/nri',
  '/run/runc',
  '/run/xtables.lock',
  '/var/lib/cni',
  '/var/lib/containerd',
  '/var/lib/kubelet',
  '/var/log/containers',
  '/var/log/pods',
] as const;

/** Mounts the delegated cgroup as the root. Its processes move to a child, because only then can it enable controllers. */
async function mountDelegatedCgroup(): Promise<void> {
  // The kernel refuses to mount cgroup2 directly on top of itself.
  for (const type of ['tmpfs', 'cgroup2']) await runProgram('mount', ['-t', type, type, CGROUP_ROOT]);
  const read = async (file: string): Promise<readonly string[]> =>
    (await readFile(join(CGROUP_ROOT, file), 'utf8')).match(/\S+/gu) ?? [];
  const leaf = join(CGROUP_ROOT, 'init');
  await mkdir(leaf, { recursive: true });
  const controllers = (await read('cgroup.controllers')).map((each) => `+${each}`).join(' ');
  for (let attempt = 1; ; attempt++) {
    // A process may exit or fork meanwhile. If one remains, the next write fails.
    for (const pid of await read('cgroup.procs'))
      await writeFile(join(leaf, 'cgroup.procs'), pid).catch(() => undefined);
    try {
      return await writeFile(join(CGROUP_ROOT, 'cgroup.subtree_control'), controllers);
    } catch (error) {
      if (attempt === EVACUATION_ATTEMPTS) throw error;
    }
  }
}

/** Only the supervisor's registry relays may use slirp4netns to reach the host's loopback interface. */
const hostLoopbackRules = (registryPorts: readonly number[]): string => `add table ip naru-host-loopback
delete table ip naru-host-loopback
table ip naru-host-loopback {
  chain forward {
    type filter hook forward priority -1;
    ip daddr ${slirp.dns} meta l4proto { tcp, udp } th dport 53 accept
    ip daddr ${slirp.cidr} reject
  }
  chain output {
    type filter hook output priority -1;
    ${registryPorts.map((port) => `ip daddr ${slirp.host} tcp dport ${port} accept`).join('\n    ')}
    ip daddr ${slirp.host} reject
  }
}`;

/** Names the host in the namespace's copy of /etc. A host without a network has only the address that the rules above refuse. */
async function addHostName(env: NodeJS.ProcessEnv): Promise<void> {
  const [hosts, line] = [readOrEmpty('/etc/hosts'), `${env['NARU_HOST_ADDRESS'] || slirp.host} ${HOST_NAME}\n`];
  // In place, because RootlessKit 2 mounts its copy there.
  if (!hosts.startsWith(line)) await writeFile('/etc/hosts', line + hosts);
}

/** Ports stay published on the host until the result is disposed. */
export async function prepareNamespaces(
  cluster: NamespacedCluster,
  cgroups: CgroupSource,
  logger: Logger,
  env: NodeJS.ProcessEnv,
): Promise<AsyncDisposable> {
  const { options } = cluster;
  for (const path of [...nodePaths, containerNetwork(options).runFolder])
    if ((await lstat(path).catch(() => undefined))?.isSymbolicLink() === true) await unlink(path);
  const isUpgrade = (await findLeftovers(options.dataDir)).length > 0;
  if (cgroups !== 'none' && !isUpgrade) await mountDelegatedCgroup();
  await runProgram('nft', [hostLoopbackRules(loopbackPorts(options.registries ?? {}))]);
  await addHostName(env);
  return new PortPublisher({
    host: new RootlessKitPorts(join(stateDirOf(options.dataDir), 'api.sock')),
    fixed: fixedPorts(cluster).map(({ port }) => port),
    onRefused: async (port, reason) => await reportUnpublishedPort(port, reason, { dataDir: options.dataDir, logger }),
    logger,
  });
}

/** Logs that the host has refused a port. For a NodePort, it also records the event that kube-proxy would, had its own bind failed. */
export async function reportUnpublishedPort(
  { protocol, port }: Port,
  reason: string,
  { dataDir, logger }: { readonly dataDir: string; readonly logger: Logger },
): Promise<void> {
  logger.warn({ protocol, port, reason }, 'cannot publish a port on the host; retrying');
  try {
    await using client = await adminClient(dataDir, undefined);
    const service = (await client.list(services)).items.find(({ spec }) =>
      spec?.ports?.some((each) => each.nodePort === port && each.protocol?.toLowerCase() === protocol),
    );
    if (service === undefined) return;
    await using recorder = new EventRecorder({ client, component: 'naru', logger });
    const message =
      `can't open port ${LOOPBACK}:${port}/${protocol} on the host: ${reason}. ` +
      "Stop the process that uses the port, or change the Service's nodePort; naru retries";
    recorder.event(service, { type: 'Warning', reason: 'FailedToOpenPort', message });
    await recorder.flushed();
  } catch (error) {
    logger.warn({ err: error, port }, 'failed to record an event');
  }
}
