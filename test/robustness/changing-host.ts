/** Two machines with an application on each, and a router that is their only way to a resolver and a web server. */
import { once } from 'node:events';
import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { TAP } from 'tap';
import { BUSYBOX_IMAGE, loadBusybox } from '../containers/busybox-image.ts';
import { startMachines, type Machines } from '../containers/machines.ts';

export const hosts = ['first', 'worker'] as const;
export type Host = (typeof hosts)[number];

const nodeOf = { first: 'node-1', worker: 'worker' } as const;
const nodePortOf = { first: 30_080, worker: 30_081 } as const;
const HOST_PORT = 8088;
const DISK_MIB = 600;

/** Serves HTTP, and answers every A query with the address of that server. Each line of stdin moves the resolver to another address. */
const ROUTER = `
const address = process.argv[1];
http.createServer((_, response) => response.end('outside')).listen(80);
let resolver;
readline.createInterface(process.stdin).on('close', process.exit).on('line', (line) => {
  resolver?.close();
  resolver = dgram.createSocket('udp4').on('message', (query, from) => {
    const end = query.indexOf(0, 12) + 5;
    const isA = query[end - 3] === 1;
    const record = [192, 12, 0, 1, 0, 1, 0, 0, 0, 0, 0, 4, ...address.split('.').map(Number)];
    const header = [query[0], query[1], 129, 128, 0, 1, 0, Number(isA), 0, 0, 0, 0];
    resolver.send(Buffer.from([...header, ...query.subarray(12, end), ...(isA ? record : [])]), from.port, from.address);
  }).bind(53, line, () => console.log('listening'));
});`;

export function podOn(host: Host, name: string, script: string, more: object = {}): object {
  const container = { name: 'app', image: BUSYBOX_IMAGE, command: ['sh', '-c', script], ...more };
  return {
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: { name, labels: { app: name } },
    spec: {
      nodeName: nodeOf[host],
      terminationGracePeriodSeconds: 0,
      volumes: [{ name: 'cache', emptyDir: {} }],
      containers: [{ ...container, volumeMounts: [{ name: 'cache', mountPath: '/cache' }] }],
    },
  };
}

function applicationOn(host: Host): readonly object[] {
  const script = `echo ${host} > /cache/index.html; exec httpd -f -v -p 80 -h /cache`;
  const ports = [{ containerPort: 80, ...(host === 'worker' && { hostPort: HOST_PORT }) }];
  const spec = { type: 'NodePort', selector: { app: host }, ports: [{ port: 80, nodePort: nodePortOf[host] }] };
  return [podOn(host, host, script, { ports }), { apiVersion: 'v1', kind: 'Service', metadata: { name: host }, spec }];
}

export class ChangingHost {
  readonly machines: Machines;
  readonly portBase: number;
  readonly #dir: string;
  readonly #router: ReturnType<Machines['spawn']>;
  #serial = 0;

  private constructor({ machines, dir, portBase }: Awaited<ReturnType<typeof startMachines>>) {
    this.machines = machines;
    this.portBase = portBase;
    this.#dir = dir;
    this.#router = machines.spawn('router', process.execPath, '--eval', ROUTER, machines.addressOf('router'));
  }

  static async start(t: TAP): Promise<ChangingHost> {
    const self = new ChangingHost(await startMachines(t, [...hosts, 'router']));
    const { machines } = self;
    t.teardown(() => void self.#router.stdin.end());
    await self.moveResolver();
    for (const host of hosts) {
      await machines.boot(host);
      await self.sh(host, `mkdir -p /var/lib/cni; mount -t tmpfs cni /var/lib/cni`);
      await self.sh(host, `mount --bind ${join(self.#dir, 'resolv.conf')} /etc/resolv.conf`);
    }
    const dataDir = machines.dataDirOf('first');
    await mkdir(dataDir);
    await self.sh('first', `mount -t tmpfs -o size=${DISK_MIB}m,mode=700 disk ${dataDir}`);
    const flags = ['--runtime=containerd', '--egress', '--nodes=2', '--kv=1', '--apiservers=1', '--detach'];
    flags.push(`--listen=${machines.addressOf('first')}`, `--port-base=${self.portBase}`);
    await machines.naru('first', 'up', ...flags, '--extra-config=kubelet.eviction-pressure-transition-period=1s');
    const [, ...invitation] = (await machines.naru('first', 'token', 'create')).trim().split(' ');
    await machines.naru('worker', ...invitation, '--detach');
    for (const host of hosts) await loadBusybox(async (...args) => await machines.naru(host, ...args));
    await self.apply(...hosts.flatMap(applicationOn));
    return self;
  }

  async sh(machine: string, script: string): Promise<string> {
    return await this.machines.within(machine, 'sh', '-ec', script);
  }

  async kubectl(...args: readonly string[]): Promise<string> {
    return await this.machines.kubectl('first', '--request-timeout=10s', ...args);
  }

  async apply(...items: readonly object[]): Promise<void> {
    const file = join(this.#dir, 'objects.json');
    await writeFile(file, JSON.stringify({ apiVersion: 'v1', kind: 'List', items }));
    await this.kubectl('apply', '-f', file);
  }

  /** Gives the resolver a new address, and writes it into the machines' resolv.conf, as a DHCP client does. */
  async moveResolver(): Promise<void> {
    const address = `198.51.100.${100 + (this.#serial++ % 100)}`;
    await this.sh('router', `ip address replace ${address}/24 dev eth0`);
    this.#router.stdin.write(`${address}\n`);
    await once(this.#router.stdout, 'data');
    await writeFile(join(this.#dir, 'resolv.conf'), `nameserver ${address}\n`);
  }

  /** @throws Error unless both applications answer the router and each other, they reach the router by name, and the API stores a write */
  async checkApplication(): Promise<void> {
    const get = (target: string, answer: string): string =>
      `timeout 3 busybox wget -Y off -qO- http://${target}/ | busybox grep -qx ${answer} || { echo no answer from ${target} >&2; exit 1; }`;
    const serial = this.#serial++;
    const published = hosts.flatMap((via) =>
      hosts.map((host) => get(`${this.machines.addressOf(via)}:${nodePortOf[host]}`, host)),
    );
    const inside = [...hosts.map((host) => get(host, host)), get(`name-${serial}.example.`, 'outside')];
    await Promise.all([
      this.sh('router', [...published, get(`${this.machines.addressOf('worker')}:${HOST_PORT}`, 'worker')].join('\n')),
      ...hosts.map(async (host) => await this.kubectl('exec', host, '--', 'sh', '-c', inside.join('\n'))),
      this.kubectl('annotate', '--overwrite', 'namespace', 'default', `written=${serial}`),
    ]);
  }

  /** The remarks of `naru status --check` if it fails; undefined if it succeeds. */
  async faults(host: Host): Promise<string | undefined> {
    return await this.machines.naru(host, 'status', '--check').then(
      () => undefined,
      ({ stderr }: { readonly stderr: string }) => stderr,
    );
  }
}
