// The userspace mode with real sockets.
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { createServer as createHttpServer, get } from 'node:http';
import { connect, createServer, type AddressInfo, type Server, type Socket } from 'node:net';
import { endpointSlices, events, nodes, services, wellKnownAnnotations } from '@naru/api';
import { RestClient } from '@naru/client';
import { silentLogger, systemClock, type Clock, type Component } from '@naru/component';
import { eventually, FakeApiServer, freePort, settle, testEnvironment, VirtualClock } from '@naru/testkit';
import t from '@naru/testkit/tap';
import { start } from '../src/server.ts';
import { TcpService } from '../src/userspace/tcp-service.ts';
import { newBackend, newService, newSlice } from './fixtures.ts';

const [servicePort, nodePort] = [await freePort(), await freePort()];
/** Each test has its own cluster IP. */
let tests = 0;

class Cluster implements AsyncDisposable {
  readonly stack = new AsyncDisposableStack();
  readonly server = this.stack.use(new FakeApiServer());
  readonly client = this.stack.use(new RestClient(this.server.access));
  readonly clusterIP = `127.241.0.${++tests}`;

  async proxy(nodeName = 'node-1', nodeIP?: string, clock: Clock = systemClock): Promise<Component> {
    const options = {
      api: this.server.access,
      nodeName,
      nodeIP,
      nodePortAddresses: { kind: 'primary' },
      healthz: undefined,
    } as const;
    const proxy = this.stack.use(await start(options, testEnvironment({ clock })));
    await settle();
    return proxy;
  }

  async service(spec: object = {}): Promise<void> {
    await this.client.create(
      services,
      newService({ clusterIP: this.clusterIP, ports: [{ port: servicePort }], ...spec }),
      {
        namespace: 'default',
      },
    );
  }

  /** Replaces the endpoints with these ports, adding before it removes, and lets the proxies see the change. */
  async endpoints(ports: readonly number[], protocol = 'TCP'): Promise<void> {
    const options = { namespace: 'default' };
    const before = (await this.client.list(endpointSlices, options)).items.map((each) => each.ports?.[0]?.port ?? 0);
    for (const port of ports.filter((each) => !before.includes(each))) {
      const slice = newSlice([{ address: '127.0.0.1' }], { name: `web-${port}`, ports: [{ port, protocol }] });
      await this.client.create(endpointSlices, slice, options);
    }
    for (const port of before.filter((each) => !ports.includes(each)))
      await this.client.delete(endpointSlices, `web-${port}`, options);
    await settle();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.stack.disposeAsync();
  }
}

async function listen(server: Server): Promise<number> {
  await new Promise<void>((resolve) => server.listen({ port: 0, host: '127.0.0.1' }, resolve));
  return (server.address() as AddressInfo).port;
}

/** A TCP server that greets with its name, then echoes, and ends when the client does. */
async function echoServer(
  cluster: Cluster,
  name: string,
): Promise<{ readonly port: number; readonly stop: () => void }> {
  const sockets = new Set<Socket>();
  const server = createServer({ allowHalfOpen: true }, (socket) => {
    sockets.add(socket);
    socket.on('error', () => undefined);
    socket.write(`${name}\n`);
    socket.pipe(socket);
  });
  const port = await listen(server);
  const stop = (): void => {
    server.close();
    for (const socket of sockets) socket.destroy();
  };
  cluster.stack.defer(stop);
  return { port, stop };
}

/** Sends `text`, ends, and resolves with all that came back. */
async function ask(host: string, port: number, text = '', localAddress?: string): Promise<string> {
  return await new Promise((resolve, reject) => {
    const socket = connect({
      host,
      port,
      allowHalfOpen: true,
      ...(localAddress === undefined ? {} : { localAddress }),
    });
    let answer = '';
    socket.setEncoding('utf8').on('data', (data: string) => (answer += data));
    socket.on('error', reject);
    socket.on('end', () => resolve(answer));
    socket.end(text);
  });
}

const nameOf = (answer: string): string => answer.split('\n')[0] ?? '';

