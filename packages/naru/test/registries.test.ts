import t from '@naru/testkit/tap';
import { parseFlags } from '@naru/component';
import { parse } from 'smol-toml';
import { CertificateAuthority } from '#naru/src/pki/certificate-authority.ts';
import { parseRegistryFlags, registryFlags } from '../src/cli/registry-flags.ts';
import { containerdConfig } from '../src/host/containerd/containerd-config.ts';
import { withDropIn } from '../src/host/containerd/containerd-drop-in.ts';
import { authConfigs, hostsFiles, localRegistry, loopbackPorts } from '../src/host/registries/registry-hosts.ts';
import { optionChanges } from '../src/machine/option-changes.ts';
import { clusterObjects } from '../src/membership/joining/cluster-objects.ts';
import { sharedNetwork } from '../src/spec/container-network.ts';
import type { RegistryOptions } from '../src/spec/options.ts';

const ca = await CertificateAuthority.create('ca', Date.now());
const credentials = '{"auths": {"r.example": {"username": "me", "password": "pw"}}}\r\n';
const hubEntry = (path: string, password: string) => ({
  [`https://index.docker.io/v1/${path}`]: { auth: btoa(`me:${password}`) },
});
const cwd = t.testdir({
  'login.json': JSON.stringify({
    auths: { ...hubEntry('', 'pw'), ...hubEntry('access-token', 'access'), ...hubEntry('refresh-token', 'refresh') },
  }),
  'plain.json': credentials,
  'marked.json': `\uFEFF${credentials}`,
  'utf-16.json': Buffer.from(`\uFEFF${credentials}`, 'utf16le'),
  'utf-16.pem': Buffer.from(`\uFEFF${ca.pem.cert}`, 'utf16le'),
  'marked.toml': '\uFEFFversion = 2\r\n',
  'with-key.pem': ca.pem.key + ca.pem.cert,
  'config.json': JSON.stringify({
    auths: {
      'https://index.docker.io/v1/': { auth: btoa('me:p:w') },
      'mirror.example:5000': { identitytoken: 'token' },
    },
  }),
  'cut-off.json': '{"auths": {"r.example": {"password": "hunter2',
  'helper.json': '{"auths": {"r.example": {}}, "credsStore": "pass"}',
  'path.json': '{"auths": {"r.example/team": {"password": "hunter2"}}}',
  'empty.json': '{}',
  'text.txt': 'not = = TOML',
  'v3.toml': 'version = 3',
  'root.toml': 'root = "/elsewhere"',
  'mirrors.toml': '[plugins."io.containerd.grpc.v1.cri".registry.mirrors."docker.io"]',
});
const optionsOf = async (...argv: readonly string[]): Promise<RegistryOptions> =>
  await parseRegistryFlags(parseFlags(registryFlags, argv), cwd);

await t.test('invalid registry flags are refused with the reason', async (t) => {
  const cases = {
    '--registry-mirror=https://mirror.example': /must be REGISTRY=URL/u,
    '--registry-mirror=docker.io=mirror.example:5000': /must be REGISTRY=URL/u,
    '--registry-mirror=../x=https://mirror.example': /must be REGISTRY=URL/u,
    '--registry-mirror=docker.io=https://me:secret@mirror.example': /no credentials/u,
    '--insecure-registry=http://localhost:5000': /without a scheme/u,
    '--insecure-registry=localhost:70000': /HOST:PORT/u,
    '--registry-ca=with-key.pem': /HOST\[:PORT\]=FILE/u,
    '--registry-ca=r.example=absent.pem': /ENOENT/u,
    '--registry-ca=r.example=text.txt': /PEM certificates/u,
    '--registry-credentials=cut-off.json': /flag: the file is not valid JSON$/u,
    '--registry-credentials=helper.json': /r\.example has no password/u,
    '--registry-credentials=path.json': /use a pull secret/u,
    '--registry-credentials=empty.json': /no entries/u,
    '--registry-credentials=/dev/zero': /\/dev\/zero is larger than 4 MiB/u,
    '--registry-ca=r.example=/dev/zero': /larger than 4 MiB/u,
    '--containerd-config=text.txt': /text\.txt: Invalid TOML/u,
    '--containerd-config=v3.toml': /version 2/u,
    '--containerd-config=root.toml': /root cannot be set/u,
    '--containerd-config=mirrors.toml': /use --registry-mirror/u,
  };
  for (const [flag, message] of Object.entries(cases))
    await t.rejects(optionsOf(flag), { name: 'UsageError', message }, flag);
});

await t.test('only given flags set options, and an empty value clears one', async (t) => {
  t.strictSame(await optionsOf(), {});
  t.strictSame(await optionsOf('--registry-mirror=', '--containerd-config='), { mirrors: [], containerdConfig: '' });
});

