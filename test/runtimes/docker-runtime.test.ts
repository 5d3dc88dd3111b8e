/** `naru up --runtime docker`, as a user who is not root, from the installed package, with a private Docker engine. */
import { spawn } from 'node:child_process';
import { Resolver } from 'node:dns/promises';
import { once } from 'node:events';
import { appendFile, cp, mkdir, readdir, readFile, stat, writeFile } from 'node:fs/promises';
import { delimiter, dirname, join } from 'node:path';
import t, { containing } from '@naru/testkit/tap';
import { eventually, reservePortBase, runProgram } from '@naru/testkit';
import { defaultNodePorts } from '../../packages/naru/src/places/docker/container-spec.ts';
import { baseRecipe, ensureImage } from '../../packages/naru/src/places/docker/image.ts';
import { ensureNetwork, overlapsCluster } from '../../packages/naru/src/places/docker/network.ts';
import { DockerCli } from '../../packages/naru/src/host/docker-cli.ts';
import { CertificateAuthority } from '../../packages/naru/src/pki/certificate-authority.ts';
import { containerNetwork } from '../../packages/naru/src/spec/container-network.ts';
import { makeBundles } from '@naru/bundler';
import { onPath } from '../../scripts/programs.ts';
import { DockerEngine } from '../containers/docker-engine.ts';
import { appendToVolumes } from '../containers/volume-writer.ts';
import { dashboardUrlIn } from '../e2e/browser.ts';
import { copyNode } from '../../scripts/node-copy.ts';
import { pretendPlatform } from '../e2e/other-platform.ts';
import { quote, ShellSession } from '../e2e/shell-session.ts';
import { prepareImages } from './docker-runtime-images.ts';

const root = join(import.meta.dirname, '..', '..');
const NOBODY = 65_534;
const { portBase } = await reservePortBase();
const { portBase: secondPortBase } = await reservePortBase();
const registryHost = `localhost:${portBase + 90}`;
/** The last of the NodePorts that this port base publishes. */
const nodePort = Number(defaultNodePorts(portBase).split('-')[1]);
const LISTEN = '127.0.18.1';
const NGINX = /Welcome to nginx/u;
const SMALL = '--kv=1 --apiservers=1 --timeout=5m';
const patiently = { deadlineMs: 300_000 } as const;

const started = await DockerEngine.start({ group: NOBODY });
if (started === undefined) {
  t.plan(0, 'a private Docker engine needs Debian and root');
  process.exit(0);
}
const engine = started;
const docker = new DockerCli(engine.env);
const home = join(engine.dir, 'home');
const installed = join(home, 'lib', 'node_modules', 'naru');
const asRoot = new ShellSession({ cwd: engine.dir, env: engine.env });
t.teardown(async () => {
  // The bridges of its networks would outlive the engine.
  await asRoot.type('docker ps -aq | xargs -r docker rm -f; docker network prune -f').catch(() => undefined);
  await engine[Symbol.asyncDispose]();
});

const shell = new ShellSession({
  cwd: home,
  env: {
    HOME: home,
    PATH: [join(home, 'bin'), '/usr/bin', '/bin'].join(delimiter),
    DOCKER_HOST: engine.env['DOCKER_HOST'],
  },
});
const AS_USER = `exec setpriv --reuid=${NOBODY} --regid=${NOBODY} --clear-groups`;
/** Resolves with stdout and stderr; rejects if the command fails. */
const type = async (command: string): Promise<string> =>
  await shell.type(`${AS_USER} sh -ec ${quote(command)} 2>&1`).catch((error: Error & { stdout: string }) => {
    throw new Error(`${command}:\n${error.stdout}`);
  });
const failure = async (command: string): Promise<string> => await type(`if ${command}; then exit 1; fi`);
const answer = async (args: string): Promise<string> =>
  await eventually(async () => await type(`curl -sSf -m 5 ${args}`), patiently);
const naruOn = (platform: NodeJS.Platform): string => `node ${pretendPlatform(platform).map(quote).join(' ')} bin/naru`;
const writer = { type, image: 'shell:1', shell: '/bin/bash', hostPaths: ['/data', '/mnt/x', '/var/lib/foo'] };
const ingress = `http://127.0.0.1:${portBase + 8}/`;

