// Container nodes beside a VPN and another cluster, in a network namespace without a route out.
import t, { containing } from '@naru/testkit/tap';
import { componentMain, eventually, ProcessCluster, reservePortBase, runProgram } from '@naru/testkit';
import { describeCluster } from '../../packages/naru/src/machine/describe-machine.ts';
import { savedCluster } from '../../packages/naru/src/machine/saved-machine.ts';
import { defaultOptions } from '../../packages/naru/src/spec/options.ts';
import { networkOf, requireContainerd } from '../containers/container-cluster.ts';
import { isUnshared, rerunUnshared } from '../containers/private-namespaces.ts';

await requireContainerd(t);
// The port base names the cluster's files in /run, so it is reserved in the host's network namespace.
if (!isUnshared()) rerunUnshared(['--net'], { PORT_BASE: String((await reservePortBase()).portBase) });
const portBase = Number(process.env['PORT_BASE']);

const sh = async (script: string): Promise<string> => (await runProgram('sh', ['-ec', script])).stdout;
await sh(`ip link set lo up; ip link add vpn0 up type veth peer name peer; ip link set peer up
  ip address add 192.168.77.2/24 dev vpn0; ip route add 128.0.0.0/1 dev vpn0
  ip route add 10.0.0.0/8 dev vpn0 table 52; ip rule add table 52`);
const footprint = async (): Promise<string> =>
  await sh('ip -4 route show table all; iptables-save | grep naru- || true');
const before = await footprint();
const flags = ['--runtime=containerd', '--compact', '--nodes=1'];
const defaults = networkOf({ portBase });

await t.test("a new cluster avoids the host's routes, and an existing one reports an overlap", async (t) => {
  await using cluster = await ProcessCluster.create({ portBase });
  const doctor = await runProgram(process.execPath, [componentMain('naru'), 'doctor', '--runtime=containerd']);
  const moved = /the Service range \S+ overlaps the host's route to 10\.0\.0\.0\/8 \(vpn0\); using 172\./u;
  t.match(doctor.stdout, moved);
  await t.rejects(cluster.up([...flags, '--service-cidr=192.168.0.0/16']), /contains this host's address/u);
  t.match(await cluster.up(flags), moved);
  t.match(await sh(`ip route get ${defaults.dnsServiceIp}`), /dev vpn0/u);
  const { serviceCidr, options } = await savedCluster(cluster.dataDir);
  t.equal(options.nodeCidr, undefined, 'half of a default route moves no range');

  await cluster.kubectl('run', 'hello', '--image=naru.dev/hello:1', '--port=8080', '--expose');
  const address = await cluster.kubectl('get', 'service', 'hello', '-o', 'jsonpath={.spec.clusterIP}');
  await eventually(async () => await sh(`curl -fs --noproxy '*' -m 5 http://${address}:8080`), { deadlineMs: 120_000 });
  t.notMatch((await cluster.naruResult('status')).stderr, /overlaps/u, "the cluster's own routes do not count");

  {
    await using neighbor = await ProcessCluster.create({ portBase: portBase + 50 });
    await t.rejects(neighbor.up([...flags, `--service-cidr=${serviceCidr}`]), {
      message: containing(`is in use by the cluster in ${cluster.dataDir}`),
    });
    t.match(await neighbor.up(flags), /the node range .*\(naru-\d+\); using/u, 'a port base in the same hundred works');
  }

  await sh(`ip route add ${serviceCidr} dev vpn0`);
  const warning = containing(
    `warning: the Service range ${serviceCidr} overlaps the host's route to ${serviceCidr} (vpn0)`,
  );
  t.match((await cluster.naruResult('status')).stderr, warning);
  await cluster.naru('down', '--grace-period=0');
  await t.rejects(cluster.up(['--service-cidr=10.43.0.0/16']), /--service-cidr cannot be changed/u);
  t.match(await cluster.naruResult('up', '--detach', '--timeout=5m'), { code: 0, stderr: warning });
  await cluster.naru('down', '--grace-period=0');
  await sh(`ip route del ${serviceCidr} dev vpn0`);
  t.equal(await footprint(), before);
});

await t.test('the routes and rules of a lost cluster are removed by a successor with other ranges', async (t) => {
  const dataDir = t.testdir();
  const prepare = async (ranges: object): Promise<AsyncDisposable | undefined> => {
    const options = { ...defaultOptions, runtime: 'containerd', nodes: 0, egress: true, portBase, dataDir } as const;
    return await describeCluster({ ...options, ...ranges })
      .nodes.openHost({ env: process.env, print() {} })
      .prepare();
  };
  await using _lost = await prepare({ podCidr: '10.42.0.0/16', serviceCidr: '10.43.0.0/16' });
  t.match(await footprint(), /10\.43\.[^]*10\.42\./u);
  await using _successor = await prepare({});
  t.notMatch(await footprint(), /10\.4[23]\./u);
});
