// Upstream's kube-proxy and controller manager in place of naru's, on a dual-stack cluster of container nodes.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import t, { containing } from '@naru/testkit/tap';
import { componentMain, eventually, runProgram } from '@naru/testkit';
import { containerNetwork, namespaceFile } from '../../packages/naru/src/spec/container-network.ts';
import { field, startContainerCluster } from '../containers/container-cluster.ts';
import { testIpFamilies } from '../containers/ip-families.ts';
import { withoutUpstream as skip, upstreamProgram } from './upstream-programs.ts';

await t.test("upstream's kube-proxy and controller manager serve both families", { skip }, async (t) => {
  // naru's kube-proxy stays for the routes and NetworkPolicies, which upstream leaves to a CNI plugin. It writes no Service rules.
  const settings = ['kube-proxy.proxy-mode=userspace', 'kube-proxy.nodeport-addresses=127.0.0.1/32'];
  const cluster = await startContainerCluster(t, { flags: ['--ip-family=dual', `--extra-config=${settings.join()}`] });
  const network = containerNetwork({ portBase: cluster.portBase, nodes: 2, ipFamily: 'dual' });
  await using programs = new AsyncDisposableStack();
  const start = (program: string, ...args: readonly string[]): void => {
    const child = spawn(program, args, { stdio: 'ignore' });
    const exited = once(child, 'exit');
    programs.defer(async () => {
      child.kill('SIGKILL');
      await exited;
    });
  };

  await cluster.naru('pause', 'controller-manager');
  // The kubelets register again, and wait for upstream's pod CIDRs.
  await cluster.kubectl('delete', 'nodes', '--all');
  const common = [`--kubeconfig=${cluster.kubeconfig}`, '--leader-elect=false'];
  start(
    upstreamProgram('kube-controller-manager'),
    ...common,
    '--secure-port=0',
    '--allocate-node-cidrs',
    `--cluster-cidr=${network.podCidr}`,
    `--service-cluster-ip-range=${network.serviceCidr}`,
  );
  // Upstream leaves load balancers to a cloud provider.
  const ofBalancers = ['--controllers=service-lb-controller', `--load-balancer-cidr=${network.loadBalancerCidr}`];
  start(
    process.execPath,
    componentMain('controller-manager'),
    ...common,
    ...ofBalancers,
    '--healthz-bind-address=127.0.0.1:0',
  );
  const hasCidrs = async (): Promise<boolean> =>
    (await field(cluster, 'nodes', '.items[*].spec.podCIDRs[*]')).split(' ').length === 4;
  await eventually(hasCidrs, { deadlineMs: 90_000 });
  for (const { name, namespace } of network.nodes)
    start(
      'nsenter',
      `--net=${namespaceFile(namespace)}`,
      upstreamProgram('kube-proxy'),
      `--kubeconfig=${join(cluster.dataDir, 'kube-proxy.kubeconfig')}`,
      `--hostname-override=${name}`,
      '--proxy-mode=nftables',
      `--cluster-cidr=${network.podCidr}`,
      '--healthz-bind-address=127.0.0.1:10256',
      '--conntrack-max-per-core=0',
      '--oom-score-adj=0',
    );

  const kubectl = async (...args: readonly string[]): Promise<string> => await cluster.kubectl(...args);
  await testIpFamilies(t, { families: ['IPv4', 'IPv6'], nodes: ['node-1', 'node-2'], kubectl });
  for (const { namespace } of network.nodes) {
    const { stdout } = await runProgram('nsenter', [`--net=${namespaceFile(namespace)}`, 'nft', 'list', 'tables']);
    for (const family of ['ip', 'ip6']) t.match(stdout, containing(`table ${family} kube-proxy\n`));
  }
});
