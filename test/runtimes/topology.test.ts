// The network topology cases in each mode of kube-proxy, on one cluster that changes from mode to mode.
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from '@naru/testkit/tap';
import { reservePortBase } from '@naru/testkit';
import { machineLimits } from '../../scripts/machine-limits.ts';
import { hasIpvs } from '../../scripts/programs.ts';
import { networkOf, SLOWNESS, startContainerCluster } from '../containers/container-cluster.ts';
import { startTopology } from '../containers/subjects/topology.ts';

/** Those given as arguments, else all. */
const modes = process.argv.length > 2 ? process.argv.slice(2) : ['userspace', 'iptables', 'ipvs', 'nftables'];
/** Relative to the data directory, which is the working directory of the cluster's processes. */
const CONFIG_FILE = 'kube-proxy.json';
const { portBase } = await reservePortBase();

/** Sets the mode that the nodes' kube-proxies use from their next start. */
function configure(mode: string, dataDir: string): void {
  const configuration = {
    apiVersion: 'kubeproxy.config.k8s.io/v1alpha1',
    kind: 'KubeProxyConfiguration',
    clientConnection: { kubeconfig: join(dataDir, 'kube-proxy.kubeconfig') },
    clusterCIDR: networkOf({ portBase }).podCidr,
    mode,
  };
  writeFileSync(join(dataDir, CONFIG_FILE), JSON.stringify(configuration));
}

const cluster = await startContainerCluster(t, {
  portBase,
  commandTimeoutMs: 120_000 * SLOWNESS,
  prepare: (dataDir) => configure(modes[0] ?? '', dataDir),
  flags: [
    `--extra-config=kube-proxy.config=${CONFIG_FILE}`,
    // An emulated machine may be too slow for the deadlines of Leases.
    '--extra-config=controller-manager.leader-elect=false',
    '--extra-config=scheduler.leader-elect=false',
    `--extra-config=controller-manager.node-monitor-grace-period=${50 * SLOWNESS}s`,
    `--timeout=${120 * SLOWNESS}s`,
  ],
});
const lacksIpvs = process.argv.length === 2 && !(await hasIpvs());

await t.test('hosts, nodes and pods reach Services in every mode', async (t) => {
  const checkMode = await startTopology(t, cluster);
  for (const [i, mode] of modes.entries())
    await t.test(mode, { skip: mode === 'ipvs' && lacksIpvs && machineLimits.ipvs }, async (t) => {
      if (i > 0) {
        configure(mode, cluster.dataDir);
        await Promise.all(['kube-proxy-1', 'kube-proxy-2'].map(async (each) => await cluster.naru('restart', each)));
      }
      await checkMode(t, mode);
    });
});
