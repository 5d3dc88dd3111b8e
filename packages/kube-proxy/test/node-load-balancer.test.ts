// Load balancers on the node's own addresses: the plans and the reports, on a simulated host and a virtual clock.
import { once } from 'node:events';
import { createServer, type AddressInfo } from 'node:net';
import { Registry } from 'prom-client';
import t from '@naru/testkit/tap';
import {
  leases,
  LOAD_BALANCER_LEASE,
  LOAD_BALANCER_ON_NODES_ANNOTATION,
  nodes,
  reportAnnotationOf,
  services,
} from '@naru/api';
import { RestClient, SharedInformerFactory } from '@naru/client';
import { silentLogger } from '@naru/component';
import { listeningSockets } from '@naru/node';
import { FakeApiServer, settle, VirtualClock } from '@naru/testkit';
import { newProxyMetrics } from '../src/metrics.ts';
import { NodeLoadBalancer } from '../src/node-load-balancer.ts';
import type { ServicePortPlan } from '../src/plan/service-plan.ts';
import { proxiedServices, Proxier } from '../src/proxier.ts';
import { ProxyHealth } from '../src/proxy-health.ts';
import { ServiceHealth } from '../src/service-health.ts';
import { ServiceWarnings } from '../src/service-warnings.ts';
import { newService } from './fixtures.ts';

const [OWN, PUBLIC, OTHER] = ['192.0.2.1', '203.0.113.1', '192.0.2.2'];
const REPORT = reportAnnotationOf('server');

class Host implements AsyncDisposable {
  readonly clock = new VirtualClock();
  sockets: readonly { readonly protocol: string; readonly address: string; readonly port: number }[] = [];
  isCutOff = false;
  /** The load balancer addresses in the plans after each sync. */
  readonly syncs: string[] = [];
  readonly warnings: string[] = [];
  readonly #stack = new AsyncDisposableStack();
  readonly client = this.#stack.use(new RestClient(this.#stack.use(new FakeApiServer()).access));

  async add(name: string, ports: readonly number[], ip?: string, protocol = 'TCP'): Promise<void> {
    const spec = {
      type: 'LoadBalancer',
      clusterIP: `10.96.0.${name.length}`,
      ports: ports.map((port) => ({ name: `p${port}`, port, protocol })),
    };
    const status = { loadBalancer: { ingress: ip === undefined ? [] : [{ ip, ipMode: 'Proxy' }] } };
    await this.client.create(services, { ...newService(spec, name), status }, { namespace: 'default' });
    await settle();
  }

  /** @param annotations those of the Lease; without them, there is none */
  async start(annotations?: Record<string, string>): Promise<void> {
    const { clock, client } = this;
    const [nodeName, logger, stop] = ['server', silentLogger(), new AbortController()];
    const addresses = [
      { type: 'InternalIP', address: OWN },
      { type: 'ExternalIP', address: PUBLIC },
    ];
    await client.create(nodes, { apiVersion: 'v1', kind: 'Node', metadata: { name: nodeName }, status: { addresses } });
    if (annotations !== undefined) {
      const metadata = {
        ...LOAD_BALANCER_LEASE,
        annotations: { ...annotations, [LOAD_BALANCER_ON_NODES_ANNOTATION]: 'true' },
      };
      await client.create(
        leases,
        { apiVersion: 'coordination.k8s.io/v1', kind: 'Lease', metadata },
        LOAD_BALANCER_LEASE,
      );
    }
    const informers = this.#stack.use(new SharedInformerFactory({ client, clock, logger }));
    const ownAddresses = new NodeLoadBalancer({
      nodeName,
      host: {
        addresses: () => [OWN],
        sockets: (protocol) => Promise.resolve(this.sockets.filter((each) => each.protocol === protocol)),
      },
      reservedPorts: new Set([443]),
      client: {
        patch: async (...args) =>
          await (this.isCutOff ? Promise.reject(new Error('unreachable')) : client.patch(...args)),
      },
      informers,
      clock,
      logger,
    });
    this.#stack.use(ownAddresses);
    const plans = new Map<string, readonly ServicePortPlan[]>();
    const sync = (changes: ReadonlyMap<string, readonly ServicePortPlan[]>): Promise<void> => {
      for (const [key, ports] of changes) plans.set(key, ports);
      const served = [...plans.values()]
        .flat()
        .flatMap(({ loadBalancerIPs, port }) => loadBalancerIPs.map((ip) => `${ip}:${port}`));
      this.syncs.push(served.join());
      return Promise.resolve();
    };
    const syncPeriodMs = 30_000;
    const proxyHealth = new ProxyHealth({ clock, syncPeriodMs });
    const recorder = {
      event: (_object: unknown, { message }: { message: string }) => void this.warnings.push(message),
    };
    new Proxier({
      informers,
      mode: { sync },
      health: new ServiceHealth({ proxyHealth, wildcardFamilies: [], onListenFailure: () => undefined, logger }),
      ownAddresses,
      nodeName,
      nodeIP: OWN,
      nodePortAddresses: { kind: 'primary' },
      reservedPorts: new Set(),
      syncPeriodMs,
      warnings: new ServiceWarnings({ services: proxiedServices(informers), recorder, logger }),
      metrics: newProxyMetrics(new Registry()),
      clock,
    }).attach(stop.signal);
    this.#stack.defer(() => stop.abort());
    informers.start(stop.signal);
    await settle();
  }