await t.test('the network programming latency counts each trigger time once', async (t) => {
  await using cluster = new Cluster();
  const healthz = { host: '127.0.0.1', port: await freePort() };
  const options = { api: cluster.server.access, nodeName: 'node-1', nodeIP: undefined, healthz };
  cluster.stack.use(await start({ ...options, nodePortAddresses: { kind: 'primary' } }, testEnvironment()));
  await settle();
  const slice = newSlice([{ address: '127.0.0.1' }]);
  const annotations = { [wellKnownAnnotations.lastChangeTriggerTime]: '2020-01-01T00:00:00Z' };
  const scope = { namespace: 'default' };
  const created = await cluster.client.create(
    endpointSlices,
    { ...slice, metadata: { ...slice.metadata, annotations } },
    scope,
  );
  await cluster.client.update(endpointSlices, { ...created, endpoints: [] });
  await cluster.client.delete(endpointSlices, created.metadata.name, scope);
  await settle();
  const metrics = await (await fetch(`http://127.0.0.1:${healthz.port}/metrics`)).text();
  t.match(metrics, /^kubeproxy_sync_proxy_rules_endpoint_changes_total 3$/mu);
  t.match(metrics, /^kubeproxy_network_programming_duration_seconds_count 1$/mu);
});

await t.test('a ClusterIP accepts connections only while it has endpoints', async (t) => {
  await using cluster = new Cluster();
  const { clusterIP } = cluster;
  await cluster.service();
  await cluster.proxy();
  await t.rejects(ask(clusterIP, servicePort), { code: 'ECONNREFUSED' });
  const a = await echoServer(cluster, 'a');
  const b = await echoServer(cluster, 'b');
  await cluster.endpoints([a.port, b.port]);
  const text = 'x'.repeat(3_000_000);
  const answer = await ask(clusterIP, servicePort, text);
  t.equal(answer.length, text.length + 2, 'all data passes, also after the client’s half-close');
  const names = new Set<string>();
  for (let i = 0; i < 4; i++) names.add(nameOf(await ask(clusterIP, servicePort)));
  t.equal(names.size, 2);
  await cluster.endpoints([]);
  await t.rejects(ask(clusterIP, servicePort), { code: 'ECONNREFUSED' });
  await cluster.endpoints([b.port]);
  t.equal(nameOf(await ask(clusterIP, servicePort)), 'b');
  await cluster.client.delete(services, 'web', { namespace: 'default' });
  await settle();
  await t.rejects(ask(clusterIP, servicePort), { code: 'ECONNREFUSED' });
});

await t.test('an endpoint that refuses connections is skipped', async (t) => {
  await using cluster = new Cluster();
  const dead = await echoServer(cluster, 'dead');
  const alive = await echoServer(cluster, 'alive');
  await cluster.service();
  await cluster.endpoints([dead.port, alive.port]);
  await cluster.proxy();
  dead.stop();
  for (let i = 0; i < 6; i++) t.equal(nameOf(await ask(cluster.clusterIP, servicePort)), 'alive');
});

await t.test('connections to a removed endpoint stay open, and new ones avoid it', async (t) => {
  await using cluster = new Cluster();
  const old = await echoServer(cluster, 'old');
  await cluster.service();
  await cluster.endpoints([old.port]);
  await cluster.proxy();
  const socket = connect({ host: cluster.clusterIP, port: servicePort });
  cluster.stack.defer(() => void socket.destroy());
  socket.setEncoding('utf8');
  t.same(await once(socket, 'data'), ['old\n']);
  const fresh = await echoServer(cluster, 'fresh');
  await cluster.endpoints([fresh.port]);
  for (let i = 0; i < 4; i++) t.equal(nameOf(await ask(cluster.clusterIP, servicePort)), 'fresh');
  socket.write('still here');
  t.same(await once(socket, 'data'), ['still here']);
  await cluster.endpoints([]);
  socket.write('without endpoints');
  t.same(await once(socket, 'data'), ['without endpoints']);
});

await t.test('a closed backend connection closes the client’s', async (t) => {
  await using cluster = new Cluster();
  const server = await echoServer(cluster, 'a');
  await cluster.service();
  await cluster.endpoints([server.port]);
  await cluster.proxy();
  const socket = connect({ host: cluster.clusterIP, port: servicePort });
  const ended = new Promise((resolve) => {
    socket.on('error', resolve).on('close', resolve).resume();
  });
  await once(socket, 'data');
  server.stop();
  await ended;
  t.pass('the client’s connection was closed');
});

