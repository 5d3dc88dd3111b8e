import {
  chmodSync,
  cpSync,
  existsSync,
  lstatSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import t from '@naru/testkit/tap';
import { kubeconfigTls, readKubeconfig, type Kubeconfig } from '@naru/component';
import { decodeYaml, encodeYaml } from '@naru/component/configuration';
import { kubeconfigOf } from '@naru/embedded/kubeconfig';
import { slow } from '@naru/testkit/scale';
import { describeCluster } from '../src/machine/describe-machine.ts';
import { saveOptions } from '../src/machine/saved-options.ts';
import { ensureClusterPki } from '../src/pki/cluster-pki.ts';
import { pkiOptions } from '../src/pki/pki-options.ts';
import { defaultOptions } from '../src/spec/options.ts';
import { runCommand } from './run-command.ts';

const read = (path: string): Required<Kubeconfig> => decodeYaml(readFileSync(path)).value as Required<Kubeconfig>;
const contextsIn = (path: string): string[] => read(path).contexts.map(({ name }) => name);

/** Creates or renews the files of a stopped cluster. */
async function clusterIn(home: string, directory: string, nowMs = Date.now()) {
  const dataDir = join(home, directory);
  const options = { ...defaultOptions, runtime: 'hollow', kv: 1, nodes: 0, dataDir } as const;
  await saveOptions(options);
  await ensureClusterPki({ ...pkiOptions(describeCluster(options)), nowMs });
  const admin = join(dataDir, 'admin.kubeconfig');
  const naru = async (line: string, env = {}): Promise<string> =>
    await runCommand([...line.split(' '), `--data-dir=${dataDir}`], { cwd: home, env: { HOME: home, ...env } });
  return { dataDir, admin, naru, name: contextsIn(admin)[1] ?? '' };
}

const USERS_FILE = `# My clusters
apiVersion: v1
kind: Config
current-context: work # careful
clusters:
# production
- name: naru
  cluster: {server: "https://192.0.2.1", certificate-authority: ca.crt}
users:
- name: admin
  user:
    exec:
      args: ['007', "no"]
contexts:
- name: work
  context: {cluster: naru, user: admin}
unknown: 12345678901234567890
`;

await t.test(
  'each cluster has unique names beside the common ones, also in the file of an earlier release',
  slow,
  async (t) => {
    const home = t.testdir();
    const [a, b] = [await clusterIn(home, 'a'), await clusterIn(home, 'b')];
    t.match(a.name, /^naru-6443-[\da-f]{6}$/u);
    t.not(a.name, b.name);
    t.same(read(a.admin).contexts, [
      { name: 'naru', context: { cluster: 'naru', user: 'admin' } },
      { name: a.name, context: { cluster: a.name, user: a.name } },
    ]);
    const current = await readKubeconfig(a.admin);
    t.same(await readKubeconfig(a.admin, { context: a.name }), current);
    t.equal(
      read(a.admin)['current-context'],
      'naru',
      'scripts that edit the common entries still change the current ones',
    );

    const { ca = '', cert = '', key = '' } = await kubeconfigTls(a.admin, current);
    const contexts = [{ name: 'naru', context: { cluster: 'naru', user: 'admin', namespace: 'mine' } }];
    writeFileSync(
      a.admin,
      encodeYaml({ ...kubeconfigOf('https://127.0.0.1:6443', 'admin', { ca, cert, key }), contexts }),
    );
    t.equal((await clusterIn(home, 'a')).name, a.name);
    t.same(await readKubeconfig(a.admin), { ...current, namespace: 'mine' });
    writeFileSync(a.admin, encodeYaml({ ...read(a.admin), 'current-context': a.name }));
    t.equal(read((await clusterIn(home, 'a')).admin)['current-context'], a.name, "the user's choice of context stays");
  },
);

await t.test("merge and reset keep the user's entries, comments, mode and symbolic link", slow, async (t) => {
  const home = t.testdir({ dotfile: USERS_FILE, '.kube': {} });
  const config = join(home, '.kube', 'config');
  symlinkSync('../dotfile', config);
  chmodSync(config, 0o640);
  const [a, b] = [await clusterIn(home, 'a'), await clusterIn(home, 'b')];
  const [output] = await Promise.all([a.naru('kubeconfig merge'), b.naru('kubeconfig merge --switch-context=false')]);
  t.match(output, /chmod 600 .*\n.*instead of work$/u);
  t.same(await readKubeconfig(config), await readKubeconfig(a.admin));
  t.same(await readKubeconfig(config, { context: b.name }), await readKubeconfig(b.admin));

  cpSync(a.dataDir, join(home, 'copy'), { recursive: true });
  await runCommand(['reset', '--data-dir=copy'], { cwd: home });
  await b.naru('reset', { KUBECONFIG: 'elsewhere' });
  t.same(contextsIn(config), ['work', a.name], 'resetting a copy keeps the entries of the original');
  t.notOk(existsSync(b.dataDir));
  renameSync(a.dataDir, join(home, 'moved'));
  await runCommand(['reset', '--data-dir=moved'], { cwd: home });
  t.equal(readFileSync(config, 'utf8'), USERS_FILE.replace('work # careful', "'' # careful"));
  t.ok(lstatSync(config).isSymbolicLink());
  t.equal(statSync(config).mode & 0o777, 0o640);
});

await t.test("merge follows kubectl's rules for a KUBECONFIG list, and updates the credentials", slow, async (t) => {
  const home = t.testdir({ first: '{"clusters": null}' });
  const [first, last] = [join(home, 'first'), join(home, 'new', 'last')];
  const { naru, name, admin } = await clusterIn(home, 'a');
  await naru('kubeconfig merge', { KUBECONFIG: 'missing::new/last' });
  t.equal(statSync(last).mode & 0o777, 0o600);
  const renamed = { name: 'dev', context: { cluster: name, user: name, namespace: 'mine' } };
  writeFileSync(last, encodeYaml({ ...read(last), contexts: [renamed], 'current-context': 'dev' }));
  t.equal((await clusterIn(home, 'a', Date.now() + 9 * 365 * 86_400_000)).name, name, 'renewal keeps the name');
  await naru('kubeconfig merge', { KUBECONFIG: 'first:new/last' });
  t.same(await readKubeconfig(last), { ...(await readKubeconfig(admin)), namespace: 'mine' });
  await naru('kubeconfig remove', { KUBECONFIG: 'first:new/last' });
  t.match(read(last), { clusters: [], users: [], contexts: [], 'current-context': '' });
  t.equal(readFileSync(first, 'utf8'), '{"clusters": null}');

  await runCommand(['kubeconfig', 'merge', admin], { cwd: home, env: { KUBECONFIG: 'missing:first:new/last' } });
  t.match(JSON.parse(readFileSync(first, 'utf8')), { contexts: [{ name }] });
  t.match(await naru('kubeconfig merge', { KUBECONFIG: admin }), /take it out of KUBECONFIG/u);
  t.same(contextsIn(join(home, '.kube', 'config')), [name]);
});

await t.test('a removal clears the current context, and never selects another cluster', slow, async (t) => {
  const fileOf = (name: string): string =>
    encodeYaml({ contexts: [{ name, context: { cluster: name } }], 'current-context': name });
  const home = t.testdir({ staging: fileOf('staging'), prod: fileOf('prod') });
  const first = join(home, 'staging');
  const env = { KUBECONFIG: 'staging:prod' };
  const [a, b] = [await clusterIn(home, 'a'), await clusterIn(home, 'b')];
  const select = (name: string): void => writeFileSync(first, encodeYaml({ ...read(first), 'current-context': name }));

  for (const earlier of ['', 'staging']) {
    select(earlier);
    await runCommand(['kubeconfig', 'merge', a.admin], { cwd: home, env });
    t.match(await a.naru('kubeconfig remove', env), /no context is current; select one/u);
    t.equal(read(first)['current-context'], a.name, 'an empty value would select prod');
  }

  await a.naru('kubeconfig merge', env);
  select('prod');
  t.match(await a.naru('kubeconfig remove', env), /the current context is prod$/u, 'a later choice stays');

  select('staging');
  for (const { naru } of [a, b]) await naru('kubeconfig merge', { KUBECONFIG: 'staging' });
  t.match(await b.naru('reset'), /no context is current; select one/u);
  t.equal(read(first)['current-context'], '');
  t.equal(readFileSync(join(home, 'prod'), 'utf8'), fileOf('prod'));
});

await t.test('a cluster in Docker is merged from the copy of its credentials, and removed by a reset', async (t) => {
  const home = t.testdir({ original: {}, copy: {} });
  const { admin, name } = await clusterIn(home, 'volume');
  const record = (dataDir: string): string => JSON.stringify({ name: 'naru-0123abcd', dataDir: join(home, dataDir) });
  writeFileSync(join(home, 'copy', 'docker.json'), record('copy'));
  cpSync(admin, join(home, 'copy', 'admin.kubeconfig'));
  await runCommand(['kubeconfig', 'merge', '--kubeconfig=config', '--data-dir=copy'], { cwd: home });
  t.same(contextsIn(join(home, 'config')), [name]);
  // Resetting a directory that does not own the cluster needs no Docker engine.
  for (const each of ['original', 'copy']) writeFileSync(join(home, each, 'docker.json'), record('original'));
  await runCommand(['reset', '--data-dir=copy'], { cwd: home });
  t.same([contextsIn(join(home, 'config')), existsSync(join(home, 'copy'))], [[], false]);
});

await t.test('an invalid or locked kubeconfig is left alone, and does not stop a reset', slow, async (t) => {
  const home = t.testdir();
  const config = join(home, 'config');
  const { naru, dataDir } = await clusterIn(home, 'a');
  for (const text of ['a: [', 'text', 'kind: Pod', 'users: {}', 'users: []\nusers: []', 'a: 1\n---\nb: 2']) {
    writeFileSync(config, text);
    await t.rejects(naru('kubeconfig merge --kubeconfig=config'), /failed to read .*config: /u);
    t.equal(readFileSync(config, 'utf8'), text);
  }
  rmSync(config);
  await naru('kubeconfig merge --kubeconfig=config');
  writeFileSync(`${config}.lock`, '');
  t.match(await naru('reset'), /warning: .* it is locked.*\nRemove naru-6443-/u);
  t.same([contextsIn(config).length, existsSync(`${config}.lock`), existsSync(dataDir)], [1, true, false]);
  await t.rejects(naru('kubeconfig merge'), /no cluster found/u);
});
