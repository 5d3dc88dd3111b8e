// The launcher of `--runtime docker`, with a script in place of `docker`. test/runtimes/docker-runtime.test.ts uses a real engine.
import { existsSync } from 'node:fs';
import { mkdir, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import t, { type Test } from '@naru/testkit/tap';
import { slow } from '@naru/testkit/scale';
import { runProgram } from '@naru/testkit';
import { readRecord, saveRecord } from '../src/places/docker/cluster-record.ts';
import { capabilities, defaultNodePorts, publishFlags } from '../src/places/docker/container-spec.ts';
import { collectHostFiles } from '../src/places/docker/host-files.ts';
import { missingForDocker } from '../src/host/docker-requirements.ts';
import { root } from '../src/base/installation.ts';
import { imageArchitecture } from '../src/host/images/built-in-images.ts';
import { imageArchive } from '../src/host/images/oci-archive.ts';
import { saveOptions } from '../src/machine/saved-options.ts';
import { defaultOptions } from '../src/spec/options.ts';
import { runCommand } from './run-command.ts';

const NAME = 'naru-0123abcd';
const options = { portBase: 6440, nodePorts: '30080-30089', egress: true };

/** A directory in which `naru` runs commands. `docker` is this shell script, or is not installed. */
async function host(t: Test, script?: string) {
  const cwd = t.testdir({ bin: {} });
  if (script !== undefined)
    await writeFile(join(cwd, 'bin', 'docker'), `#!/bin/sh\nPATH=/usr/bin:/bin\ncd '${cwd}'\n${script}\n`, {
      mode: 0o755,
    });
  const env = { PATH: join(cwd, 'bin') };
  const naru = async (line: string): Promise<string> => await runCommand(line.split(' '), { cwd, env });
  const dataDir = join(cwd, '.naru');
  const create = async (dir = dataDir): Promise<void> => await saveRecord(dir, { name: NAME, dataDir, options });
  return { cwd, dataDir, env, naru, create };
}

await t.test('each missing requirement has its remedy', async (t) => {
  const missing = async (script?: string): Promise<string> =>
    (await missingForDocker((await host(t, script)).env)).join();
  t.match(await missing(), /^docker is not installed: see https/u);
  t.match(await missing('echo "dial unix: permission denied" >&2; exit 1'), /usermod -aG docker/u);
  t.match(await missing(`echo '{"ServerErrors":["Cannot connect"]}'`), /does not answer: .*start.*Cannot connect/u);
  t.match(await missing(`echo '{"OSType":"windows"}'`), /Linux containers/u);
  t.match(await missing(`echo '{"OSType":"linux","SecurityOptions":["name=rootless"]}'`), /--runtime containerd/u);
  t.equal(await missing(`echo '{"OSType":"linux","SecurityOptions":null}'`), '');
});

await t.test('Podman and remote engines are refused', slow, async (t) => {
  const engine = async (answers: Readonly<Record<string, string>>) => {
    const cases = Object.entries({ info: '{"OSType":"linux"}', ...answers }).map(
      ([name, text]) => `${name}) echo '${text}';;`,
    );
    return await host(t, `case $1 in ${cases.join(' ')} *) exit 125;; esac`);
  };
  for (const [answers, message] of [
    [{ info: '{"host":{"os":"linux"},"version":{"Version":"4.3.1"}}' }, /docker is Podman/u],
    [{ version: '[{Podman Engine 4.3.1 map[]}]' }, /docker is Podman/u],
    [{ context: 'ssh://ada@builder.example' }, /ssh:\/\/ada@builder\.example is on another machine/u],
    [{ context: 'tcp://127.0.0.1.example:2376' }, /is on another machine/u],
  ] as const) {
    const { naru } = await engine(answers);
    await t.rejects(naru('doctor --runtime docker'), /docker: not available/u);
    await t.rejects(naru('up --runtime docker'), message);
  }
  for (const context of ['unix:///run/docker.sock', 'npipe:////./pipe/docker_engine', 'tcp://localhost:2375'])
    t.strictSame(await missingForDocker((await engine({ context })).env), [], context);
});

await t.test('bad flags are refused before anything is created', async (t) => {
  const { naru, dataDir } = await host(t);
  for (const [flags, message] of [
    ['--nodes 1', /requirements of --runtime docker:\n {2}docker is not installed/u],
    ['--bogus', /unknown flag: --bogus/u],
    ['--existing', /no cluster found/u],
    ['--listen localhost', /must be an IPv4 address/u],
    ['--node-ports 30010-30000', /must be FIRST-LAST/u],
    ['--node-ports 30000-32767', /at most 200 ports/u],
    ['--port-base 30000 --node-ports 30020-30040', /overlaps/u],
    ['--etcd-servers https://127.0.0.1:2379', /does not support an external etcd/u],
    ['--registry-ca localhost:5000=absent.crt', /--registry-ca: ENOENT/u],
    ['--containerd-config absent.toml', /--containerd-config: ENOENT/u],
    ['--extra-config kubelet.max-pods=5,kubelet.pod-manifest-path=manifests', /cannot see the host's files/u],
    ['--extra-config scheduler.config=/naru/../etc/scheduler.yaml', /cannot see the host's files/u],
  ] as const)
    await t.rejects(naru(`up --runtime docker ${flags}`), message, flags);
  await t.rejects(naru('up --node-ports 30000-30009'), /requires --runtime docker/u);
  t.notOk(existsSync(dataDir));
});

await t.test('component flags that name no host file are passed on', async (t) => {
  const value = 'apiserver.audit-log-path=-,apiserver.audit-policy-file=/naru/a,apiserver.runtime-config=api/all=true';
  const flags = [{ name: 'extra-config', value }];
  t.strictSame(await collectHostFiles(flags, root), { flags, archive: undefined });
});

await t.test("another cluster's directory and the user's files are not overwritten", async (t) => {
  const { naru, cwd, dataDir, create } = await host(t);
  await saveOptions({ ...defaultOptions, dataDir: join(cwd, 'native') });
  await t.rejects(naru('up --runtime docker --data-dir native'), /--runtime cannot be changed/u);
  await writeFile(join(cwd, 'admin.pem'), 'mine');
  await t.rejects(naru('up --runtime docker --data-dir .'), /would overwrite admin\.pem/u);
  await create();
  await t.rejects(naru('up --runtime process'), /created with --runtime docker/u);
  await t.rejects(naru('up --port-base 7000'), /created with --port-base 6440/u);
  await t.rejects(naru('join https://127.0.0.1:1'), /runs in Docker/u);
  await t.rejects(naru('token create'), /other hosts cannot join/u);
  await writeFile(join(dataDir, 'docker.json'), JSON.stringify({ name: 'postgres', dataDir }));
  await t.rejects(naru('reset'), /docker\.json: name: must be naru-.*\nCorrect the file/u);
});

await t.test('a copy of the data directory can neither use nor delete the cluster', async (t) => {
  const { naru, cwd, create } = await host(t, 'touch called');
  await create();
  await create(join(cwd, 'copy'));
  await mkdir(join(cwd, 'copy', 'mine'));
  await t.rejects(naru('up --data-dir copy'), /is a copy of/u);
  t.match(await naru('reset --data-dir copy'), /^kept the cluster.*\n.*kept the others$/u);
  t.strictSame(await readdir(join(cwd, 'copy')), ['mine']);
  t.notOk(existsSync(join(cwd, 'called')));
});

await t.test('an engine that is down, or lacks the volume, changes nothing', async (t) => {
  const down = await host(t, 'echo "Cannot connect to the Docker daemon" >&2; exit 1');
  await down.create();
  for (const command of ['status', 'reset']) await t.rejects(down.naru(command), /Cannot connect/u);
  t.strictSame(await readdir(down.dataDir), ['docker.json']);
  const other = await host(
    t,
    `[ $1 = info ] && echo '{"OSType":"linux"}' && exit; echo "Error: No such $1: $3" >&2; exit 1`,
  );
  await other.create();
  await t.rejects(other.naru('up'), /has no volume naru-0123abcd.*docker context use/u);
});

await t.test('a reset deletes the Docker volume only if nothing is left in it', slow, async (t) => {
  const script = `case "$*" in
    container*|network*) echo 'No such object' >&2; exit 1;;
    *inspect*) echo '[{}]';;
    *'naru reset'*) echo "$*" | grep -o 'volumes=[a-z]*'; [ ! -e fails ];;
    run*) cat remains;;
    'volume rm'*) touch removed;;
  esac`;
  const { naru, cwd, dataDir, create } = await host(t, script);
  await create();
  await writeFile(join(dataDir, 'admin.pem'), 'key');
  await writeFile(join(cwd, 'fails'), '');
  await t.rejects(naru('reset'), /reset is incomplete/u);
  await rm(join(cwd, 'fails'));
  await writeFile(join(cwd, 'remains'), 'cluster\n');
  t.match(await naru('reset'), /^volumes=false\nkept the Docker volume .*\n {2}docker volume rm naru-0123/u);
  t.strictSame([await readdir(dataDir), await readRecord(dataDir)], [['docker.json'], { name: NAME, dataDir }]);
  t.notOk(existsSync(join(cwd, 'removed')));
  await writeFile(join(cwd, 'remains'), '');
  t.match(await naru('reset --volumes'), /^volumes=true\ndeleted the Docker volume/u);
  t.strictSame([existsSync(join(cwd, 'removed')), existsSync(dataDir)], [true, false]);
});

await t.test('Git ignores the copied credentials', async (t) => {
  const { naru, cwd, create } = await host(t, `echo '[{"State":{"Running":true}}]'`);
  await create();
  await naru('status');
  const git = async (...args: readonly string[]): Promise<string> => (await runProgram('git', args, { cwd })).stdout;
  await git('init');
  t.match(await git('status', '--short', '--ignored', '--untracked-files', '.naru'), /^(?:!! \.naru\/.*\n){5}$/u);
});

await t.test('an interrupted backup keeps the previous file', async (t) => {
  const { naru, cwd, create } = await host(
    t,
    `[ $1 = exec ] && echo half && exit 137; echo '[{"State":{"Running":true}}]'`,
  );
  await create();
  await writeFile(join(cwd, 'cluster.db'), 'previous');
  await t.rejects(naru('backup cluster.db'), /no backup was written/u);
  t.equal(await readFile(join(cwd, 'cluster.db'), 'utf8'), 'previous');
  t.notOk(existsSync(join(cwd, 'cluster.db.part')));
});

await t.test('naru load takes an image name with --runtime containerd too', async (t) => {
  const script = `case "$*" in
    'image inspect absent:1') echo 'No such image' >&2; exit 1;;
    image*) echo '[{}]';;
    'save app:latest') cat saved;;
    *) echo 'no space left' >&2; exit 1;;
  esac`;
  const { naru, cwd, dataDir } = await host(t, script);
  const image = { name: 'app:latest', architecture: imageArchitecture(), files: [], config: {} };
  await writeFile(join(cwd, 'saved'), await imageArchive(image));
  await mkdir(join(cwd, 'app'));
  await saveOptions({ ...defaultOptions, dataDir, runtime: 'containerd', nodes: 0 });
  t.match(await naru('load app'), /^app:latest: /u, 'a directory of the same name does not hide it');
  await t.rejects(naru('load absent:1'), /Docker has no image absent:1/u);
  await t.rejects(naru('load other:1'), /failed to load other:1: docker save: no space left/u);
  await t.rejects(naru('load absent.tar'), /absent\.tar: no such file$/u);
});

await t.test('only --listen publishes ports beyond localhost, and never the dashboard', (t) => {
  const addresses = (listen: string): readonly string[] =>
    publishFlags({ ...options, listen }).map((each) => /=([\d.]+:[\d-]+)/u.exec(each)?.[1] ?? '');
  t.ok(publishFlags(options).every((each) => each.startsWith('--publish=127.0.0.1:')));
  const all = ['6443', '6448', '6449', '6471', '30080-30089', '30080-30089'].map((each) => `0.0.0.0:${each}`);
  t.strictSame(addresses('0.0.0.0'), ['127.0.0.1:6470', ...all]);
  t.strictSame([6440, 6540].map(defaultNodePorts), ['30080-30089', '30090-30099']);
  t.end();
});

await t.test("the container has the capabilities and the packages of Compose's nodes", async (t) => {
  const find = async (file: string, pattern: RegExp): Promise<readonly string[] | undefined> =>
    pattern.exec(await readFile(join(root, file), 'utf8'))?.[1]?.match(/[\w-]+/gu) ?? undefined;
  t.strictSame(await find('docker-compose.yml', /cap_add: \[\n([^\]]+)/u), capabilities);
  const packages = /--no-install-recommends \\\n([^&]+)/u;
  const own = await find('packages/naru/images/cluster-base.Dockerfile', packages);
  t.ok(own?.includes('containerd'));
  t.strictSame(own, await find('Dockerfile', packages));
});
