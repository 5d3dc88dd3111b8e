// The manual's commands on the cluster of `npm start`, as a user without root: the tutorial, the kubectl tour and fault injection.
import { existsSync } from 'node:fs';
import { cp, lchown, mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { delimiter, join } from 'node:path';
import { eventually, reservePortBase, runProgram } from '@naru/testkit';
import t, { containing } from '@naru/testkit/tap';
import { ensureJq, ensureKubectl, onPath } from '../../../scripts/programs.ts';
import { commandsOf, linesOf, stepsOf } from '../manual.ts';
import { copyNode } from '../node-copy.ts';
import { nodePortOf } from '../node-port.ts';
import { quote, ShellSession } from '../shell-session.ts';
import { followTutorial, KUBECTL_TOUR, TUTORIAL } from '../tutorial.ts';

const root = join(import.meta.dirname, '..', '..', '..');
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
const patiently = { deadlineMs: 120_000 };

const withOwnPorts = (text: string): string => text.replaceAll(/\b\d{4,5}\b/gu, (each) => String(ports[each] ?? each));

/** A home directory with a fresh checkout, Node, kubectl, jq and etcdctl: the user may be unable to read this checkout. */
async function makeHome(home: string, etcdctl: string): Promise<void> {
  const checkout = join(home, 'naru');
  const { stdout } = await runProgram('git', ['ls-files', '-z', '--cached', '--others', '--exclude-standard'], {
    cwd: root,
  });
  const files = stdout.split('\0').filter((file) => file !== '' && existsSync(join(root, file)));
  for (const file of files) await cp(join(root, file), join(checkout, file));
  const hello = join(checkout, 'examples', 'hello.yaml');
  await writeFile(hello, withOwnPorts(await readFile(hello, 'utf8')));
  await copyNode(home);
  await cp(await ensureKubectl(), join(home, 'bin', 'kubectl'), { dereference: true });
  await cp(await ensureJq(), join(home, 'bin', 'jq'), { dereference: true });
  await cp(etcdctl, join(home, 'bin', 'etcdctl'), { dereference: true });
  if (isRoot)
    for (const file of ['', ...(await readdir(home, { recursive: true }))])
      await lchown(join(home, file), NOBODY, NOBODY);
  // After the chown, which would change the owner of the originals through hard links.
  const copy = async (flags: string): Promise<unknown> =>
    await runProgram('cp', [flags, join(root, 'node_modules'), join(checkout, 'node_modules')], { timeoutMs: 300_000 });
  await copy('-alT').catch(async () => await copy('-aT'));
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

/** Repeats a command that depends on something a controller does a moment later. */
async function shows(command: string, expected: RegExp): Promise<string> {
  return await eventually(async () => {
    const output = await type(command);
    if (!expected.test(output)) throw new Error(`${command}: ${String(expected)} is not in:\n${output}`);
    return output;
  }, patiently);
}

const cleanup = new AsyncDisposableStack();
t.teardown(async () => await cleanup.disposeAsync());
cleanup.defer(async () => await rm(home, { recursive: true, force: true }));
await makeHome(home, etcdctl);

const [link = ''] = await commandsOf('docs/installation.md', 'Install');
await type(link.replace('sudo ', '').replace('/usr/local', home));

const [start = ''] = await commandsOf('README.md', 'Run it without containers');
const terminal = shell.open(asUser(`${start} -- --port-base ${portBase}`));
cleanup.defer(async () => await terminal.interrupt());
await terminal.sees(/Ctrl-C stops the cluster/u);
const lowestPort = Number(await readFile('/proc/sys/net/ipv4/ip_unprivileged_port_start', 'utf8'));

await t.test('a fresh checkout generates its schemas, and then starts the cluster', async (t) => {
  t.match(terminal.shown, /generating API and configuration schemas[^]*generating certificates\n[^]*^ready in /mu);
});

await t.test('the banner names the runtime and its limits', async (t) => {
  t.not(await type('id -u'), '0\n');
  t.match(terminal.shown, /^Runtime: process\..*\nTo run images, .*: naru up --runtime .* --data-dir \.naru-images$/mu);
  t.equal(/Service ports below \d+ refuse connections[^]*sysctl -w/u.test(terminal.shown), lowestPort > 53);
});

await t.test('the output of every tutorial step matches the page', async (t) => {
  await followTutorial(t, { run: type });
  t.ok(await shows('kubectl --kubeconfig .naru/admin.kubeconfig get namespaces', /^(?![^]*tutorial)[^]*default/u));
});

/** What the tour's read-only commands print. */
const outputs: readonly (readonly [command: RegExp, output: RegExp])[] = [
  [/^curl /u, /^hello from /u],
  [/^kubectl get pods/u, /hello-\S+ +1\/1 +Running/u],
  [/^kubectl logs .*hello/u, /\S/u],
  [/^kubectl logs .*logbook/u, / was here$/mu],
  [/^kubectl top/u, /hello-\S+ +\d+m +\d+Mi/u],
  [/^kubectl explain/u, /seats/u],
  [/^etcdctl /u, /minions\/node-1/u],
];

await t.test('every command of the tour works', async (t) => {
  const commands = [
    ...(await stepsOf(TUTORIAL, KUBECTL_TOUR)).flatMap(linesOf),
    ...(await commandsOf('docs/reference/store.md', 'etcdctl')),
  ];
  if (commands.some((each) => each.includes('examples/apps')))
    throw new Error('examples/apps do not run on process nodes');
  for (const command of commands) {
    const [, expected] = outputs.find(([each]) => each.test(command)) ?? [];
    if (expected !== undefined) t.match(await shows(command, expected), expected, command);
    else if (command.includes(' exec -it '))
      t.match(
        await type(`echo 'echo "uid $(id -u)"' | ${command}`),
        containing(`uid ${isRoot ? NOBODY : process.getuid?.()}`),
      );
    else if (command.includes('KUBERNETES_SERVICE_HOST'))
      t.match(await type(command), /"APIVersions"/u, 'a pod reaches the API through its environment');
    else t.equal((await type(command)).includes('process runtime'), command.includes('volume.yaml'), command);
  }
});

await t.test('the examples answer at their ClusterIP and Ingress', async (t) => {
  await type('kubectl apply -f examples/hello.yaml');
  const ip = await type(`kubectl get service hello -o 'jsonpath={.spec.clusterIP}'`);
  t.ok(await shows(`curl -sS http://${ip}:8080/`, /^hello from hello-/u));
  t.ok(await shows(`curl -sS -H 'host: landing.example' http://127.0.0.1:6448/`, /^hello from web-/u));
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
