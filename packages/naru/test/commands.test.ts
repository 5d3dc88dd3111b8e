// Refusals that commands decide before they start a process or send a request.
import { mkdtemp, readdir, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import t, { type Test } from '@naru/testkit/tap';
import { reservePortBase } from '@naru/testkit';
import { formatTable } from '../src/base/terminal.ts';
import { describeCluster, describeWorker } from '../src/machine/describe-machine.ts';
import { saveMachine } from '../src/machine/saved-machine.ts';
import { saveOptions } from '../src/machine/saved-options.ts';
import { caCertHash } from '../src/membership/joining/discovery.ts';
import { CertificateAuthority } from '../src/pki/certificate-authority.ts';
import { ensureClusterPki } from '../src/pki/cluster-pki.ts';
import { writePublic } from '../src/pki/pem-files.ts';
import { pkiOptions } from '../src/pki/pki-options.ts';
import { defaultOptions } from '../src/spec/options.ts';
import { runCommand } from './run-command.ts';

using ports = await reservePortBase();
const options = { ...defaultOptions, portBase: ports.portBase };
const [server, otherServer] = [`https://127.0.0.1:${ports.portBase}`, `https://127.0.0.1:${ports.portBase + 1}`];

function refusalsIn(t: Test, cwd: string, error: object = {}) {
  return async (command: string, line: string, message: RegExp): Promise<void> => {
    const run = runCommand([command, ...line.split(' ')], { cwd, env: { PATH: '/nowhere' } });
    await t.rejects(run, { ...error, message }, line);
  };
}

await t.test('up refuses invalid flags and unmet requirements before it creates a file', async (t) => {
  // Without root, the path must be short enough for the sockets below it.
  const cwd = await mkdtemp(join(tmpdir(), 'naru-'));
  t.teardown(async () => await rm(cwd, { recursive: true }));
  const refused = refusalsIn(t, cwd);
  await refused(
    'up',
    '--runtime=containerd --nodes=251',
    /^--nodes 251: --runtime containerd supports at most 250 nodes$/u,
  );
  await refused('up', '--runtime=process --egress', /^--egress requires --runtime containerd/u);
  await refused('up', '--runtime=containerd', /^this host does not meet the requirements of --runtime containerd:/u);
  await refused('up', '--listen=example.org', /must be an IPv4 address/u);
  await refused('up', '--tls-san=*.a.example,::1,https://b.example', /"https:\/\/b\.example" for "--tls-san"/u);
  t.same(await readdir(cwd), []);
});

await t.test('token and join refuse invalid arguments and unmet requirements before they create a file', async (t) => {
  const cwd = t.testdir();
  const refused = refusalsIn(t, cwd);
  await refused('token', 'create', /--runtime containerd --listen ADDRESS`, as root$/u);
  await refused('token', 'list', /no cluster found in/u);
  await refused('token', 'delete', /^usage: /u);
  await refused('join', '--detach', /^usage: /u);
  await refused('join', `${server} --token=a.b`, /^this host does not meet the requirements of `naru join`:/u);
  t.same(await readdir(cwd), []);
});

await t.test('a data directory holds either a cluster or one joined node', async (t) => {
  const cwd = t.testdir();
  const refused = refusalsIn(t, cwd);
  await saveOptions({ ...options, dataDir: join(cwd, 'cluster') });
  await refused('join', `${server} --data-dir=cluster`, /already contains a cluster/u);
  const network = { podCidr: '', serviceCidr: '', loadBalancerCidr: '', nodeCidr: '', dnsServiceIp: '' };
  const node = { nodeName: 'a', nodeIp: '192.0.2.2', labels: [], network };
  await saveMachine(describeWorker({ ...node, dataDir: join(cwd, 'node'), server }));
  const authority = async (): Promise<string> => (await CertificateAuthority.create('ca')).pem.cert;
  const [next, own, foreign] = [await authority(), await authority(), await authority()];
  await writePublic(join(cwd, 'node', 'pki', 'ca.crt'), next + own);
  const move = (ca: string): string => `${otherServer} --ca-hash=${caCertHash(ca)} --data-dir=node`;
  await refused('join', move(foreign), new RegExp(`belongs to the cluster at ${server}, which has another CA`, 'u'));
  // A server with a CA that the node trusts passes, so the join reaches the next check.
  await refused('join', move(own), /^this host does not meet the requirements/u);
  await refused('up', '--data-dir=node', /belongs to a node that joined a cluster on another host/u);
});

await t.test('member replace needs the name of a member', async (t) => {
  const cwd = t.testdir();
  const saved = { ...options, dataDir: join(cwd, '.naru') };
  await saveOptions(saved);
  await ensureClusterPki(pkiOptions(describeCluster(saved)));
  const refused = refusalsIn(t, cwd, { name: 'UsageError' });
  await refused('member', 'replace', /^usage: /u);
  await refused('member', 'replace kv-4', /^unknown store member kv-4; the members are kv-1, kv-2 and kv-3$/u);
});

await t.test('tables are aligned', async (t) => {
  t.same(
    formatTable([
      ['A', 'B'],
      ['long', 'x'],
    ]),
    ['A     B', 'long  x'],
  );
});