/** Installs the package as npm would on a Mac, so that the launcher cannot use a native module of the host. */
async function install(): Promise<void> {
  await mkdir(join(home, 'bin'), { recursive: true });
  await makeBundles(root);
  const env = {
    ...Object.fromEntries(Object.entries(process.env).filter(([name]) => !/^npm_/iu.test(name))),
    PATH: [dirname(process.execPath), process.env['PATH']].join(delimiter),
  };
  const npm = async (cwd: string, ...args: readonly string[]): Promise<string> =>
    (await runProgram('npm', args, { cwd, env, timeoutMs: 600_000 })).stdout;
  const tarball = (await npm(root, 'pack', '--ignore-scripts', `--pack-destination=${home}`)).trim().split('\n').at(-1);
  const flags = ['--global', `--prefix=${home}`, '--prefer-offline', '--no-audit', '--os=darwin', '--cpu=arm64'];
  await npm(home, 'install', ...flags, `./${tarball}`);
  // The user may have no access to the checkout.
  await copyNode(home);
  const programs = {
    kubectl: await onPath('kubectl'),
    docker: await asRoot.type('command -v docker'),
  };
  for (const [name, path = ''] of Object.entries(programs))
    await cp(path.trim(), join(home, 'bin', name), { dereference: true });
  await cp(join(engine.dir, 'config'), join(home, '.docker'), { recursive: true, dereference: true });
}

const [nginx] = await Promise.all([prepareImages(engine), install()]);
const ca = await CertificateAuthority.create('test-registry-ca', Date.now());
await writeFile(join(home, 'ca.crt'), ca.pem.cert);
await writeFile(join(home, 'containerd.toml'), '[debug]\nlevel = "warn"\n');
await asRoot.type(`chown -R ${NOBODY}:${NOBODY} ${home}`);
await shell.type(`export KUBECONFIG=${join(home, '.naru', 'admin.kubeconfig')}`);

const nameOf = async (dataDir: string): Promise<string> =>
  (JSON.parse(await readFile(join(home, dataDir, 'docker.json'), 'utf8')) as { name: string }).name;

/** Serves nginx over TLS on the host's address in the cluster's Docker network. */
async function startRegistry(): Promise<void> {
  const dir = join(engine.dir, 'layout');
  await asRoot.type(`mkdir ${dir} && tar -xf ${nginx} -C ${dir}`);
  const { cert, key } = await ca.issue(
    { commonName: 'localhost', hosts: ['localhost'], usages: ['server'] },
    Date.now(),
  );
  await Promise.all([writeFile(join(dir, 'tls.crt'), cert), writeFile(join(dir, 'tls.key'), key)]);
  const gateway = await type(`docker network inspect -f '{{(index .IPAM.Config 0).Gateway}}' ${await nameOf('.naru')}`);
  const args = [registryHost.replace('localhost', gateway.trim()), dir, join(dir, 'tls.crt'), join(dir, 'tls.key')];
  const registry = spawn(process.execPath, [
    join(import.meta.dirname, '..', 'containers', 'small-internet.ts'),
    ...args,
  ]);
  t.teardown(() => void registry.kill());
  await once(registry.stdout, 'data');
}

