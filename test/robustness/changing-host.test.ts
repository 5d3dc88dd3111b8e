// The hosts of a running cluster change, in seeded order: disk, firewall, routes, sysctls and files. After each change the application
// answers again, or `naru status --check` fails and names the cause.
import { join } from 'node:path';
import t, { type Test } from '@naru/testkit/tap';
import { eventually, SeededRandom } from '@naru/testkit';
import { testSeed } from '@naru/testkit/scale';
import { requireContainerd } from '../containers/container-cluster.ts';
import { ChangingHost, hosts, podOn, type Host } from './changing-host.ts';

await requireContainerd(t);
const cluster = await ChangingHost.start(t);
const { machines } = cluster;
const NARU = join(import.meta.dirname, '..', '..', 'bin', 'naru.mjs');
const device = `naru-${cluster.portBase}`;
const dataDir = machines.dataDirOf('first');

async function onBoth(script: string): Promise<void> {
  for (const host of hosts) await cluster.sh(host, script);
}

/** As ufw does, with the machines' network allowed. */
const DENY_BY_IPTABLES = `nft flush ruleset
  for match in '-i lo' '-i eth0' '-m conntrack --ctstate RELATED,ESTABLISHED'; do iptables -A INPUT $match -j ACCEPT; done
  iptables -P INPUT DROP; iptables -P FORWARD DROP`;

/** As an edited /etc/nftables.conf does. */
const DENY_BY_NFTABLES = `nft 'table inet filter {
  chain input { type filter hook input priority filter; policy drop; iifname { lo, eth0 } accept; ct state established,related accept; }
  chain forward { type filter hook forward priority filter; ct state established,related accept; reject; }
}'`;

async function expectFault(t: Test, host: Host, cause: RegExp): Promise<string> {
  // A node is NotReady after 50 s without a heartbeat.
  const named = async (): Promise<string | false> => {
    const faults = (await cluster.faults(host)) ?? '';
    return cause.test(faults) && faults;
  };
  const faults = await eventually(named, { deadlineMs: 90_000 });
  t.match((await machines.naruOutput(host, 'status')).stderr, cause, 'without --check, the exit status is 0');
  return faults;
}

async function runPrintedCommands(host: Host, message: string): Promise<void> {
  await cluster.sh(host, (message.match(/(?<=^ +sudo ).*/gmu) ?? ['false']).join('\n'));
}

async function expectEviction(t: Test, script: string): Promise<void> {
  await cluster.apply(podOn('first', 'greedy', script));
  const reason = async (): Promise<string> =>
    await cluster.kubectl('get', 'pod/greedy', '-o=jsonpath={.status.reason}');
  await eventually(async () => (await reason()) === 'Evicted', { deadlineMs: 120_000 });
  await eventually(async () => Number(await cluster.sh('first', `df --output=pcent ${dataDir} | tr -dc 0-9`)) < 50);
  t.match(await cluster.kubectl('get', 'pod/greedy', '-o=jsonpath={.status.phase}'), 'Failed');
  await cluster.kubectl('delete', 'pod/greedy');
}

