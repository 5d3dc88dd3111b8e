// A node, two pods and an external client, each in a network namespace without a route out.
import { execFileSync } from 'node:child_process';
import { eventually } from '@naru/testkit';
import type { TAP } from 'tap';
import { machineLimits } from '../../scripts/machine-limits.ts';
import { ensureKernelProxy, hasIpvs } from '../../scripts/programs.ts';
import { Agent } from './agent.ts';
import { SLOWNESS } from './container-cluster.ts';
import type { ProxyMode } from './proxied-node.ts';

export const nodeIP = '192.0.2.1';
export const outside = '192.0.2.2';
export const local = { address: '10.244.1.2', nodeName: 'node-1' };
export const remote = { address: '10.244.2.2', nodeName: 'node-2' };

const prefix = `naru-nft-${process.pid}`;

/** The modes named in the arguments, else all that this kernel supports. Skips the whole file without root. */
export async function kernelModes(t: TAP): Promise<readonly ProxyMode[]> {
  if (!(await ensureKernelProxy())) {
    t.plan(0, 'network namespaces and rules of the kernel need root');
    process.exit(0);
  }
  const selected = (['iptables', 'ipvs', 'nftables'] as const).filter(
    (mode) => process.argv.length === 2 || process.argv.includes(mode),
  );
  const lacksIpvs = process.argv.length === 2 && !(await hasIpvs());
  if (lacksIpvs) await t.test('ipvs: all cases', async (t) => t.plan(0, machineLimits.ipvs));
  return selected.filter((mode) => mode !== 'ipvs' || !lacksIpvs);
}

function ip(...args: readonly string[]): void {
  execFileSync('ip', args, { stdio: ['ignore', 'ignore', 'inherit'] });
}

/** 10.244.1.2 is also fd00:244:1::2. */
export const ipv6Of = (address: string): string =>
  `fd00:${address.split('.').slice(1, 3).join(':')}::${address.split('.')[3]}`;

/** Adds a namespace with a veth whose other end, `gateway`, is the node's. */
function addNeighbour(name: string, address: string, gateway: string): void {
  const namespace = `${prefix}-${name}`;
  ip('netns', 'add', namespace);
  ip('-n', namespace, 'link', 'set', 'lo', 'up');
  ip('-n', `${prefix}-node`, 'link', 'add', name, 'type', 'veth', 'peer', 'name', 'eth0', 'netns', namespace);
  for (const [where, link, own] of [
    [`${prefix}-node`, name, gateway],
    [namespace, 'eth0', address],
  ] as const) {
    ip('-n', where, 'addr', 'add', `${own}/24`, 'dev', link);
    ip('-n', where, 'addr', 'add', `${ipv6Of(own)}/64`, 'dev', link, 'nodad');
    ip('-n', where, 'link', 'set', link, 'up');
  }
  ip('-n', namespace, 'route', 'add', 'default', 'via', gateway);
  ip('-n', namespace, 'route', 'add', 'default', 'via', ipv6Of(gateway));
}

/** Creates the namespaces until the test ends. The pods and the client serve port 8080 as `one`, `two` and `outside`. */
export async function startNodeNetwork(t: TAP): Promise<Record<'node' | 'client' | 'pod1' | 'pod2', Agent>> {
  const names = ['node', 'client', 'pod1', 'pod2'] as const;
  const agents: Agent[] = [];
  t.teardown(async () => {
    await Promise.all(agents.map(async (agent) => await agent[Symbol.asyncDispose]()));
    for (const name of names) ip('netns', 'del', `${prefix}-${name}`);
  });
  ip('netns', 'add', `${prefix}-node`);
  ip('-n', `${prefix}-node`, 'link', 'set', 'lo', 'up');
  addNeighbour('client', outside, nodeIP);
  addNeighbour('pod1', local.address, '10.244.1.1');
  addNeighbour('pod2', remote.address, '10.244.2.1');
  ip('-n', `${prefix}-node`, 'route', 'add', 'local', '10.96.0.0/16', 'dev', 'lo', 'src', nodeIP);
  ip('-n', `${prefix}-node`, 'route', 'add', 'local', 'fd00:96::/64', 'dev', 'lo');
  // In place of a default route: without any, the node would refuse traffic for external IPs before it filters it.
  ip('-n', `${prefix}-node`, 'route', 'add', '203.0.113.0/24', 'via', remote.address);
  const [node, client, pod1, pod2] = (await Promise.all(
    names.map(async (name) => {
      const agent = await Agent.start(`/run/netns/${prefix}-${name}`);
      agents.push(agent);
      return agent;
    }),
  )) as [Agent, Agent, Agent, Agent];
  const sysctls = [
    'net.ipv4.ip_forward=1',
    'net.ipv6.conf.all.forwarding=1',
    // Every refused connection gets its ICMP error.
    'net.ipv4.icmp_ratelimit=0',
  ];
  await Promise.all([
    node.do({ do: 'run', program: 'sysctl', args: ['-qw', ...sysctls] }),
    pod1.do({ do: 'serve', name: 'one', port: 8080 }),
    pod2.do({ do: 'serve', name: 'two', port: 8080 }),
    client.do({ do: 'serve', name: 'outside', port: 8080 }),
  ]);
  return { node, client, pod1, pod2 };
}

/** Asks until all of the expected answers have come, and no other. */
export async function answers(ask: () => Promise<string>, ...expected: readonly string[]): Promise<void> {
  await eventually(
    async () => {
      const seen = new Set<string>();
      for (let i = 0; i < 40 && seen.size < expected.length; i++) seen.add(await ask());
      seen.add(await ask());
      const found = [...seen].toSorted().join(', ');
      if (found !== expected.toSorted().join(', ')) throw new Error(`${found} instead of ${expected.join(', ')}`);
    },
    { deadlineMs: 30_000 * SLOWNESS },
  );
}