await t.test('sessionAffinity ClientIP keeps a client at its endpoint', async (t) => {
  await using cluster = new Cluster();
  const [a, b, c] = [await echoServer(cluster, 'a'), await echoServer(cluster, 'b'), await echoServer(cluster, 'c')];
  await cluster.service({ sessionAffinity: 'ClientIP' });
  await cluster.endpoints([a.port, b.port, c.port]);
  await cluster.proxy();
  const first = nameOf(await ask(cluster.clusterIP, servicePort, '', '127.0.0.7'));
  for (let i = 0; i < 5; i++) t.equal(nameOf(await ask(cluster.clusterIP, servicePort, '', '127.0.0.7')), first);
  const clients = Array.from({ length: 60 }, (_, i) => `127.0.0.${i + 10}`);
  const names = await Promise.all(
    clients.map(async (client) => nameOf(await ask(cluster.clusterIP, servicePort, '', client))),
  );
  t.equal(new Set(names).size, 3, 'different clients are spread');
});

await t.test('several proxies share a ClusterIP, each has its own NodePort, and one may stop', async (t) => {
  await using cluster = new Cluster();
  const a = await echoServer(cluster, 'a');
  await cluster.service({ type: 'NodePort', ports: [{ port: servicePort, nodePort }] });
  await cluster.endpoints([a.port]);
  const addresses = [`127.242.0.1`, `127.242.0.2`];
  for (const [i, address] of addresses.entries())
    await cluster.client.create(nodes, {
      apiVersion: 'v1',
      kind: 'Node',
      metadata: { name: `node-${i}` },
      status: { addresses: [{ type: 'InternalIP', address }] },
    });
  const [first] = [await cluster.proxy('node-0'), await cluster.proxy('node-1', addresses[1])];
  for (const address of addresses) t.equal(nameOf(await ask(address, nodePort)), 'a');
  for (let i = 0; i < 20; i++) t.equal(nameOf(await ask(cluster.clusterIP, servicePort)), 'a');
  await first?.[Symbol.asyncDispose]();
  for (let i = 0; i < 20; i++) t.equal(nameOf(await ask(cluster.clusterIP, servicePort)), 'a');
  t.equal(nameOf(await ask(addresses[1] ?? '', nodePort)), 'a');
  await t.rejects(ask(addresses[0] ?? '', nodePort), { code: 'ECONNREFUSED' });
});

await t.test('a port in use is reported, and bound once it is free', async (t) => {
  await using cluster = new Cluster();
  const squatter = createServer((socket) => socket.end('squatter\n'));
  await new Promise<void>((resolve) => squatter.listen({ port: nodePort, host: '127.0.0.1' }, resolve));
  cluster.stack.defer(() => void squatter.close());
  const a = await echoServer(cluster, 'a');
  await cluster.service({ type: 'NodePort', ports: [{ port: servicePort, nodePort }] });
  await cluster.endpoints([a.port]);
  const clock = new VirtualClock();
  await cluster.proxy('node-1', '127.0.0.1', clock);
  t.equal(nameOf(await ask(cluster.clusterIP, servicePort)), 'a', 'the ClusterIP is served');
  const event = await eventually(async () => {
    await clock.advance(1000);
    return (await cluster.client.list(events)).items[0] ?? false;
  });
  t.match(event, {
    type: 'Warning',
    reason: 'FailedToOpenPort',
    message: new RegExp(
      String.raw`^can't open port "nodePort for default/web" \(127\.0\.0\.1:${nodePort}/tcp\), skipping it: .*EADDRINUSE`,
      'u',
    ),
  });
  squatter.close();
  await eventually(async () => {
    await clock.advance(1000);
    return nameOf(await ask('127.0.0.1', nodePort)) === 'a';
  });
});