await t.test('a file with a byte-order mark reads like one without', async (t) => {
  const expected = await optionsOf('--registry-credentials=plain.json', '--registry-ca=r.example=with-key.pem');
  for (const file of ['marked.json', 'utf-16.json'])
    t.same(await optionsOf(`--registry-credentials=${file}`, '--registry-ca=r.example=utf-16.pem'), expected, file);
  t.same(await optionsOf('--containerd-config=marked.toml'), { containerdConfig: 'version = 2\r\n' });
});

await t.test(
  "the OAuth tokens of `docker login` are not saved, and do not replace Docker Hub's password",
  async (t) => {
    const { credentials: saved } = await optionsOf('--registry-credentials=login.json');
    t.same(saved, [{ registry: 'docker.io', username: 'me', password: 'pw', identityToken: '' }]);
  },
);

await t.test("a node's containerd has its NRI socket in the node's own directory", async (t) => {
  const directories = { containerdDir: '/data', runFolder: '/run/own', cniPluginDir: '/cni', hostsDir: '/hosts' };
  const { plugins } = parse(containerdConfig({ ...directories, hasBuiltInNetwork: true, restrictOomScoreAdj: false }));
  t.match(plugins, { 'io.containerd.nri.v1.nri': { socket_path: '/run/own/nri/nri.sock' } });
});

await t.test("a private key in a CA's file is not saved", async (t) => {
  const { cas } = await optionsOf('--registry-ca=r.example=with-key.pem');
  t.equal(cas?.[0]?.pem.trim(), ca.pem.cert.trim());
});

await t.test("a mirror's path is its API root, and the registry comes last", async (t) => {
  const options = await optionsOf('--registry-mirror=docker.io=https://z.example/v2/hub/,docker.io=http://a.example');
  const { server, host } = parse(hostsFiles(options, '/hosts').get('docker.io/hosts.toml') ?? '');
  t.equal(server, 'https://registry-1.docker.io');
  t.strictSame(
    Object.entries(host as Record<string, { override_path?: boolean }>).map(([url, each]) => [url, each.override_path]),
    [
      ['https://z.example/v2/hub', true],
      ['http://a.example', undefined],
      ['https://registry-1.docker.io', undefined],
    ],
  );
});

await t.test('only the ports of registries on localhost are relayed', async (t) => {
  const flags = ['--registry-mirror=a.example=http://127.0.0.1:5000', '--insecure-registry=localhost,b.example:6000'];
  t.strictSame(loopbackPorts(await optionsOf(...flags)), [5000, 443, 80]);
});

await t.test('NAME.localhost is relayed, and reached without a resolver', async (t) => {
  const options = await optionsOf('--insecure-registry=r.localhost:5000,notlocalhost:6000');
  t.strictSame(loopbackPorts(options), [5000]);
  const { host } = parse(hostsFiles(options, '/hosts').get('r.localhost:5000/hosts.toml') ?? '');
  t.strictSame(Object.keys(host as object), [
    'http://localhost:5000',
    'http://r.localhost:5000',
    'https://localhost:5000',
  ]);
});

await t.test('the local registry is the first on localhost that mirrors no other', async (t) => {
  const mirror = '--registry-mirror=docker.io=http://localhost:4000';
  t.equal(localRegistry(await optionsOf(mirror)), undefined);
  t.equal(
    localRegistry(await optionsOf(mirror, '--insecure-registry=a.example,localhost:4000,r.localhost:5000')),
    'r.localhost:5000',
  );
});

await t.test('a drop-in file is merged key by key, and keeps the types of numbers', (t) => {
  const merged = withDropIn('version = 2\n[a]\nkept = 1\nlist = [1]\n', '[a]\nlist = [2]\nratio = 1.0\n');
  t.equal(merged.trim(), 'version = 2\n\n[a]\nkept = 1\nlist = [ 2 ]\nratio = 1.0');
  t.end();
});

await t.test('each credential goes to its own host, and appears in no message or ConfigMap', async (t) => {
  const registries = await optionsOf('--registry-credentials=config.json');
  t.same(authConfigs(registries), {
    'registry-1.docker.io': { auth: { username: 'me', password: 'p:w' } },
    'mirror.example:5000': { auth: { identitytoken: 'token' } },
  });
  const changed = registries.credentials?.map((each) => ({ ...each, password: 'new' })) ?? [];
  t.same(optionChanges({ registries }, { registries: { credentials: changed } }), [
    '--registry-credentials: docker.io,mirror.example:5000 -> docker.io,mirror.example:5000',
  ]);
  const objects = clusterObjects({ network: sharedNetwork({ portBase: 6440 }), registries }, '');
  t.notMatch(JSON.stringify(objects.filter(({ object }) => object.kind !== 'Secret')), /p:w/u);
});
