// `npm run test:ipvs`: the tests of kube-proxy in the mode ipvs, for machines whose own kernel lacks IPVS: in a virtual machine.
import { upstreamProgram } from '../interop/upstream-programs.ts';
import { runTests } from './virtual-machine.ts';

await runTests({
  tests:
    process.argv.length > 2
      ? process.argv.slice(2)
      : ['kernel-proxy.test.ts', 'kernel-proxy-sharing.test.ts', 'topology.test.ts'],
  programs: ['namespace-agent.ts'],
  args: ['ipvs'],
  // Containers need cgroups, and a bundled test cannot locate upstream's programs.
  prepare: `mount -t cgroup2 cgroup2 /sys/fs/cgroup\nexport UPSTREAM_KUBE_PROXY='${upstreamProgram('kube-proxy')}'`,
});