await t.test('nginx from a local registry answers through a Service on port 80 and an Ingress', async (t) => {
  const registry = `--registry-mirror docker.io=https://${registryHost} --registry-ca ${registryHost}=ca.crt`;
  const flags = `--port-base ${portBase} ${SMALL} ${registry} --containerd-config containerd.toml`;
  const banner = await type(`naru up --runtime docker --detach ${flags}`);
  t.match(banner, new RegExp(`^Runtime: docker, .*\\n.*NodePorts ${nodePort - 9}-${nodePort} `, 'mu'));
  const image = await type(`docker inspect -f '{{.Config.Image}}' ${await nameOf('.naru')}`);
  t.equal(await ensureImage(docker, () => undefined), image.trim(), 'a checkout runs the same image');
  t.notMatch(banner, /\/naru\/cluster|\/opt\/naru/u, 'the banner shows no path inside the container');
  t.match(await type('kubectl get nodes -o wide'), /containerd:\/\/2\./u);
  await startRegistry();
  await type('kubectl create deployment web --image=nginx');
  await type('kubectl expose deployment web --port=80 --type=NodePort');
  await type("kubectl create ingress web --rule='/*=web:80'");
  t.match(await answer(ingress), NGINX, 'the Ingress answers');
  t.match(await answer(`-k https://127.0.0.1:${portBase + 9}/`), NGINX, 'the Ingress answers over TLS');
  t.match(await answer(`http://127.0.0.1:${nodePort}/`), NGINX, 'a new NodePort is in the published range');
  await type(`kubectl patch service kube-dns -n kube-system -p '{"spec":{"type":"NodePort"}}'`);
  const udpPort = `kubectl get service kube-dns -n kube-system -o 'jsonpath={.spec.ports[?(@.protocol=="UDP")].nodePort}'`;
  const resolver = new Resolver();
  resolver.setServers([`127.0.0.1:${await type(udpPort)}`]);
  const addresses = await eventually(async () => await resolver.resolve4('web.default.svc.cluster.local'), patiently);
  t.strictSame(
    addresses,
    [await type("kubectl get service web -o 'jsonpath={.spec.clusterIP}'")],
    'a UDP NodePort answers',
  );

  t.match(await type('naru load shell:1'), /^node-1: \S*shell:1\nnode-2: \S*shell:1\n$/u);
  const get =
    String.raw`exec 3<>/dev/tcp/web/80 && printf 'GET / HTTP/1.0\r\n\r\n' >&3 && mapfile page <&3 && echo "$` +
    '{page[@]}"';
  for (const node of ['node-1', 'node-2']) {
    const flags = `--image=shell:1 --image-pull-policy=Never --restart=OnFailure --overrides='{"spec":{"nodeName":"${node}"}}'`;
    await type(`kubectl run ${node} ${flags} --command -- /bin/bash -c ${quote(get)}`);
  }
  await type("kubectl wait --for=jsonpath='{.status.phase}'=Succeeded --timeout=5m pod/node-1 pod/node-2");
  for (const node of ['node-1', 'node-2'])
    t.match(await type(`kubectl logs ${node}`), NGINX, `the Service answers from ${node}`);
  const connect = quote(`exec 3<>/dev/tcp/host.naru.internal/${portBase + 90}`);
  await type(`kubectl run to-host --image=shell:1 --restart=OnFailure --command -- /bin/bash -c ${connect}`);
  await type("kubectl wait --for=jsonpath='{.status.phase}'=Succeeded --timeout=2m pod/to-host");
  const config = await type(`docker exec ${await nameOf('.naru')} cat /naru/cluster/containerd-1/config.toml`);
  t.match(config, /level = "warn"/u, '--containerd-config is applied');
});

