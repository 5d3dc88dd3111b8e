// `naru up --load-balancer-pool`: a client on the LAN reaches a Service through whichever machine announces its address.
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import t, { containing, type Test } from '@naru/testkit/tap';
import { eventually } from '@naru/testkit';
import { requireContainerd } from '../containers/container-cluster.ts';
import { Agent } from '../containers/agent.ts';
import { BUSYBOX_IMAGE as image, loadBusybox } from '../containers/busybox-image.ts';
import { startMachines } from '../containers/machines.ts';

const ADDRESS = '198.51.100.200';
const NODE_PORT = 30_080;
/** Each machine has a listener of its own on this port, on all addresses. */
const HOST_PORT = 2222;
const EXCLUDE = 'node.kubernetes.io/exclude-from-external-load-balancers';
const patience = { deadlineMs: 90_000 };
const programs = await requireContainerd(t);

const hosts = ['first', 'nftables', 'iptables'] as const;
const { machines, portBase } = await startMachines(t, [...hosts, 'client']);
const agentOn = async (name: string): Promise<Agent> => await Agent.start(`/run/netns/${machines.namespaceOf(name)}`);
const client = await agentOn('client');
const listeners = await Promise.all(hosts.map(agentOn));
t.teardown(async () => {
  for (const each of [client, ...listeners]) await each[Symbol.asyncDispose]();
});
for (const each of listeners) await each.do({ do: 'serve', name: 'host', port: HOST_PORT });

const kubectl = async (...args: readonly string[]): Promise<string> => await machines.kubectl('first', ...args);
const hasAddress = async (machine: string): Promise<boolean> =>
  (await machines.within(machine, 'ip', '-4', 'address')).includes(` ${ADDRESS}/`);
const wget = ['wget', '-qO-', `http://${ADDRESS}/`];
const fetchPage = async (machine: string): Promise<string> =>
  await machines.within(machine, 'timeout', '20', programs.busybox, ...wget);

/** Waits until `machine` has the address, and the client reaches the Service there. */
async function isAnnouncedBy(t: Test, machine: string): Promise<void> {
  const mac = machines.macAddressOf(machine);
  const cached = async (): Promise<string> => await machines.within('client', 'ip', 'neighbour', 'show', ADDRESS);
  await eventually(async () => await hasAddress(machine), patience);
  for (const other of hosts)
    if (other !== machine) t.notOk(await hasAddress(other), `${other} does not have the address`);
  // The client sends nothing meanwhile, so only a gratuitous ARP can correct its cache.
  if ((await cached()) !== '') await eventually(async () => (await cached()).includes(mac), patience);
  t.equal(await eventually(async () => await fetchPage('client'), patience), 'web\n');
  t.match(await cached(), containing(mac));
}

async function exposesOnlyTheService(t: Test, machine: string): Promise<void> {
  await eventually(
    async () => (await client.ask(machines.addressOf(machine), HOST_PORT)).startsWith('host '),
    patience,
  );
  t.equal(await client.ask(ADDRESS, HOST_PORT), 'silence', "the address does not expose the host's TCP listeners");
  t.equal(
    await client.ask(ADDRESS, HOST_PORT, { protocol: 'udp' }),
    'silence',
    "the address does not expose the host's UDP listeners",
  );
  const nodePort = machines.within(
    'client',
    'timeout',
    '1',
    programs.busybox,
    'wget',
    '-qO-',
    `${ADDRESS}:${NODE_PORT}`,
  );
  await t.rejects(nodePort, { code: 124 }, 'the address does not expose NodePorts');
  t.match(
    await machines.within(machine, 'ip', 'route', 'get', machines.addressOf('client')),
    containing(`src ${machines.addressOf(machine)} `),
  );
}

/** Sends requests, each of which must succeed, until the process has restarted and announces the address again. */
async function restartUnderTraffic(t: Test, machine: string, process: string): Promise<void> {
  const announcements = async (): Promise<number> =>
    (await readFile(join(machines.dataDirOf(machine), 'logs', `${process}.log`), 'utf8')).split('"announcing"').length;
  const before = await announcements();
  const done = new AbortController();
  const failures: string[] = [];
  const traffic = (async () => {
    while (!done.signal.aborted) await fetchPage('client').catch((error: Error) => failures.push(error.message));
  })();
  try {
    await machines.naru(machine, 'restart', process);
    await eventually(async () => (await announcements()) > before, patience);
  } finally {
    done.abort();
    await traffic;
  }
  t.same(failures, [], 'a restart fails no request');
}

async function leftovers(machine: string): Promise<readonly string[]> {
  const state = await Promise.all([
    machines.within(machine, 'ip', '-4', 'address'),
    machines.within(machine, 'nft', 'list', 'ruleset'),
    machines.within(machine, 'iptables-save'),
  ]);
  return state
    .flatMap((text) => text.split('\n'))
    .filter((line) => line.includes(ADDRESS) || line.includes('naru-announced'));
}

