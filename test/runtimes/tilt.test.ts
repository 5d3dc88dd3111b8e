// The Tilt guide, with the real Tilt, Docker and Debian's registry, in a network namespace without a route out.
import { once } from 'node:events';
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import { tmpdir } from 'node:os';
import { delimiter, join } from 'node:path';
import { eventually, reservePortBase } from '@naru/testkit';
import t, { containing } from '@naru/testkit/tap';
import { ensureConda, ensureDocker, ensureRegistry } from '../../scripts/programs.ts';
import { writeBusyboxImage } from '../containers/busybox-image.ts';
import { requireContainerd } from '../containers/container-cluster.ts';
import { DockerEngine } from '../containers/docker-engine.ts';
import { isUnshared, enterPrivateNetwork } from '../containers/private-namespaces.ts';
import { codeOf, commandsOf, stepsOf } from '../e2e/manual.ts';
import { quote, ShellSession } from '../e2e/shell-session.ts';

const GUIDE = 'docs/guides/tilt.md';
const { busybox } = await requireContainerd(t);
const [tilt, registry] = [await ensureConda(['tilt=0.36.3']), await ensureRegistry()];
if (tilt === undefined || registry === undefined || (await ensureDocker()) === undefined) {
  t.plan(0, 'Tilt, the registry and Docker need micromamba, Debian and root');
  process.exit(0);
}
// Cgroups and run directories are host-wide, so the port base is reserved outside the namespace.
if (!isUnshared()) process.env['PORT_BASE'] = String((await reservePortBase()).portBase);
enterPrivateNetwork();

await t.test("`tilt ci` finds the registry, and deploys the guide's application and a change to it", async (t) => {
  await using cleanup = new AsyncDisposableStack();
  const home = await mkdtemp(join(tmpdir(), 'naru-tilt-'));
  cleanup.defer(async () => await rm(home, { recursive: true }));
  const env = cleanup.use(await DockerEngine.start())?.env ?? {};
  const cwd = join(home, 'project');
  await mkdir(cwd);
  const PATH = [join(tilt, 'bin'), env['PATH']].join(delimiter);
  const shell = new ShellSession({ cwd, env: { ...env, PATH, HOME: home, TILT_DISABLE_ANALYTICS: '1' } });
  const main = join(import.meta.dirname, '..', '..', 'packages', 'naru', 'src', 'main.ts');
  await shell.type(`alias naru=${quote([process.execPath, main].map(quote).join(' '))}`);

  // These replace the two images of Docker Hub.
  await writeBusyboxImage(join(home, 'busybox.tar'), { name: 'busybox:1', busybox });
  await shell.type('docker load --input ~/busybox.tar');
  await writeFile(
    join(home, 'registry.yml'),
    "{ version: 0.1, storage: { inmemory: {} }, http: { addr: '127.0.0.1:5001' } }",
  );
  const serving = shell.open(`exec ${quote(registry)} serve ~/registry.yml`);
  cleanup.defer(async () => await serving.interrupt());
  await serving.sees(/listening on/u);

  const [, up = '', exportKubeconfig = ''] = await commandsOf(GUIDE, 'Start a registry and a cluster');
  cleanup.defer(async () => {
    await shell.type('naru down --grace-period=0s || true; naru reset');
  });
  await shell.type(`${up} --compact --nodes=1 --timeout=5m --port-base=$PORT_BASE`);
  await shell.type(exportKubeconfig);
  await shell.type((await stepsOf(GUIDE, 'Describe the application'))[0].script);
  await writeFile(join(cwd, 'Tiltfile'), await codeOf(GUIDE, 'python'));
  const [deploy] = await stepsOf(GUIDE, 'Deploy it');
  t.match(await shell.type(deploy.script), containing(deploy.output.replace('…\n', '').trim()));
  t.match(await shell.type('naru image list'), /^localhost:5001\/web:tilt-\w+ .* pulled/mu);

  await using onHost = createServer((_request, response) => response.end('the host'));
  await once(onHost.listen(8000), 'listening');
  t.equal(await shell.type('kubectl exec deployment/web -- wget -qO- http://host.naru.internal:8000/'), 'the host');

  const watching = shell.open('exec tilt up --stream');
  cleanup.defer(async () => await watching.interrupt());
  const serves = async (page: string): Promise<unknown> =>
    await eventually(async () => (await shell.type('curl -sSf -m 5 http://localhost:8080')) === page, {
      deadlineMs: 120_000,
    });
  await serves('Hello from Tilt\n');
  await writeFile(join(cwd, 'web', 'index.html'), 'changed');
  await t.resolves(serves('changed'), '`tilt up` deploys a change');
});