await t.test('the credentials and the commands work on the host', async (t) => {
  t.strictSame(await readdir(join(home, '.naru')), [
    '.gitignore',
    'admin.kubeconfig',
    'admin.pem',
    'docker.json',
    'monitoring.pem',
  ]);
  const { uid, mode } = await stat(join(home, '.naru', 'admin.pem'));
  t.strictSame([uid, mode & 0o777], [NOBODY, 0o600]);
  const nodes = `https://127.0.0.1:${portBase + 3}/api/v1/nodes`;
  t.match(await answer(`--cacert .naru/admin.pem --cert .naru/admin.pem ${nodes}`), /"node-2"/u);
  t.match(await answer(dashboardUrlIn(await type('naru dashboard'))), /<html/u);
  t.equal(await type('naru kill scheduler'), 'killed scheduler\n');
  await type('rm .naru/admin.kubeconfig');
  t.match(await type(`${naruOn('win32')} status`), /^scheduler .*killed/mu);
  t.match(await type('kubectl get nodes'), /node-2/u, 'status copies the credentials again');
  await type('naru restart scheduler');
  t.match(await failure('naru kill nothing'), /^naru: .*nothing/u);
  t.match(await type('naru logs kv-1'), /listening/u);
  t.match(await type('naru logs supervisor'), /nodes ready/u);
  t.match(await type('naru up --detach'), /already running/u);

  const watch = shell.open(`${AS_USER} naru watch`);
  await watch.sees(/kv-1 is the leader/u);
  await watch.interrupt();
  t.notMatch(
    await type(`docker top ${await nameOf('.naru')}`),
    /naru watch/u,
    'Ctrl-C also stops the command in the container',
  );

  // Docker does not keep the order of stdout and stderr, so the remark about the tag may come between the lines.
  const twice = /^node-1: \S*shell:latest\n(?:.*imagePullPolicy.*\n)?node-2: \S*shell:latest$/mu;
  t.match(await type('docker save shell:latest | naru load -'), twice);
  t.match(await type(`docker save shell:latest | gzip > shell.tgz; ${naruOn('darwin')} load shell.tgz`), twice);
  t.notMatch(await type('naru load shell'), 'shell:1', 'a name without a tag is one image');
  t.match(await type('naru image remove shell'), /^node-2: removed \S*shell:latest$/mu);
  t.match(await type('naru image list'), /shell:1 .* loaded +node-1,node-2$/mu);
  t.match(await failure('naru load absent:1'), /no such file, and Docker has no image absent:1/u);
  t.match(await failure('naru load ca.crt'), containing('failed to load ca.crt: not a complete tar archive'));
  t.match(await failure('naru load - < /dev/null'), /failed to load stdin/u);
});

await t.test('a second cluster runs concurrently, launched as on macOS and with --listen', async (t) => {
  const naru = (command: string): string => `${naruOn('darwin')} ${command} --data-dir second`;
  const up = `up --runtime docker --detach --nodes 0 ${SMALL}`;
  t.match(await failure(naru(`${up} --port-base ${portBase}`)), /port \d+ is already in use; .*--port-base/u);
  await type(naru(`${up} --port-base ${secondPortBase} --listen ${LISTEN}`));
  for (const address of ['127.0.0.1', LISTEN]) {
    const server = `https://${address}:${secondPortBase + 3}`;
    t.match(await type(`kubectl --kubeconfig second/admin.kubeconfig --server ${server} get nodes`), /No resources/u);
  }
  await failure(`curl -s -m 5 http://${LISTEN}:${secondPortBase + 30}/`);
  await failure(`curl -sk -m 5 https://${LISTEN}:${portBase + 3}/`);
  t.match(await type(naru('backup second.db')), /second\.db: [\d.]+ MiB/u);
  t.match(await type(naru('down')), /stopped\n$/u);
  t.match(await failure(naru('status')), containing(`no cluster is running in ${home}/second`));
  t.match(await type(naru('logs kv-1')), /listening/u, 'the logs of a stopped cluster are readable');
});

await t.test('a restart of the engine restarts the running cluster, and not the stopped one', async (t) => {
  await appendToVolumes(writer, 'first');
  await type('kubectl create configmap before-backup; naru backup cluster.db; kubectl create configmap after-backup');
  await engine.restart();
  t.match(await answer(ingress), NGINX);
  t.equal(await type("docker ps --format '{{.Names}}'"), `${await nameOf('.naru')}\n`);
  const name = await nameOf('second');
  await type(
    `docker run --rm --network=none --volume=${name}:/naru ${(await baseRecipe()).tag} rm -rf /naru/cluster/backups`,
  );
  t.match(
    await type(`${naruOn('darwin')} reset --data-dir second`),
    containing(`deleted the Docker volume ${name}\ndeleted ${home}/second\n`),
    'a reset leaves nothing of a cluster without volumes and backups',
  );
  t.notMatch(await type('docker ps -a; docker volume ls; docker network ls'), name);
});

await t.test('the cluster starts again after its container was killed', async (t) => {
  await type(`docker kill ${await nameOf('.naru')}; naru up --detach --timeout=5m`);
  t.match(await answer(ingress), NGINX);
});

