// `naru join`: another machine becomes a node. Machines are network namespaces on one switch; nothing leaves this machine.
import { existsSync } from 'node:fs';
import { readFile, rename, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import t, { containing } from '@naru/testkit/tap';
import { eventually } from '@naru/testkit';
import { containerNetwork } from '../../packages/naru/src/spec/container-network.ts';
import { BUSYBOX_IMAGE as image, loadBusybox } from '../containers/busybox-image.ts';
import { requireContainerd } from '../containers/container-cluster.ts';
import { startMachines } from '../containers/machines.ts';

await requireContainerd(t);

const names = ['first', 'second'] as const;
const { machines, dir, portBase } = await startMachines(t, names);
const naru = async (machine: string, ...args: readonly string[]): Promise<string> =>
  await machines.naru(machine, ...args);
const kubectl = async (...args: readonly string[]): Promise<string> => await machines.kubectl('first', ...args);

// Another program's route in the pods' range.
const foreign = containerNetwork({ portBase, nodes: 1 }).podCidr.replace('.0.0/16', '.200.0/24');
await machines.within('second', 'ip', 'route', 'add', foreign, 'via', machines.addressOf('first'));
const before = await machines.networkStateOf('second');
const node = 'second-machine';
const pod = (name: string, nodeName: string, script: string): string[] => [
  'run',
  name,
  `--image=${image}`,
  '--labels=app=web',
  '--port=8080',
  `--overrides=${JSON.stringify({ spec: { nodeName, terminationGracePeriodSeconds: 1 } })}`,
  '--',
  'sh',
  '-c',
  script,
];
const serve = 'mkdir /tmp/www; hostname > /tmp/www/index.html; httpd -v -f -p 8080 -h /tmp/www';
const isReady = async (): Promise<boolean> =>
  (await kubectl('get', 'node', node, '-o', 'jsonpath={.status.conditions[?(@.type=="Ready")].status}')) === 'True';

await t.test('a machine joins with the command that naru token create prints', async (t) => {
  const flags = [
    '--kv=1',
    '--apiservers=1',
    '--nodes=1',
    '--runtime=containerd',
    `--listen=${machines.addressOf('first')}`,
  ];
  const soon = '--extra-config=controller-manager.node-monitor-grace-period=10s';
  await naru('first', 'up', '--detach', `--port-base=${portBase}`, ...flags, soon);
  const line = (await naru('first', 'token', 'create')).trim();
  t.match(
    line,
    new RegExp(
      `^naru join https://198\\.51\\.100\\.1:${portBase + 3} --token [a-z0-9]{6}\\.[a-z0-9]{16} --ca-hash sha256:[0-9a-f]{64}$`,
      'u',
    ),
  );
  const [, , server = '', ...words] = line.split(' ');
  const another = words.with(3, `sha256:${'0'.repeat(64)}`);
  await t.rejects(naru('second', 'join', server, ...another), {
    message: /--ca-hash does not match/u,
  });
  const unknown = words.with(1, 'aaaaaa.aaaaaaaaaaaaaaaa');
  await t.rejects(naru('second', 'join', server, ...unknown), { message: /--token is invalid or has expired/u });
  t.match(
    await naru('second', 'join', server, ...words, '--detach', `--node-name=${node}`),
    /second-machine has joined/u,
  );
  t.ok(await isReady());
  const status = await machines.naruOutput('second', 'status');
  t.match(status.stdout, /kubelet +kubelet +\d+ +running/u);
  t.match(status.stderr, /earliest certificate expiry: [\d-]+ \(kubelet-\S+\)/u);
});

const addressOf = async (name: string): Promise<string> =>
  await kubectl('get', 'pod', name, '-o', 'jsonpath={.status.podIP}');
const ask = async (from: string, url: string, answer: string): Promise<void> => {
  await eventually(async () => {
    const text = await kubectl('exec', from, '--', 'timeout', '2', 'wget', '-qO-', url);
    if (text.trim() !== answer) throw new Error(text);
  });
};

await t.test('pods on the joined machine and on the first one reach each other', async (t) => {
  for (const each of names) t.match(await loadBusybox(async (...args) => await naru(each, ...args)), containing(image));
  await kubectl(...pod('here', 'node-1', serve));
  await kubectl(...pod('there', node, serve));
  await kubectl(
    'expose',
    'pod',
    'there',
    '--name=there',
    '--port=80',
    '--target-port=8080',
    '--selector=run=there,app=web',
  );
  await kubectl('label', 'pod', 'there', 'run=there');
  await kubectl('wait', 'pod/here', 'pod/there', '--for=condition=Ready', '--timeout=60s');
  const [here, there] = [await addressOf('here'), await addressOf('there')];
  await ask('here', `http://${there}:8080/`, 'there');
  await ask('there', `http://${here}:8080/`, 'here');
  await ask('here', 'http://there/', 'there');
  await ask('there', 'http://there.default.svc.cluster.local/', 'there');
  t.match(await kubectl('logs', 'there'), new RegExp(`${here}.*response:200`, 'u'), 'source addresses are preserved');
  t.match(await kubectl('logs', 'here'), new RegExp(`${there}.*response:200`, 'u'));
});

await t.test('a NetworkPolicy isolates a new pod on the joined machine before it starts', async (t) => {
  const file = join(dir, 'policy.json');
  const spec = { podSelector: { matchLabels: { app: 'locked' } }, policyTypes: ['Egress'] };
  const policy = { apiVersion: 'networking.k8s.io/v1', kind: 'NetworkPolicy', metadata: { name: 'locked' }, spec };
  await writeFile(file, JSON.stringify(policy));
  await kubectl('apply', '-f', file);
  const script = `timeout 2 wget -qO- http://${await addressOf('here')}:8080/ 2>/dev/null || echo blocked; sleep 600`;
  await kubectl(...pod('locked', node, script).with(3, '--labels=app=locked'));
  t.match(await eventually(async () => (await kubectl('logs', 'locked')).trim() || false), /blocked$/u);
  await ask('here', 'http://there/', 'there');
  await ask('there', `http://${await addressOf('here')}:8080/`, 'here');
  await kubectl('delete', 'pod/locked', 'networkpolicy/locked');
});

await t.test('a disconnected node becomes NotReady, and returns with the same containers', async (t) => {
  const uid = await kubectl('get', 'pod', 'there', '-o', 'jsonpath={.status.containerStatuses[0].containerID}');
  await machines.setCable('second', 'down');
  await eventually(async () => !(await isReady()), { deadlineMs: 90_000 });
  await machines.setCable('second', 'up');
  await eventually(isReady, { deadlineMs: 60_000 });
  t.equal(await kubectl('get', 'pod', 'there', '-o', 'jsonpath={.status.containerStatuses[0].containerID}'), uid);
});

await t.test('the joined node reconnects after a restart of the cluster', async () => {
  await naru('first', 'down');
  await naru('first', 'up', '--detach');
  await eventually(isReady);
  await kubectl('wait', 'pod/here', '--for=condition=Ready', '--timeout=60s');
  await ask('here', `http://${await addressOf('there')}:8080/`, 'there');
  await ask('there', `http://${await addressOf('here')}:8080/`, 'here');
});

await t.test(
  'a joined node restarts from a moved directory without a token, and down restores its machine',
  async (t) => {
    const [token = ''] = (await naru('first', 'token', 'list')).split('\n').at(1)?.split(' ') ?? [];
    await naru('first', 'token', 'delete', token);
    await naru('second', 'down');
    const [dataDir, moved] = [join(dir, 'second'), join(dir, 'moved')];
    await rename(dataDir, moved);
    try {
      t.match(await machines.naruIn('second', moved, 'join', '--detach'), /second-machine has joined/u);
      const previous = async (): Promise<string> => await kubectl('logs', 'there', '--previous');
      await eventually(async () => (await previous()).includes('response:200'), { deadlineMs: 60_000 });
      t.notOk(existsSync(dataDir), 'a node that was moved uses only its new directory');
    } finally {
      await machines.naruIn('second', moved, 'down');
      await rename(moved, dataDir);
    }
    t.equal(await machines.networkStateOf('second'), before);
    t.equal(await readFile(join(dir, 'second', 'node.json'), 'utf8').then((text) => text.includes(token)), false);
    t.equal(await naru('second', 'reset'), `deleted ${dataDir}\n`);
  },
);
