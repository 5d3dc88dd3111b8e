/** The fixture of the tests on container nodes: a cluster with a busybox image, and the manifests that use it. */
import { join } from 'node:path';
import type { Test } from '@naru/testkit/tap';
import { ProcessCluster, reservePortBase } from '@naru/testkit';
import { containerNetwork, type ContainerNetwork } from '../../packages/naru/src/spec/container-network.ts';
import { ensureContainerd } from '../../scripts/programs.ts';
import { BUSYBOX_IMAGE, loadBusybox } from './busybox-image.ts';

/** Factor for deadlines, set in the emulated virtual machine. */
export const SLOWNESS = Number(process.env['SLOWNESS'] ?? 1);

/** Installs the programs of container nodes, or skips the whole test file. */
export async function requireContainerd(t: Test): Promise<{ readonly busybox: string }> {
  const programs = await ensureContainerd();
  if (programs === undefined) {
    t.plan(0, 'container nodes need root and containerd');
    process.exit(0);
  }
  return programs;
}

type StartOptions = NonNullable<Parameters<typeof ProcessCluster.start>[0]>;

/** A flag that makes a cluster allocate NodePorts from a reserved block, because all clusters publish them on the host's localhost. */
export async function reserveNodePorts(): Promise<string> {
  const { portBase } = await reservePortBase();
  const [range, preferred] = [`${portBase}-32767`, `${portBase}-${portBase + 98}`];
  return `--extra-config=apiserver.service-node-port-range=${range},apiserver.service-node-port-preferred-range=${preferred}`;
}

/** Starts a cluster with one store member, one API server and container nodes that have the busybox image. It ends with the test. */
export async function startContainerCluster(
  t: Test,
  { nodes = 2, flags = [], ...options }: StartOptions & { readonly nodes?: number } = {},
): Promise<ProcessCluster> {
  await requireContainerd(t);
  const size = ['--kv=1', '--apiservers=1', `--nodes=${nodes}`];
  const cluster = await ProcessCluster.start({
    // Explicit, because the virtual machine runs this module from a bundle.
    root: join(import.meta.dirname, '..', '..'),
    flags: [...size, '--runtime=containerd', await reserveNodePorts(), ...flags],
    ...options,
  });
  t.teardown(async () => await cluster[Symbol.asyncDispose]());
  await loadBusybox(async (...args) => await cluster.naru(...args));
  return cluster;
}

/** The addresses and names of a cluster with two nodes. */
export const networkOf = ({ portBase }: { readonly portBase: number }): ContainerNetwork =>
  containerNetwork({ portBase, nodes: 2 });

export const socketOf = (cluster: ProcessCluster, node: string): string =>
  join(networkOf(cluster).runFolder, node, 'containerd.sock');

export async function apply(cluster: ProcessCluster, ...items: readonly object[]): Promise<void> {
  const input = JSON.stringify({ apiVersion: 'v1', kind: 'List', items });
  await cluster.kubectlResult(['apply', '-f', '-'], { input });
}

/** Evaluates a JSONPath. @param what the arguments of `kubectl get`, separated by spaces */
export async function field(cluster: ProcessCluster, what: string, path: string): Promise<string> {
  return await cluster.kubectl('get', ...what.split(' '), '-o', `jsonpath={${path}}`);
}

/** A busybox container that runs a shell script. */
export const container = (name: string, script: string, more: object = {}): object => ({
  name,
  image: BUSYBOX_IMAGE,
  command: ['sh', '-c', script],
  ...more,
});