await t.test('UDP: replies reach their clients, and a session moves when its endpoint is removed', async (t) => {
  await using cluster = new Cluster();
  const udpServer = async (name: string): Promise<number> => {
    const socket = createSocket('udp4');
    socket.on('message', (message, { port, address }) => socket.send(`${name}:${String(message)}`, port, address));
    await new Promise<void>((resolve) => socket.bind(0, '127.0.0.1', resolve));
    cluster.stack.defer(() => void socket.close());
    return socket.address().port;
  };
  const [a, b] = [await udpServer('a'), await udpServer('b')];
  await cluster.service({ ports: [{ port: servicePort, protocol: 'UDP' }] });
  await cluster.endpoints([a, b], 'UDP');
  await cluster.proxy();
  const newClient = () => {
    const socket = createSocket('udp4');
    cluster.stack.defer(() => void socket.close());
    /** Returns the name of the backend that echoes `text`. */
    return async (text: string): Promise<string> => {
      socket.send(text, servicePort, cluster.clusterIP);
      const [name = '', echoed] = String(await once(socket, 'message').then(([message]) => message as Buffer)).split(
        ':',
      );
      t.equal(echoed, text);
      return name;
    };
  };
  const [one, two] = [newClient(), newClient()];
  const [first, second] = [await one('1'), await two('2')];
  t.same(new Set([first, second]), new Set(['a', 'b']), 'clients are spread');
  t.equal(await one('3'), first, 'a client keeps its endpoint');
  await cluster.endpoints([second === 'a' ? a : b], 'UDP');
  t.equal(await one('4'), second);
});

await t.test('connections beyond the limit are dropped until one ends', async (t) => {
  await using cluster = new Cluster();
  const a = await echoServer(cluster, 'a');
  const backends = [newBackend('127.0.0.1', a.port)];
  const address = cluster.clusterIP;
  const service = new TcpService(
    {
      key: '',
      kind: 'clusterIP',
      protocol: 'TCP',
      address,
      port: 0,
      servicePort: 'web',
      backends,
      affinityMs: undefined,
      sources: undefined,
    },
    { clock: systemClock, logger: silentLogger(), connectionsMax: 2 },
  );
  cluster.stack.defer(() => service.destroy());
  service.update({ backends, affinityMs: undefined, sources: undefined });
  const port = await service.listen({ address, port: 0, reusePort: false });
  const held = [connect({ host: address, port }), connect({ host: address, port })];
  for (const socket of held) {
    cluster.stack.defer(() => void socket.destroy());
    await new Promise((resolve) => socket.once('data', resolve));
  }
  t.equal(service.connections, 2);
  t.not(nameOf(await ask(address, port).catch(() => 'dropped')), 'a');
  held[0]?.end();
  await eventually(() => service.connections === 1);
  t.equal(nameOf(await ask(address, port)), 'a');
});

await t.test('a rolling update under steady traffic loses no request', async (t) => {
  await using cluster = new Cluster();
  await cluster.service();
  const startHttp = async (name: string) => {
    const server = createHttpServer((_request, response) => response.end(name));
    const port = await listen(server);
    cluster.stack.defer(() => {
      server.close();
      server.closeAllConnections();
    });
    return { port, drain: () => server.close() };
  };
  let running = [await startHttp('v0'), await startHttp('v0')];
  await cluster.endpoints(running.map(({ port }) => port));
  await cluster.proxy();
  const failures: unknown[] = [];
  const bodies = new Set<string>();
  let requests = 0;
  const traffic = { on: true };
  const clients = Array.from({ length: 4 }, async () => {
    while (traffic.on) {
      await new Promise<void>((resolve) => {
        const request = get({ host: cluster.clusterIP, port: servicePort, agent: false }, (response) => {
          let body = '';
          response.setEncoding('utf8').on('data', (data: string) => (body += data));
          response.on('end', () => {
            requests++;
            bodies.add(body);
            resolve();
          });
        });
        request.on('error', (error) => {
          failures.push(error);
          resolve();
        });
      });
    }
  });
  for (let round = 1; round <= 5; round++) {
    // As in a rolling update: add a pod, then remove one.
    for (let i = 0; i < 2; i++) {
      const fresh = await startHttp(`v${round}`);
      const [oldest, ...rest] = running;
      await cluster.endpoints([...running, fresh].map(({ port }) => port));
      running = [...rest, fresh];
      await cluster.endpoints(running.map(({ port }) => port));
      oldest?.drain();
    }
    await eventually(() => bodies.has(`v${round}`) && requests > 5 * round);
  }
  traffic.on = false;
  await Promise.all(clients);
  t.same(failures, []);
  t.ok(requests > 20, `${requests} requests`);
});
