// The manual's commands on process pods, as a user without root: the tutorial, the kubectl tour and fault injection.
import { cp, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { delimiter, join } from 'node:path';
import { reservePortBase } from '@naru/testkit';
import t from '@naru/testkit/tap';
import { ensureJq, ensureKubectl, onPath } from '../../../scripts/programs.ts';
import { cloneInto } from '../clone.ts';
import { commandsOf } from '../manual.ts';
import { copyNode } from '../../../scripts/node-copy.ts';
import { nodePortOf } from '../node-port.ts';
import { quote, ShellSession } from '../shell-session.ts';
import { followTour, followTutorial, untilShown } from '../tutorial.ts';

const NOBODY = 65_534;
const isRoot = process.getuid?.() === 0;
const { portBase } = await reservePortBase();
/** The manual's ports, and this test's: other tests' clusters run beside this one. */
const ports: Readonly<Record<string, number>> = {
  6443: portBase + 3,
  6448: portBase + 8,
  6450: portBase + 10,
  6540: (await reservePortBase()).portBase,
  30_080: nodePortOf(portBase),
};

const withOwnPorts = (text: string): string => text.replaceAll(/\b\d{4,5}\b/gu, (each) => String(ports[each] ?? each));

/** A home directory with a fresh checkout, Node, kubectl, jq and etcdctl: the user may be unable to read this checkout. */
async function makeHome(home: string, etcdctl: string): Promise<void> {
  await copyNode(home);
  await cp(await ensureKubectl(), join(home, 'bin', 'kubectl'), { dereference: true });
  await cp(await ensureJq(), join(home, 'bin', 'jq'), { dereference: true });
  await cp(etcdctl, join(home, 'bin', 'etcdctl'), { dereference: true });
  const checkout = await cloneInto(home, isRoot ? NOBODY : undefined);
  const hello = join(checkout, 'examples', 'hello.yaml');
  await writeFile(hello, withOwnPorts(await readFile(hello, 'utf8')));
}

const etcdctl = await onPath('etcdctl');
if (etcdctl === undefined) {
  t.plan(0, 'the tour needs etcdctl: apt-get install etcd-client');
  process.exit(0);
}

const home = await mkdtemp(join(tmpdir(), 'naru-tour-'));
const checkout = join(home, 'naru');
const PATH = [join(home, 'bin'), process.env['PATH']].join(delimiter);
const shell = new ShellSession({ cwd: checkout, env: { HOME: home, PATH, npm_config_offline: 'true' } });

function asUser(command: string): string {
  const own = withOwnPorts(command);
  if (!isRoot || command.startsWith('export ')) return own;
  return `exec setpriv --reuid=${NOBODY} --regid=${NOBODY} --clear-groups sh -ec ${quote(own)}`;
}

/** Resolves with stdout and stderr; rejects if the command fails. */
const type = async (command: string): Promise<string> =>
  await shell.type(asUser(command.startsWith('export ') ? command : `exec 2>&1; ${command}`));

const shows = async (command: string, expected: RegExp): Promise<string> => await untilShown(type, command, expected);

const cleanup = new AsyncDisposableStack();
t.teardown(async () => await cleanup.disposeAsync());
cleanup.defer(async () => await rm(home, { recursive: true, force: true }));
await makeHome(home, etcdctl);

const [link = ''] = await commandsOf('docs/installation.md', 'Install');
await type(link.replace('sudo ', '').replace('/usr/local', home));

const [start = ''] = await commandsOf('README.md', 'Run it without Docker');
const terminal = shell.open(asUser(`${start} -- --runtime process --port-base ${portBase}`));
cleanup.defer(async () => await terminal.interrupt());
await terminal.sees(/Ctrl-C stops the cluster/u);
const lowestPort = Number(await readFile('/proc/sys/net/ipv4/ip_unprivileged_port_start', 'utf8'));

await t.test('a fresh checkout generates its schemas, and then starts the cluster', async (t) => {
  t.match(terminal.shown, /generating API and configuration schemas[^]*generating certificates\n[^]*^ready in /mu);
});

await t.test('the banner names the runtime and its limits', async (t) => {
  t.not(await type('id -u'), '0\n');
  t.match(
    terminal.shown,
    /^Runtime: process\.[^]*\nTo run images, .*:\n .*naru down; naru up --runtime .* --data-dir \.naru-images$/mu,
  );
  t.equal(/Service ports below \d+ refuse connections[^]*sysctl -w/u.test(terminal.shown), lowestPort > 53);
});

await t.test('the output of every tutorial step matches the page', async (t) => {
  await followTutorial(t, { run: type });
  t.ok(await shows('kubectl --kubeconfig .naru/admin.kubeconfig get namespaces', /^(?![^]*tutorial)[^]*default/u));
});

await t.test('every command of the tour works', async (t) => {
  await followTour(t, type, 'processes');
  t.equal(await type('kubectl exec deployment/web -- id -u'), `${isRoot ? NOBODY : process.getuid?.()}\n`);
  t.ok(await shows('kubectl top pods', /web-\S+ +\d+m +\d+Mi/u));
  for (const command of await commandsOf('docs/reference/store.md', 'etcdctl'))
    await (command.startsWith('etcdctl ') ? shows(command, /minions\/node-1/u) : type(command));
});

await t.test('the examples answer at their ClusterIP and load balancer', async (t) => {
  await type('kubectl apply -f examples/hello.yaml');
  const ip = await type(`kubectl get service hello -o 'jsonpath={.spec.clusterIP}'`);
  const external = await type(`kubectl get service web -o 'jsonpath={.status.loadBalancer.ingress[0].ip}'`);
  t.ok(await shows(`curl -sS http://${ip}:8080/`, /^hello from hello-/u));
  t.ok(await shows(`curl -sS http://${external}:8080/`, /^hello from web-/u));
  // Where any user may bind port 80, it answers; elsewhere an event explains why it does not.
  t.ok(
    await (lowestPort <= 80
      ? shows(`curl -sS http://${ip}/`, /^hello from hello-/u)
      : shows('kubectl events --for service/hello', /FailedToOpenPort.*EACCES.*need root.*port_start=80/u)),
  );
  t.notMatch(await type('kubectl get events -A --field-selector=reason=FailedToOpenPort'), /service\/kube/u);
});

await t.test('kubectl warns about images that do not run', async (t) => {
  t.match(
    await type('kubectl create deployment nginx --image=nginx'),
    /^Warning: container "nginx" will not start.*\nWarning: To run images, .* --data-dir \.naru-images$/mu,
  );
  t.match(
    await type('kubectl run a --image=alpine --restart=Never --command -- true'),
    /^Warning: .*unless --host-images has the image "alpine"/mu,
  );
});

await t.test('examples/apps can be applied to a hollow cluster', async (t) => {
  cleanup.defer(async () => {
    await type('naru reset --data-dir .naru-hollow');
  });
  let output = '';
  const [up = '', firstApply = '', ...others] = await commandsOf('examples/apps/README.md', 'Try them on hollow nodes');
  for (const command of [up, `${firstApply} || true`, ...others]) output += await type(command);
  t.equal(output.split('ensure CRDs are installed first').length - 1, 4);
  t.match(output, /^Runtime: hollow\.[^]*statefulset\.apps\/\S+ created/mu);
  t.notMatch(await type('kubectl get statefulsets -A'), /rabbitmq/u);
});

await t.test('every command of "Inject faults" works', async (t) => {
  for (const command of await commandsOf('docs/guides/cluster.md', 'Inject faults')) {
    if (/ watch$| -f$/u.test(command)) {
      const follower = shell.open(asUser(command));
      cleanup.defer(async () => await follower.interrupt());
      await follower.sees(/kv-(?:\d|raft)/u);
      await follower.interrupt();
    } else t.match(await type(command), /\S/u, command);
  }
  await terminal.sees(/^stopping…$/mu);
});