await t.test('a new version starts in the foreground on the restored volume', async (t) => {
  t.match(await failure('naru restore cluster.db'), /the cluster is running/u);
  await type('naru down --grace-period 0');
  t.match(await type('naru backup stopped.db'), /MiB/u);
  t.equal((await stat(join(home, 'stopped.db'))).mode & 0o777, 0o600);
  t.match(await failure('naru restore ca.crt'), /no data was changed/u);
  t.match(await type('naru restore cluster.db'), /^restored/mu);

  const images = "docker images naru-cluster --format '{{.Tag}}'";
  const before = await type(images);
  await appendFile(join(installed, 'bin', 'naru.mjs'), '// A later version.\n');
  await type('mv .naru moved');
  const up = shell.open(`${AS_USER} naru up --data-dir moved --timeout=5m`);
  await up.sees(/Ctrl-C stops the cluster/u);
  const after = await type(images);
  t.ok(after !== before && after.length === before.length, 'the new image has replaced the old one');
  const configMaps = await type('kubectl --kubeconfig moved/admin.kubeconfig get configmaps');
  t.ok(configMaps.includes('before-backup') && !configMaps.includes('after-backup'), configMaps);
  t.match(await answer(ingress), NGINX);
  await shell.type(`export KUBECONFIG=${join(home, 'moved', 'admin.kubeconfig')}`);
  t.strictSame(await appendToVolumes(writer, 'second'), Array(4).fill('first second'), 'the volumes keep their data');
  await type('naru backup --rotate --data-dir moved');
  await up.interrupt();
  t.match(up.shown, /stopping…/u);
  t.equal(
    await type(`docker inspect -f '{{.State.Status}} {{.State.ExitCode}}' ${await nameOf('moved')}`),
    'exited 0\n',
  );
});

await t.test('a flag that only the cluster can check fails the start', async (t) => {
  t.match(await failure('naru up --data-dir moved --detach --kv 3'), /--kv cannot be changed/u);
  t.equal(await type('docker ps -q'), '');
});

await t.test('a reset keeps the volumes and the backups, and a restore finds them', async (t) => {
  await type(`docker cp ca.crt ${await nameOf('moved')}:/naru/`);
  const output = await type('naru reset --data-dir moved');
  t.match(output, /^ {2}\/naru\/ca\.crt$/mu);
  t.match(output, /^ {2}\/naru\/cluster\/node-1\/local-volumes\/pvc-/mu);
  t.match(output, containing(writer.hostPaths.map((each) => `  /naru/host-root${each.replace('/x', '')}\n`).join('')));
  t.strictSame(await readdir(join(home, 'moved')), ['.gitignore', 'docker.json']);
  const [, restore = 'false'] = /^ {2}(naru restore .*)$/mu.exec(output) ?? [];
  await type(`${restore}; naru up --data-dir moved --detach --timeout=5m; naru load shell:1 --data-dir moved`);
  t.strictSame(await appendToVolumes(writer, 'third'), Array(4).fill('first second third'));
});

await t.test('reset --volumes keeps only the backups, and the printed command removes everything', async (t) => {
  const output = await type('naru reset --volumes --data-dir moved');
  const volume = `--volume=${await nameOf('moved')}:/naru`;
  const files = await type(`docker run --rm --network=none ${volume} ${(await baseRecipe()).tag} find /naru -type f`);
  t.match(files, /^\/naru\/cluster\/backups\/.*\.tar$/mu);
  t.notMatch(files, /words|ca\.crt/u);
  const [, remove = 'false'] = /^ {2}(docker volume rm .*)$/mu.exec(output) ?? [];
  t.match(await type(remove), containing(`deleted ${home}/moved\n`));
  t.equal(await type('docker ps -aq; docker volume ls -q; docker network ls -q --filter driver=bridge'), '');
});

await t.test("a network whose subnet overlaps the nodes' is replaced", async (t) => {
  const subnet = containerNetwork({ portBase, nodes: 0 }).nodeCidr.replace('/24', '/28');
  await docker.output(['network', 'create', `--subnet=${subnet}`, 'overlapping']);
  const gateway = await ensureNetwork(docker, { name: 'overlapping', label: 'test', portBase });
  t.strictSame([overlapsCluster(subnet, portBase), overlapsCluster(`${gateway}/32`, portBase)], [true, false]);
  t.equal(await type("docker network ls --filter driver=bridge --format '{{.Name}}'"), 'overlapping\n');
});