await t.test('a cluster on one machine announces the address', async (t) => {
  const flags = [
    '--kv=1',
    '--apiservers=1',
    '--nodes=1',
    `--port-base=${portBase}`,
    '--runtime=containerd',
    '--detach',
  ];
  const listen = `--listen=${machines.addressOf('first')}`;
  await t.rejects(
    machines.naru('first', 'up', ...flags, listen, '--load-balancer-pool=198.51.100.0/28'),
    /the address of a machine/u,
  );
  await machines.naru('first', 'up', ...flags, listen, `--load-balancer-pool=${ADDRESS}-198.51.100.209`);
  await loadBusybox(async (...args) => await machines.naru('first', ...args));
  const serve = 'mkdir /tmp/www; echo web > /tmp/www/index.html; httpd -f -p 8080 -h /tmp/www';
  const overrides = JSON.stringify({ spec: { terminationGracePeriodSeconds: 1 } });
  await kubectl(
    'run',
    'web',
    `--image=${image}`,
    '--labels=app=web',
    `--overrides=${overrides}`,
    '--',
    'sh',
    '-c',
    serve,
  );
  await kubectl('create', 'service', 'loadbalancer', 'web', '--tcp=80:8080');
  await kubectl(
    'patch',
    'service',
    'web',
    '-p',
    JSON.stringify({ spec: { ports: [{ port: 80, nodePort: NODE_PORT }] } }),
  );
  await isAnnouncedBy(t, 'first');
  await exposesOnlyTheService(t, 'first');
  t.equal(await fetchPage('first'), 'web\n', 'the address answers from the host');
  t.equal(
    await eventually(async () => await kubectl('exec', 'web', '--', ...wget), patience),
    'web\n',
    'the address answers from a pod',
  );
  const inNode = ['netns', 'exec', `naru-${portBase}-node-1`, programs.busybox, ...wget];
  t.equal(await machines.within('first', 'ip', ...inNode), 'web\n', 'the address answers from a node');
  await restartUnderTraffic(t, 'first', 'kube-proxy-host');
});

await t.test("traffic to a Service port without a socket does not reach the host's listener", async (t) => {
  await kubectl('create', 'service', 'loadbalancer', 'empty', `--tcp=${HOST_PORT}`);
  await eventually(async () => (await client.ask('198.51.100.201', HOST_PORT)) === 'ECONNREFUSED', patience);
  await kubectl('delete', 'service', 'empty');
  await eventually(async () => !(await machines.within('first', 'ip', 'address')).includes('198.51.100.201'), patience);
  t.notMatch(await machines.within('first', 'ip', 'address'), '198.51.100.201', 'a deleted Service has no address');
});

await t.test('the address moves to a joined node when the first is excluded', async (t) => {
  const [, ...command] =
    /naru (join \S+ --token \S+ --ca-hash \S+)/u.exec(await machines.naru('first', 'token', 'create')) ?? [];
  const join = async (mode: string): Promise<string> =>
    await machines.naru(
      mode,
      ...command.join().split(' '),
      `--node-name=lan-${mode}`,
      `--extra-config=kube-proxy.proxy-mode=${mode}`,
      '--detach',
    );
  await Promise.all([join('nftables'), join('iptables')]);
  t.ok(await hasAddress('first'), 'a join does not move the address');
  await kubectl('label', 'node', 'lan-iptables', 'node-1', `${EXCLUDE}=`);
  await isAnnouncedBy(t, 'nftables');
  t.same(await eventually(async () => (await leftovers('first')).length === 0 && [], patience), []);
  await exposesOnlyTheService(t, 'nftables');
  for (const machine of hosts)
    t.equal(await fetchPage(machine), 'web\n', `the address answers from the host ${machine}`);
  await kubectl('label', 'node', 'lan-iptables', `${EXCLUDE}-`);
  await restartUnderTraffic(t, 'nftables', 'kube-proxy');
  t.match(await kubectl('events', '--for=service/web'), containing(`announcing ${ADDRESS} from node "lan-nftables"`));
});

await t.test("a killed announcer's address expires before another node takes it", async (t) => {
  await machines.naru('nftables', 'kill', 'kube-proxy');
  await isAnnouncedBy(t, 'iptables');
  await exposesOnlyTheService(t, 'iptables');
  await machines.naru('nftables', 'down');
  t.same(await leftovers('nftables'), []);
});

await t.test('naru down releases the address, and leaves nothing behind', async (t) => {
  await machines.naru('iptables', 'down');
  t.same(await leftovers('iptables'), []);
  t.equal(
    await kubectl('get', 'lease', '-n', 'kube-system', 'naru-load-balancer', '-o', 'jsonpath={.spec.holderIdentity}'),
    '',
  );
  await kubectl('label', 'node', 'node-1', `${EXCLUDE}-`);
  await isAnnouncedBy(t, 'first');
  await machines.naru('first', 'kill', 'kube-proxy-host');
  await machines.naru('first', 'down');
  t.same(await leftovers('first'), []);
});
