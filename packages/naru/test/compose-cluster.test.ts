import { execFile } from 'node:child_process';
import { readFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import t, { containing } from '@naru/testkit/tap';
import { decodeYaml } from '@naru/component/configuration';
import { forwardedPorts } from '../src/places/compose/front-service.ts';
import { SOCKET_DIR } from '../src/places/compose/image-socket.ts';
import { HEALTH_FILE, JOIN_FILE } from '../src/places/compose/service-files.ts';
import { followStopLimits } from '../src/base/stop-signals.ts';
import { describeCluster } from '../src/machine/describe-machine.ts';
import type { ControlPlane } from '../src/machine/machine.ts';
import { describeCompose, nodeNames, type ComposeNodes } from '../src/places/compose/compose-cluster.ts';
import { componentEnvironment } from '../src/host/processes/component-command.ts';
import { files } from '../src/spec/data-dir-layout.ts';
import { composeRows, isForNodes, variableOf } from '../src/spec/option-rows.ts';
import { defaultOptions } from '../src/spec/options.ts';
import { portOffsets } from '../src/spec/ports.ts';
import type { ProcessSpec } from '../src/spec/process-spec.ts';

const root = join(import.meta.dirname, '..', '..', '..');

interface Service {
  readonly command?: readonly string[];
  readonly ports?: readonly string[];
  readonly volumes?: readonly string[];
  readonly profiles?: readonly string[];
  readonly network_mode?: string;
  readonly restart?: string;
  readonly depends_on?: object;
  readonly stop_grace_period?: string;
  readonly environment?: Readonly<Record<string, string>>;
}

async function servicesOf(file: string): Promise<Readonly<Record<string, Service>>> {
  const text = (await readFile(join(root, file), 'utf8')).replaceAll('!reset ', '');
  return (decodeYaml(text).value as { readonly services: Record<string, Service> }).services;
}

const base = await servicesOf('docker-compose.yml');
const overrides = await servicesOf('docker-compose.processes.yml');
const compose = (nodes: ComposeNodes): ControlPlane =>
  describeCompose({ dataDir: '/naru', nodes, address: '172.18.0.7' });
const flagsOf = ({ args }: ProcessSpec): string[] => args.map((each) => each.slice(0, each.indexOf('=')));

for (const [nodes, runtime] of [['images', 'containerd'] as const, ['processes', 'process'] as const]) {
  await t.test(`${nodes}: the compose files have a service for each process, and no other`, async (t) => {
    const names = new Set([...Object.keys(base), ...(nodes === 'images' ? [] : Object.keys(overrides))]);
    const started = [...names]
      .map((name) => ({ name, ...base[name], ...(nodes === 'images' ? {} : overrides[name]) }))
      .filter(({ name, profiles }) => profiles === undefined && !/^(preflight|pki|naru|token|node-\d)$/u.test(name));
    t.strictSame(
      Object.fromEntries(started.map(({ name, command }) => [name, command])),
      Object.fromEntries(compose(nodes).processes.map(({ name }) => [name, [name]])),
    );
  });

  await t.test(
    `${nodes}: each control-plane process of \`naru up\` has a service with at least its flags`,
    async (t) => {
      const { processes } = describeCluster({ ...defaultOptions, dataDir: '/data', runtime });
      for (const spec of processes.filter(({ node }) => node === undefined)) {
        const service = compose(nodes).processes.find(({ role }) => role === spec.role);
        const flags = service === undefined ? [] : flagsOf(service);
        // The replicas of a service have the same flags, so they cannot have a port or an identity each, and must compete for their Lease.
        const needed = flagsOf(spec).filter((each) => !/^--(?:metrics-bind-address$|leader-elect-)/u.test(each));
        t.strictSame(
          needed.filter((each) => !flags.includes(each)),
          [],
          spec.name,
        );
      }
    },
  );
}

await t.test('the address ranges are those that existing volumes hold', async (t) => {
  t.match(compose('images'), {
    serviceCidr: '10.96.0.0/16',
    podCidr: '10.244.0.0/16',
    loadBalancerCidr: '10.160.0.0/22',
  });
  t.match(compose('processes'), {
    serviceCidr: '127.21.0.0/16',
    podCidr: '127.22.0.0/15',
    loadBalancerCidr: '127.20.240.0/20',
    nodeAddresses: ['127.20.0.2', '127.20.0.3'],
  });
});

await t.test("every published port but the dashboard's is forwarded", async (t) => {
  const published = (base['naru']?.ports ?? []).flatMap((each) => {
    const [first = 0, last = first] = (each.split(':').at(-1) ?? '').split('-').map(Number);
    return Array.from({ length: last - first + 1 }, (_, i) => first + i);
  });
  t.strictSame(
    published.filter((port) => port !== defaultOptions.portBase + portOffsets.dashboard),
    forwardedPorts(compose('images')).map(({ port }) => port),
  );
});

await t.test('each port is published under its own number by default, and preflight.sh checks it', async (t) => {
  // Compose expands variables as a shell does.
  const expand = async (text: string): Promise<string> =>
    (await promisify(execFile)('/bin/sh', ['-c', `printf %s "${text}"`], { env: {} })).stdout;
  const variables = { ...base['preflight']?.environment };
  for (const row of composeRows) delete variables[variableOf(row)];
  const ports = base['naru']?.ports ?? [];
  const targets = ports.map((each) => each.split(':').at(-1));
  t.strictSame(await Promise.all(Object.values(variables).map(expand)), targets);
  t.strictSame(
    ports,
    Object.values(variables).map((each, i) => `127.0.0.1:${each}:${targets[i]}`),
  );
  const preflight = await readFile(join(root, 'scripts', 'preflight.sh'), 'utf8');
  t.match(preflight, containing(`for variable in ${Object.keys(variables).join(' ')};`));
});

await t.test('the compose files and scripts use the same names and paths as the code', async (t) => {
  const script = async (name: string): Promise<string> => await readFile(join(root, 'scripts', name), 'utf8');
  for (const name of [files.composeNodes, files.composeIpFamily])
    t.match(await script('preflight.sh'), containing(`record ${name} `));
  t.match(await script('healthy.sh'), containing(`< ${HEALTH_FILE} `));
  const { recordDir, volume, members } = compose('images');
  for (const { name } of members)
    t.strictSame(base[name]?.volumes, ['pki:/naru:ro', `store:${recordDir}`, `${name}:${volume}`]);
  t.strictSame(
    Object.keys(base).filter((name) => name.startsWith('node-')),
    nodeNames,
  );
  for (const name of nodeNames) {
    t.strictSame(base[name]?.command, [`--node-name=${name}`]);
    t.ok(base[name]?.volumes?.includes(`token:${dirname(JOIN_FILE)}:ro`), 'join token');
    t.ok(base[name]?.volumes?.includes(`sockets:${SOCKET_DIR}`), 'image sockets');
  }
});

await t.test('an engine can start the services in any order', async (t) => {
  const sharing = Object.entries(base).filter(([, service]) => service.network_mode?.startsWith('service:') === true);
  t.strictSame(sharing, [], "none needs another's network namespace");
  const once = Object.keys(base).filter((name) => base[name]?.restart !== 'unless-stopped');
  t.strictSame(once, ['preflight', 'token', 'restore', 'backup']);
});

await t.test('nodes stop before the services that their pods need, and know their stop timeout', async (t) => {
  for (const node of [base['node-1'], base['node-2'], overrides['kubelet-1'], overrides['kubelet-2']]) {
    t.hasProps(node?.depends_on ?? {}, ['apiserver', 'controller-manager', 'cluster-dns']);
    t.equal(node?.stop_grace_period, `${node?.environment?.['NARU_STOP_TIMEOUT']}s`);
  }
});

await t.test('pods get the stop timeout less the time for cleanup, and nothing after a second signal', async (t) => {
  const limits = (timeout: string): readonly number[] => {
    const [first, second] = [new AbortController(), new AbortController()];
    const found: number[] = [];
    const context = { env: { NARU_STOP_TIMEOUT: timeout }, signal: first.signal, secondSignal: second.signal };
    followStopLimits(context, (graceMs) => found.push(graceMs));
    first.abort();
    second.abort();
    return found;
  };
  t.strictSame(['150', '10', ''].map(limits), [[120_000, 0], [5000, 0], [0]]);
  t.throws(() => limits('2m'), /NARU_STOP_TIMEOUT=2m: must be a number of seconds/u);
});

await t.test('a Windows checkout keeps LF line ends in scripts', async (t) => {
  const dir = t.testdir({ '.gitattributes': await readFile(join(root, '.gitattributes')), 'a.sh': 'true\n' });
  const git = async (...args: string[]): Promise<unknown> =>
    await promisify(execFile)('git', ['-c', 'core.autocrlf=true', ...args], { cwd: dir });
  await git('init');
  await git('add', '.');
  await git('checkout-index', '--all', '--prefix=windows/');
  t.equal(await readFile(join(dir, 'windows', 'a.sh'), 'utf8'), 'true\n');
});

await t.test("a component's environment has only strings, as execve requires", async (t) => {
  const env = componentEnvironment({ HOME: '/home/user', NOTIFY_SOCKET: '/run/notify' });
  t.strictSame(new Set(Object.values(env).map((value) => typeof value)), new Set(['string']));
  t.notOk('NOTIFY_SOCKET' in env);
});

await t.test(
  "an option's variable reaches the preflight check, and every service that runs its component",
  async (t) => {
    for (const row of composeRows) {
      const own = compose('processes').processes.filter(({ role }) => row.passTo?.startsWith(`${role}.`));
      for (const name of ['preflight', 'pki', ...own.map(({ name }) => name), ...(isForNodes(row) ? nodeNames : [])])
        t.ok(
          variableOf(row) in { ...base[name]?.environment, ...overrides[name]?.environment },
          `${name}: ${row.flag}`,
        );
    }
  },
);
