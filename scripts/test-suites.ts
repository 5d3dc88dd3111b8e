// Which test files there are, in which suite, and in which order they start.
import { globSync } from 'node:fs';
import { join } from 'node:path';

const root = join(import.meta.dirname, '..');

/** What the patterns match, each file at the place of the first that does. */
function filesOf(...patterns: readonly string[]): readonly string[] {
  return [...new Set(patterns.flatMap((each) => globSync(`${each}.test.ts`, { cwd: root }).toSorted()))];
}

/** System tests that build images, run containers, change kernel rules or install the package. The longest come first. */
export const machineTests = filesOf(
  'test/e2e/compose*',
  'test/e2e/stateful-apps',
  'test/interop/conformance*',
  'test/e2e/{autoscaling,containers*,docker-runtime,egress,join,kernel-proxy*,landing,monitoring,package,rootless,runtime-contract,topology,tour}',
  'test/interop/{kube-proxy,kubeadm-differential,kubelet-differential}',
);

/** System tests that assert a duration. They need an idle machine, so no other test runs beside them. */
export const timedTests = filesOf('test/e2e/failover', 'test/e2e/high-availability*');

/** `npm test -- --system`: whatever needs an idle machine, root, or a program that is neither Node, git nor from the npm registry. */
export const systemTests = [
  ...timedTests,
  ...machineTests,
  ...filesOf(
    // Root, for network namespaces and mounts.
    'test/robustness/{naru-up,networks-and-disks}',
    'packages/node/test/mounts',
    'packages/kubelet/test/volume-mounts',
    // Kubernetes' own programs, etcd and etcdctl.
    'test/interop/{*-differential,upstream,kube-apiserver,etcd-*}',
    'packages/kv-raft/test/cluster/{etcdctl*,reconfiguration}',
    'packages/kv-raft/test/server/{*differential,grpc-tls}',
    // Go and client-go.
    'test/interop/{client-go,envtest}',
    // Root and systemd's tools.
    'test/e2e/service',
    // Chromium.
    'test/e2e/dashboard',
    // curl.
    'test/e2e/start',
  ).filter((each) => !machineTests.includes(each)),
];

/** All others. The longest come first. */
export const ordinaryTests = filesOf(
  'test/e2e/demo',
  'test/*/*',
  'packages/*/test/{cluster,fuzz,simulation}/*',
  'packages/kubelet/test/*',
  '{packages/*,scripts}/test/**/*',
).filter((each) => !systemTests.includes(each));

/**
 * Whether an ordinary test may run beside the machine tests. Clusters may not, since they share NodePorts and default ports with them; nor
 * may the store's tests of real disks, since an image build can stall an fsync for seconds.
 */
export function isLight(file: string): boolean {
  return !/^test\/|^packages\/(?:naru\/|kv-raft\/test\/(?!simulation|raft|mvcc))/u.test(file);
}