const changes: Readonly<Record<string, (t: Test) => Promise<void>>> = {
  'a pod fills the disk through an emptyDir, and keeps writing': async (t) =>
    await expectEviction(t, 'while :; do cat /dev/zero >> /cache/data; sleep 0.1; done 2> /dev/null'),

  'a pod fills the disk through its root file system, and crashes': async (t) =>
    await expectEviction(t, 'cat /dev/zero > /data'),

  'another program nearly fills the disk': async (t) => {
    await cluster.sh('first', `cd ${dataDir}; fallocate -l $(($(df --output=avail -m . | tail -1) - 40))M download`);
    await expectFault(t, 'first', /^node-1, node-2 are short of disk space \(DiskPressure\)/mu);
    await cluster.checkApplication();
    await cluster.sh('first', `rm ${dataDir}/download`);
  },

  'the firewall is flushed': async (t) => {
    const filters = async (): Promise<string> => await cluster.sh('worker', 'nft list table netdev naru-pods');
    const before = await filters();
    await onBoth('nft flush ruleset');
    t.equal(await eventually(filters), before, "the pods' source address filter is back");
  },

  'a firewall in iptables denies by default': async (t) => {
    await onBoth(DENY_BY_IPTABLES);
    await eventually(async () => await cluster.checkApplication());
    const url = `http://host.naru.internal:${cluster.portBase + 50}/`;
    const attempt = `timeout 2 wget -qO- ${url} 2>&1; echo status $?`;
    t.match(
      await cluster.kubectl('exec', 'first', '--', 'sh', '-c', attempt),
      /status 143/u,
      'a packet for another port is dropped, and not refused',
    );
    await onBoth('iptables -P INPUT ACCEPT; iptables -P FORWARD ACCEPT');
  },

  'a firewall in nftables denies by default': async (t) => {
    for (const host of hosts) {
      await cluster.sh(host, DENY_BY_NFTABLES);
      await runPrintedCommands(host, await expectFault(t, host, /the firewall \(nftables table inet filter\) blocks/u));
    }
    await eventually(async () => await cluster.checkApplication());
    for (const host of hosts)
      t.notMatch((await cluster.faults(host)) ?? '', /firewall/u, 'the printed commands suffice');
    await onBoth('nft delete table inet filter');
  },

  "a rule ahead of naru's drops the nodes' traffic": async (t) => {
    const rule = `INPUT -i ${device} -j DROP`;
    await cluster.sh('first', `iptables -I ${rule}`);
    await expectFault(t, 'first', /^nodes cannot reach the API server at .* firewall/mu);
    await expectFault(t, 'first', /^node-1, node-2 are NotReady: Kubelet stopped posting/mu);
    await cluster.sh('first', `iptables -D ${rule}`);
  },

  "a firewall blocks a joined node's kubelet": async (t) => {
    const rule = 'INPUT -i eth0 -p tcp --dport 10250 -j DROP';
    await cluster.sh('worker', `iptables -I ${rule}`);
    await expectFault(t, 'first', /^worker: cannot reach its kubelet at .* port 10250/mu);
    await cluster.sh('worker', `iptables -D ${rule}`);
  },

  'a network manager flushes the routes': async () => await onBoth('ip route flush table all proto 110'),

  'the interfaces go down and up': async () => {
    await onBoth('ip link set eth0 down; ip link set eth0 up');
    await cluster.sh('first', `ip link set ${device} down`);
  },

  "the nodes' interface is deleted": async () => {
    await cluster.sh('first', `ip link del ${device}`);
  },

  'the machines lose their addresses': async (t) => {
    for (const host of hosts) {
      const address = machines.addressOf(host);
      await cluster.sh(host, `ip address del ${address}/24 dev eth0`);
      await expectFault(t, host, new RegExp(`^this host no longer has the address ${address}`, 'mu'));
      await cluster.sh(host, `ip address add ${address}/24 dev eth0`);
    }
  },

  'the sysctls are reset': async () =>
    await onBoth('sysctl -w net.ipv4.ip_forward=0 net.bridge.bridge-nf-call-iptables=0'),

  'the resolver moves': async () => await cluster.moveResolver(),

  'log files and the resolv.conf of the nodes are deleted': async (t) => {
    await cluster.sh('first', `rm -r /run/${device}/resolv.conf ${dataDir}/node-1/pod-logs/default_first_*`);
    await eventually(async () => {
      await cluster.checkApplication();
      return (await cluster.kubectl('logs', 'first')).includes('response:200');
    });
    t.match(await eventually(async () => await cluster.sh('first', `cat /run/${device}/resolv.conf`)), /^nameserver /u);
  },
};

async function expectRecovery(t: Test): Promise<void> {
  // Before `naru status`, which would repair the host itself.
  await t.resolves(
    eventually(async () => await cluster.checkApplication()),
    'the application answers',
  );
  for (const host of hosts) {
    let faults: string | undefined;
    await eventually(async () => (faults = await cluster.faults(host)) === undefined).catch(() => undefined);
    t.equal(faults, undefined, `naru status --check succeeds on ${host}`);
  }
}

await t.test('the application starts', expectRecovery);

const random = new SeededRandom(testSeed);
const order = Object.entries(changes)
  .map(([name, change]) => ({ name, change, rank: random.next() }))
  .toSorted((a, b) => a.rank - b.rank);
t.comment(`NARU_TEST_SEED=${testSeed}`);
for (const { name, change } of order)
  if (t.passing())
    await t.test(name, async (t) => {
      await change(t);
      await expectRecovery(t);
    });

await t.test('a start behind a firewall does not trust the heartbeats of the last run', async (t) => {
  await machines.naru('first', 'down');
  t.notMatch(await machines.networkStateOf('first'), device, 'the stop removes all rules');
  await cluster.sh('first', `${DENY_BY_IPTABLES}\n${DENY_BY_NFTABLES}`);
  t.match(
    await machines.within('first', process.execPath, NARU, 'doctor'),
    /the firewall \(nftables table inet filter\)/u,
  );
  const failure = await machines.naru('first', 'up', '--detach', '--timeout=30s').then(
    () => 'ready',
    ({ stdout }: { readonly stdout: string }) => stdout,
  );
  t.match(failure, /^not ready after .*\n +the firewall \(nftables table inet filter\)/mu);
  await runPrintedCommands('first', failure);
  const output = await machines.naru('first', 'up', '--detach');
  t.equal(/^ready in (\S+) s/mu.exec(output)?.[1], /nodes ready \((\S+) s\)/u.exec(output)?.[1] ?? 'none');
  await expectRecovery(t);
});