  async report(): Promise<string | undefined> {
    const { metadata } = await this.client.get(leases, LOAD_BALANCER_LEASE.name, LOAD_BALANCER_LEASE);
    return metadata.annotations?.[REPORT];
  }

  async pass(seconds: number): Promise<void> {
    for (let i = 0; i < seconds; i += 5) {
      await this.clock.advance(5000);
      await settle();
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#stack.disposeAsync();
  }
}

const sshd = { protocol: 'TCP', address: '::', port: 22 };

await t.test(
  "only free ports of the node's own address are served, from the first sync and without the Lease",
  async (t) => {
    await using host = new Host();
    host.sockets = [sshd];
    await host.add('a', [22, 443, 3000], OWN);
    await host.add('bb', [443, 4000], PUBLIC);
    await host.add('ccc', [5000], OTHER);
    await host.start();
    t.same(new Set(host.syncs), new Set([`${OWN}:3000,${OWN}:4000`]), 'behind NAT, traffic arrives at the InternalIP');
    t.same(host.warnings, []);
  },
);

await t.test('the report has the state of each port that a Service wants', async (t) => {
  await using host = new Host();
  host.sockets = [
    sshd,
    { protocol: 'UDP', address: '127.0.0.53', port: 53 },
    { protocol: 'UDP', address: OWN, port: 123 },
  ];
  await host.start({});
  await host.add('a', [22, 123, 443]);
  await host.add('bb', [53, 123, 443], undefined, 'UDP');
  t.equal(await host.report(), 'TCP/123=free,TCP/22=used,TCP/443=reserved,UDP/123=used,UDP/443=free,UDP/53=free');
  for (const name of ['a', 'bb']) await host.client.delete(services, name, { namespace: 'default' });
  await settle();
  t.equal(await host.report(), undefined);
});

await t.test(
  'a program keeps its port through a reboot and a restart, and releases it when it stays away',
  async (t) => {
    await using host = new Host();
    await host.add('a', [22]);
    await host.start({ [REPORT]: 'TCP/22=used' });
    for (const sockets of [[], [sshd], []]) {
      host.sockets = sockets;
      await host.pass(10);
      t.equal(await host.report(), 'TCP/22=used');
    }
    await host.pass(10);
    t.equal(await host.report(), 'TCP/22=free');
  },
);

await t.test('a program that starts later gets its port back without the API', async (t) => {
  await using host = new Host();
  await host.add('a', [22], OWN);
  await host.start({});
  t.equal(host.syncs.at(-1), `${OWN}:22`);
  host.isCutOff = true;
  host.sockets = [sshd];
  await host.pass(5);
  t.equal(host.syncs.at(-1), '');
  host.isCutOff = false;
  await host.pass(5);
  t.equal(await host.report(), 'TCP/22=used');
});

await t.test("an IPv6 listener is listed with its address, so that one on ::1 is not in a Service's way", async (t) => {
  for (const [host, expected] of Object.entries({ '::1': '::1', '::ffff:127.0.0.1': '127.0.0.1' })) {
    await using server = createServer().listen({ host, port: 0 });
    await once(server, 'listening');
    const { port } = server.address() as AddressInfo;
    const all = [...(await listeningSockets(process.pid, 'tcp')), ...(await listeningSockets(process.pid, 'tcp'))];
    t.ok(
      all.some((each) => each.port === port && each.address === expected),
      host,
    );
  }
});
