// Several announcers on one API server and a virtual clock. Their hosts are simulated, including the lifetimes of addresses.
import assert from 'node:assert/strict';
import { slow } from '@naru/testkit/scale';
import t, { containing } from '@naru/testkit/tap';
import {
  endpointSlices,
  keyOf,
  leases,
  LOAD_BALANCER_LEASE,
  LOAD_BALANCER_POOL_ANNOTATION,
  nodes,
  parseCidr,
  services,
  type Cidr,
  type Service,
} from '@naru/api';
import { RestClient, SharedInformerFactory, type Client } from '@naru/client';
import { silentLogger } from '@naru/component';
import type { InterfaceAddress } from '@naru/node';
import { FakeApiServer, settle, VirtualClock } from '@naru/testkit';
import { Announcer, type AnnounceOptions, type AnnouncingHost } from '../src/announcer/announcer.ts';
import type { HostNetwork } from '../src/plan/announcement.ts';
import type { AnnouncedPorts } from '../src/plan/announcement-filter.ts';
import { planService, type ServicePortPlan } from '../src/plan/service-plan.ts';
import { newService, newSlice } from './fixtures.ts';

const ADDRESS = '192.0.2.100';
/** How late the kernel may remove an expired address. */
const KERNEL_DELAY_MS = 1250;
const STEP_MS = 250;

class SimulatedHost implements AnnouncingHost {
  readonly arps: string[] = [];
  filter: AnnouncedPorts = new Map();
  isCutOff = false;
  isBroken = false;
  readonly #expiries = new Map<string, number>();
  readonly #clock: VirtualClock;
  readonly #own: string;

  constructor(clock: VirtualClock, own: string) {
    this.#clock = clock;
    this.#own = own;
  }

