// LoadBalancer Services on the addresses of a --host-node server behind ufw (nftables mode), and of its worker (iptables mode).
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { eventually } from '@naru/testkit';
import t from '@naru/testkit/tap';
import { definitionOf, gatewayResources } from '../../packages/ingress/test/gateway-fixtures.ts';
import { ensureKubectl, ensureNetworkProgram } from '../../scripts/programs.ts';
import { writeBusyboxImage } from '../containers/busybox-image.ts';
import { requireContainerd } from '../containers/container-cluster.ts';
import { startMachines } from '../containers/machines.ts';

const IMAGE = 'docker.io/library/busybox:1.37';
const patient = { deadlineMs: 120_000 };

const { busybox } = await requireContainerd(t);
await ensureKubectl();
await ensureNetworkProgram('ufw');
const names = ['server', 'worker', 'laptop'];
const { machines, dir } = await startMachines(t, names);
const [server = '', worker = '', laptop = ''] = names.map((each) => machines.addressOf(each));

const kubectl = async (...args: readonly string[]): Promise<string> => await machines.kubectl('server', ...args);
const shows = async (read: () => Promise<string>, expected: string | RegExp): Promise<void> =>
  await eventually(
    async () =>
      typeof expected === 'string' ? assert.equal(await read(), expected) : assert.match(await read(), expected),
    patient,
  );
const addressesOf = (name: string) => async () =>
  await kubectl('get', 'service', name, '-o=jsonpath={.status.loadBalancer.ingress[*].ip}');
const eventsOf = (name: string) => async () => await kubectl('events', `--for=service/${name}`);
const get =
  (target: string, machine = 'laptop') =>
  async () =>
    await machines.within(machine, 'curl', '-sS', '--max-time', '2', `http://${target}/`);

async function apply(...items: readonly object[]): Promise<void> {
  writeFileSync(join(dir, 'objects.json'), JSON.stringify({ apiVersion: 'v1', kind: 'List', items }));
  await kubectl('apply', '-f', 'objects.json');
}

const balancer = (name: string, port: number, { protocol = 'TCP', ...spec }: Record<string, unknown> = {}): object => ({
  apiVersion: 'v1',
  kind: 'Service',
  metadata: { name },
  spec: { type: 'LoadBalancer', selector: { app: 'echo' }, ports: [{ protocol, port, targetPort: 80 }], ...spec },
});

