// A new user without root, on a host with containerd: `npm start` with no flag, the README's nginx commands and the tutorial.
// The host is a network namespace whose resolver and Docker Hub are small-internet.ts.
import { once } from 'node:events';
import { cp, symlink } from 'node:fs/promises';
import { delimiter, join } from 'node:path';
import t from '@naru/testkit/tap';
import { ensureJq, ensureNginx, ensureRootless, ensureRootlessKit2 } from '../../scripts/programs.ts';
import { writeBusyboxImage } from '../containers/busybox-image.ts';
import { writeHubCertificate, writeNginxLayout } from '../containers/nginx-registry.ts';
import { cloneInto } from '../e2e/clone.ts';
import { commandsOf } from '../e2e/manual.ts';
import { ShellSession } from '../e2e/shell-session.ts';
import { followTour, followTutorial, untilShown } from '../e2e/tutorial.ts';
import { RootlessHost } from './rootless-host.ts';

const INTERNET = '198.51.100.1';

const programs = await ensureRootless();
if (programs === undefined) {
  t.plan(0, 'creating a user for the test needs root, containerd and RootlessKit');
  process.exit(0);
}
await ensureJq();
const cleanup = new AsyncDisposableStack();
t.teardown(async () => await cleanup.disposeAsync());
const host = cleanup.use(await RootlessHost.create(2_490_000));
const { home } = host;

await writeNginxLayout(join(home, 'layout'), await ensureNginx());
await writeHubCertificate(home);
await writeBusyboxImage(join(home, 'busybox.tar'), {
  name: 'docker.io/library/busybox:1.37',
  busybox: programs.busybox,
});
await host.runAsRoot(
  'sh',
  '-ec',
  `ip link add lan up type veth peer name peer; ip link set peer up; ip address add ${INTERNET} dev lan
  rm -f /etc/resolv.conf; echo nameserver ${INTERNET} > /etc/resolv.conf
  mkdir -p /etc/ssl/certs; cat ${home}/ca.crt >> /etc/ssl/certs/ca-certificates.crt`,
);
const files = ['layout', 'tls.crt', 'tls.key'].map((each) => join(home, each));
const internet = host.spawnAsRoot(
  process.execPath,
  host.inCheckout('test/containers/small-internet.ts'),
  INTERNET,
  ...files,
);
cleanup.defer(() => void internet.kill());
await once(internet.stdout, 'data');

const checkout = await cloneInto(home, host.uid);
// rootless.test.ts uses the host's own version.
await cp(await ensureRootlessKit2(), join(home, 'bin'), { recursive: true });
await symlink(join(checkout, 'bin', 'naru.mjs'), join(home, 'bin', 'naru'));
const settings = [`cd naru`, `export PATH="$HOME/bin${delimiter}$PATH" npm_config_offline=true`, 'unset KUBECONFIG'];
const shell = new ShellSession({ cwd: '/', env: process.env });
const asUser = (command: string): string => host.shellCommand([...settings, 'exec 2>&1', command].join('\n'));

async function type(command: string): Promise<string> {
  if (command.startsWith('export ')) settings.push(command);
  return await shell.type(asUser(command));
}

const [start = '', ...queries] = await commandsOf('README.md', 'Run it without Docker');
const terminal = shell.open(asUser(start));
cleanup.defer(async () => await terminal.interrupt());

await t.test('npm start chooses containerd, says so first, and shows no error', async (t) => {
  await terminal.sees(/Ctrl-C stops the cluster/u);
  t.match(terminal.shown, /^using --runtime containerd --egress.*\ngenerating certificates$/mu);
  t.notMatch(terminal.shown, /error|fail|To run images/iu);
});

await t.test("the README's commands pull and serve nginx", async (t) => {
  const ofCompose = await commandsOf('README.md', 'Run it with Docker Compose');
  const [request = '', ...others] = ofCompose
    .slice(ofCompose.findIndex((each) => each.includes('=nginx')))
    .toReversed();
  for (const command of [...queries, ...others.toReversed()]) await type(command);
  t.match(await untilShown(type, request, /Welcome to nginx/u), /nginx/u, request);
  await type('kubectl delete deployment/web service/web ingress/web');
});

await t.test('the output of every tutorial step matches the page', async (t) => {
  await followTutorial(t, { run: type });
  await type('kubectl wait --for=delete namespace/tutorial --timeout=120s');
});

await t.test('every command of the tour works', async (t) => {
  await type('naru load ../busybox.tar');
  await followTour(t, type, 'containers');
});

await t.test('the minimal examples run', async (t) => {
  await type('kubectl apply -f examples/pod.yaml -f examples/deployment.yaml -f examples/dashboard.yaml');
  await type('kubectl wait --for=condition=Ready pod/ferry --timeout=120s');
  await type('kubectl wait --for=condition=Available deployments --all --all-namespaces --timeout=120s');
  t.ok(await untilShown(type, "curl -sS -H 'host: hello.localhost' http://127.0.0.1:6448/", /^hello from hello-/u));
});

await t.test('after Ctrl-C, the next start chooses nothing and keeps the volume', async (t) => {
  await type('kubectl delete pod shell --now');
  await terminal.interrupt();
  t.match(await type('naru up --detach'), /^(?![^]*using --runtime)[^]*^Runtime: containerd\./mu);
  t.ok(await untilShown(type, 'kubectl logs deployment/logbook', /was here\n.* was here\n/u));
  await type('naru down --grace-period=0s && naru reset --volumes');
  t.strictSame(await host.processes(), []);
});