  get addresses(): readonly string[] {
    return [...this.#expiries].flatMap(([address, ms]) => (ms > this.#clock.monotonic() ? [address] : []));
  }

  networks(): readonly HostNetwork[] {
    return [this.#own, ...this.addresses].map((each) => ({ ...(parseCidr(`${each}/24`) as Cidr), device: 'eth0' }));
  }

  list(): Promise<readonly InterfaceAddress[]> {
    return Promise.resolve(this.addresses.map((address) => ({ address, device: 'eth0', prefixLength: 24 })));
  }

  assign(addresses: readonly InterfaceAddress[], lifetimeSeconds: number): Promise<void> {
    if (this.isBroken && addresses.length > 0) return Promise.reject(new Error('Operation not permitted'));
    for (const { address } of addresses) {
      assert(this.filter.has(address), 'the filter precedes the address');
      this.#expiries.set(address, this.#clock.monotonic() + lifetimeSeconds * 1000 + KERNEL_DELAY_MS);
    }
    return Promise.resolve();
  }

  remove(addresses: readonly InterfaceAddress[]): Promise<void> {
    for (const { address } of addresses) this.#expiries.delete(address);
    return Promise.resolve();
  }

  sendGratuitousArp(addresses: readonly InterfaceAddress[]): Promise<void> {
    this.arps.push(...addresses.map(({ address }) => address));
    return Promise.resolve();
  }

  setFilter(ports: AnnouncedPorts): Promise<void> {
    this.filter = ports;
    return Promise.resolve();
  }

  removeAll(): Promise<void> {
    this.#expiries.clear();
    return this.setFilter(new Map());
  }
}

class Lan implements AsyncDisposable {
  readonly clock = new VirtualClock();
  readonly server = new FakeApiServer();
  readonly hosts = new Map<string, SimulatedHost>();
  readonly events: string[] = [];
  readonly #stack = new AsyncDisposableStack();
  readonly #announcers = new Set<Announcer>();
  readonly #plans = new Map<string, readonly ServicePortPlan[]>();
  readonly client = new RestClient(this.server.access);

  static async start(...names: readonly string[]): Promise<Lan> {
    const lan = new Lan();
    const metadata = {
      ...LOAD_BALANCER_LEASE,
      annotations: { [LOAD_BALANCER_POOL_ANNOTATION]: '192.0.2.100-192.0.2.250' },
    };
    await lan.client.create(
      leases,
      { apiVersion: 'coordination.k8s.io/v1', kind: 'Lease', metadata },
      LOAD_BALANCER_LEASE,
    );
    for (const [i, name] of names.entries()) {
      lan.hosts.set(name, new SimulatedHost(lan.clock, `192.0.2.${i + 1}`));
      await lan.client.create(nodes, { apiVersion: 'v1', kind: 'Node', metadata: { name } });
    }
    return lan;
  }

  host(name: string): SimulatedHost {
    const host = this.hosts.get(name);
    assert(host !== undefined, 'a known host');
    return host;
  }

  async addService(name: string, ip: string, spec: NonNullable<Service['spec']> = {}): Promise<void> {
    const wanted = {
      ...newService({ type: 'LoadBalancer', clusterIP: '10.96.0.9', ...spec }, name),
      status: { loadBalancer: { ingress: [{ ip }] } },
    };
    const service = await this.client.create(services, wanted, { namespace: 'default' });
    this.#plans.set(keyOf(service), planService({ service, slices: [], node: { name: '', zone: undefined } }));
  }

  /** Starts a kube-proxy's announcer with the Services added so far. Being cut off fails its requests, but not its watches. */
  async run(nodeName: string, options: AnnounceOptions = {}): Promise<Announcer> {
    const { clock } = this;
    const [host, logger, stop] = [this.host(nodeName), silentLogger(), new AbortController()];
    const request = async <T>(send: () => Promise<T>): Promise<T> => {
      if (host.isCutOff) throw new Error('unreachable');
      return await send();
    };
    const client: Pick<Client, 'get' | 'patch'> = {
      get: async (...args) => await request(async () => await this.client.get(...args)),
      patch: async (...args) => await request(async () => await this.client.patch(...args)),
    };
    const informers = this.#stack.use(new SharedInformerFactory({ client: this.client, clock, logger }));
    const recorder = {
      event: (_object: unknown, { reason, message }: { reason: string; message: string }) =>
        void this.events.push(`${reason}: ${message}`),
    };
    const parts = { host, client, informers, recorder, clock, logger };
    const announcer = new Announcer({
      ...options,
      ...parts,
      nodeName,
      nodeIP: undefined,
      sockets: undefined,
      syncPeriodMs: 30_000,
    });
    this.#announcers.add(announcer);
    await announcer.attach(stop.signal);
    informers.start(stop.signal);
    await informers.synced();
    announcer.sync(this.#plans);
    return announcer;
  }

  holders(): readonly string[] {
    return [...this.hosts].flatMap(([name, host]) => (host.addresses.includes(ADDRESS) ? [name] : []));
  }

  /** Advances the clock, and checks at each step that at most one host has the address. Returns the holders that it saw. */
  async pass(ms: number): Promise<readonly string[]> {
    const seen = new Set<string>();
    for (let left = ms; left > 0; left -= STEP_MS) {
      await this.clock.advance(STEP_MS);
      assert(this.holders().length <= 1, 'two hosts have the address');
      seen.add(this.holders()[0] ?? 'none');
    }
    return [...seen];
  }

  /** Asserts the address's holder without advancing the clock, so no entry expires. */
  async assertHeldBy(name: string): Promise<void> {
    await settle();
    assert.deepEqual(this.holders(), [name]);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const each of this.#announcers) await each[Symbol.asyncDispose]();
    await this.#stack.disposeAsync();
    await this.client[Symbol.asyncDispose]();
    await this.server[Symbol.asyncDispose]();
  }
}

/** Two nodes, of which `a` holds the address. */
async function startPair(options: AnnounceOptions = {}): Promise<readonly [Lan, Announcer]> {
  const lan = await Lan.start('a', 'b');
  await lan.addService('web', ADDRESS);
  const announcer = await lan.run('a', options);
  await lan.assertHeldBy('a');
  await lan.run('b');
  return [lan, announcer];
}

await t.test(
  'if nodes start together, one announces, with one write per period for any number of Services',
  slow,
  async (t) => {
    await using lan = await Lan.start('a', 'b', 'c');
    for (let i = 100; i < 200; i++) await lan.addService(`web-${i}`, `192.0.2.${i}`);
    await Promise.all(['a', 'b', 'c'].map(async (name) => await lan.run(name)));
    await lan.pass(5000);
    const before = lan.server.revision;
    const [holder = '', ...others] = await lan.pass(20_000);
    t.same(others, []);
    t.equal(lan.host(holder).addresses.length, 100);
    t.equal(lan.server.revision - before, 10);
    t.equal(lan.host(holder).arps.filter((each) => each === ADDRESS).length, 3);
    t.match(
      lan.events,
      Array.from({ length: 100 }, (_, i) =>
        containing(`NodeAssigned: announcing 192.0.2.${100 + i} from node "${holder}"`),
      ),
    );
  },
);

await t.test(
  'a holder that is cut off loses the address before another takes it, and does not take it back',
  async (t) => {
    const [lan] = await startPair();
    await using _lan = lan;
    lan.host('a').isCutOff = true;
    t.same(await lan.pass(13_000), ['a', 'none', 'b']);
    t.same(lan.host('b').arps, [ADDRESS]);
    lan.host('a').isCutOff = false;
    t.same(await lan.pass(15_000), ['b']);
    t.equal(lan.host('a').filter.size, 0);
  },
);

await t.test('a node with a stalled watch does not take the address of a live holder', async (t) => {
  const [lan] = await startPair();
  await using _lan = lan;
  lan.server.holdWatches();
  t.same(await lan.pass(30_000), ['a']);
});

await t.test('the address outlasts a failover of the API, but not a long outage', async (t) => {
  const [lan] = await startPair();
  await using _lan = lan;
  const outage = async (ms: number): Promise<readonly string[]> => {
    for (const host of lan.hosts.values()) host.isCutOff = true;
    const seen = await lan.pass(ms);
    for (const host of lan.hosts.values()) host.isCutOff = false;
    return seen;
  };
  await lan.pass(1750);
  t.same([...(await outage(7000)), ...(await lan.pass(3000))], ['a', 'a']);
  t.same(await outage(20_000), ['a', 'none']);
  await lan.pass(1000);
  t.equal(lan.holders().length, 1);
});

await t.test('a machine that has all nodes keeps the address without the API', async (t) => {
  for (const [forNodes, expected] of [
    [['a', 'b'], ['a']],
    [['a'], ['a', 'none']],
  ] as const) {
    await using lan = await Lan.start('a', 'b');
    await lan.addService('web', ADDRESS);
    await lan.run('a', { forNodes });
    await lan.assertHeldBy('a');
    lan.host('a').isCutOff = true;
    t.same(await lan.pass(15_000), expected);
  }
});

await t.test('the address stays during a restart, and moves if no successor comes', async (t) => {
  const [lan, announcer] = await startPair();
  await using _lan = lan;
  await announcer[Symbol.asyncDispose]();
  t.same(await lan.pass(14_000), ['a']);
  const successor = await lan.run('a');
  t.same(await lan.pass(15_000), ['a']);
  await successor[Symbol.asyncDispose]();
  t.same(await lan.pass(18_000), ['a', 'none', 'b']);
});

await t.test('the address moves at once when its holder leaves', async (t) => {
  const [lan, announcer] = await startPair({ isLeaving: () => true });
  await using _lan = lan;
  await announcer[Symbol.asyncDispose]();
  await lan.assertHeldBy('b');
  t.equal(lan.host('a').filter.size, 0);
});

await t.test('a node that cannot assign the address leaves it to another', async (t) => {
  const [lan] = await startPair();
  await using _lan = lan;
  lan.host('a').isBroken = true;
  await lan.pass(3000);
  await lan.assertHeldBy('b');
  t.match(lan.events, [
    /^NodeAssigned: .* from node "a"/u,
    'FailedToAnnounce: node "a" cannot announce the address: Error: Operation not permitted',
    /^NodeAssigned: .* from node "b"/u,
  ]);
});

await t.test('one node announces a shared address, with the ports and endpoints of all of its Services', async (t) => {
  await using lan = await Lan.start('a', 'b');
  await lan.addService('web', ADDRESS, { externalTrafficPolicy: 'Local' });
  await lan.addService('dns', ADDRESS, { ports: [{ port: 53, protocol: 'UDP' }] });
  await lan.client.create(endpointSlices, newSlice([{ address: '10.244.1.2', nodeName: 'b' }]), {
    namespace: 'default',
  });
  for (const name of ['a', 'b']) await lan.run(name);
  await lan.assertHeldBy('b');
  t.same(
    lan
      .host('b')
      .filter.get(ADDRESS)
      ?.map(({ port }) => port),
    [80, 53],
  );
  t.match(lan.events, [containing('from node "b"'), containing('from node "b"')], 'each Service has the event');
});

await t.test('with externalTrafficPolicy Local, the address follows the ready endpoint', async (t) => {
  await using lan = await Lan.start('a', 'b');
  await lan.addService('web', ADDRESS, { externalTrafficPolicy: 'Local' });
  const sliceWith = (ready: string) =>
    newSlice(
      ['a', 'b'].map((nodeName, i) => ({
        address: `10.244.${i}.2`,
        nodeName,
        conditions: { ready: nodeName === ready },
      })),
    );
  const options = { namespace: 'default' };
  await lan.client.create(endpointSlices, sliceWith('b'), options);
  for (const name of ['a', 'b']) await lan.run(name);
  t.same(
    (await lan.pass(3000)).filter((each) => each !== 'none'),
    ['b'],
  );
  await lan.client.update(endpointSlices, sliceWith('a'), options);
  t.equal((await lan.pass(5000)).at(-1), 'a');
});

await t.test(
  "only the pool's addresses are announced, as the pool is at the time, and never a host's or a node's own",
  async (t) => {
    await using lan = await Lan.start('a');
    for (const last of [1, 50, 60, 100, 255]) await lan.addService(`web-${last}`, `192.0.2.${last}`);
    await lan.addService('classy', '192.0.2.101', { loadBalancerClass: 'example.com/other' });
    const status = { addresses: [{ type: 'InternalIP', address: '192.0.2.60' }] };
    await lan.client.create(nodes, { apiVersion: 'v1', kind: 'Node', metadata: { name: 'other' }, status });
    await lan.run('a');
    await lan.assertHeldBy('a');
    t.same(lan.host('a').addresses, [ADDRESS]);
    const { name, namespace } = LOAD_BALANCER_LEASE;
    const annotations = { [LOAD_BALANCER_POOL_ANNOTATION]: '192.0.2.0/26,192.0.2.255' };
    await lan.client.patch(leases, name, 'merge', { metadata: { annotations } }, { namespace });
    await settle();
    t.same(lan.host('a').addresses, ['192.0.2.50']);
    await lan.client.delete(leases, name, { namespace });
    await settle();
    t.equal(lan.host('a').filter.size, 0);
    t.same(lan.host('a').addresses, []);
  },
);