await t.test("load balancers on the nodes' addresses", async (t) => {
  await writeBusyboxImage(join(dir, 'busybox.tar'), { name: IMAGE, busybox });
  for (const name of ['server', 'worker']) {
    await machines.boot(name);
    await machines.overlaySystem(name);
  }
  await machines.within('server', 'sh', '-ec', `ufw allow 22,80,443/tcp; ufw allow from ${worker}; ufw --force enable`);
  await machines.naru('server', 'up', '--host-node', '--compact', '--detach');
  await machines.naru('server', 'load', 'busybox.tar');
  const script = `require('http').createServer((q, s) => s.end('pod ' + q.socket.remoteAddress)).listen(80, '0.0.0.0');
    const udp = require('dgram').createSocket('udp4').bind(80);
    udp.on('message', (_, from) => udp.send('pod', from.port, from.address))`;
  const command = ['chroot', '/host', process.execPath, '-e', script];
  const containers = [{ name: 'echo', image: IMAGE, command, volumeMounts: [{ name: 'host', mountPath: '/host' }] }];
  const spec = { containers, volumes: [{ name: 'host', hostPath: { path: '/' } }], terminationGracePeriodSeconds: 0 };
  await eventually(
    async () =>
      await apply({ apiVersion: 'v1', kind: 'Pod', metadata: { name: 'echo', labels: { app: 'echo' } }, spec }),
    patient,
  );

  await t.test('TCP and UDP answer another machine, within the source ranges', async (t) => {
    await apply(
      balancer('local', 2222, { externalTrafficPolicy: 'Local' }),
      balancer('udp', 53, { protocol: 'UDP' }),
      balancer('ranged', 5432, { loadBalancerSourceRanges: [`${worker}/32`] }),
    );
    await shows(get(`${server}:2222`), `pod ${laptop}`);
    t.equal(await addressesOf('local')(), server);
    const ask = `require('dgram').createSocket('udp4').on('message', (text) => process.stdout.write(text, () => process.exit())).send('?', 53, '${server}');
      setTimeout(() => process.exit(1), 2000)`;
    await shows(async () => await machines.within('laptop', process.execPath, '-e', ask), 'pod');
    await shows(get(`${server}:5432`, 'worker'), /^pod/u);
    await t.rejects(get(`${server}:5432`)(), { code: 28 });
  });

  await t.test('sshd, the API server and the ingress keep their ports, and a released port is served', async (t) => {
    const program = `require('http').createServer((q, s) => s.end('sshd')).listen(22); process.stdin.resume().on('end', () => process.exit())`;
    const sshd = machines.spawn('server', process.execPath, '-e', program);
    await shows(get(`${server}:22`), 'sshd');
    await apply(balancer('ssh', 22), balancer('api', 6443), balancer('web', 80));
    await shows(eventsOf('ssh'), /TCP\/22 on node server is in use by a program on the host/u);
    for (const name of ['api', 'web']) await shows(eventsOf(name), /is reserved/u);
    for (const name of ['ssh', 'api', 'web']) t.equal(await addressesOf(name)(), '', name);
    t.equal(await get(`${server}:22`)(), 'sshd');
    sshd.stdin.end();
    await once(sshd, 'exit');
    await shows(get(`${server}:22`), /^pod/u);
  });

  await t.test('a Gateway on port 80 answers at its address, and a restricted one does not', async (t) => {
    await apply(...gatewayResources.map(definitionOf));
    await eventually(async () => await kubectl('get', 'gatewayclass', 'naru'), patient);
    const apiVersion = 'gateway.networking.k8s.io/v1';
    const gateway = (name: string, port: number, annotations = {}): readonly object[] => {
      const listeners = [{ name: 'http', protocol: 'HTTP', port }];
      const route = { parentRefs: [{ name }], rules: [{ backendRefs: [{ name: 'local', port: 2222 }] }] };
      return [
        {
          apiVersion,
          kind: 'Gateway',
          metadata: { name },
          spec: { gatewayClassName: 'naru', listeners, infrastructure: { annotations } },
        },
        { apiVersion, kind: 'HTTPRoute', metadata: { name }, spec: route },
      ];
    };
    const ranges = { 'service.beta.kubernetes.io/load-balancer-source-ranges': `${worker}/32` };
    await apply(
      ...gateway('closed', 80, ranges),
      ...gateway('ranged', 8080, ranges),
      ...gateway('open', 80),
      ...gateway('other', 8081),
    );
    await kubectl('wait', '--for=condition=Programmed', '--timeout=120s', 'gateway/open', 'gateway/ranged');
    t.equal(await kubectl('get', 'gateway', 'open', '-o=jsonpath={.status.addresses[*].value}'), server);
    await shows(get(server), /^pod/u);
    await shows(get(`${server}:8080`, 'worker'), /^pod/u);
    await shows(get(`${server}:8081`), /^pod/u);
    await t.rejects(get(`${server}:8080`)(), { code: 28 });
    await kubectl('delete', 'gateway', 'open');
    await shows(get(server), /^(?!pod)/u);
  });

  await t.test('a worker serves the Services on its own address', async (t) => {
    const [, args = ''] = /naru (join .*)$/mu.exec(await machines.naru('server', 'token', 'create')) ?? [];
    await machines.naru('worker', ...args.split(' '), '--detach', '--extra-config=kube-proxy.proxy-mode=iptables');
    await shows(addressesOf('ssh'), `${server} ${worker}`);
    await shows(get(`${worker}:22`), /^pod/u);
    await t.rejects(get(`${worker}:5432`)(), { code: 28 });
    t.equal(await addressesOf('local')(), server);
    await machines.powerOff('worker');
    await kubectl('delete', 'node', 'worker');
    await shows(addressesOf('ssh'), server);
  });

  await t.test('without the ingress, a Service gets port 80, also at a new address', async (t) => {
    const moved = '198.51.100.77';
    await machines.naru('server', 'down');
    await machines.within(
      'server',
      'sh',
      '-ec',
      `ip address del ${server}/24 dev eth0; ip address add ${moved}/24 dev eth0`,
    );
    await machines.naru('server', 'up', '--disable=ingress', '--detach');
    await shows(get(moved), /^pod/u);
    t.equal(await addressesOf('web')(), moved);
  });
});
