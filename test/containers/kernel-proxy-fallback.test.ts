// --proxy-mode=auto against the real kernel: with fewer and fewer programs on the PATH, a Service keeps answering.
// The file runs itself again in a network namespace that has only a loopback interface.
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { mkdtemp, rm, symlink } from 'node:fs/promises';
import { createServer } from 'node:http';
import { tmpdir } from 'node:os';
import { delimiter, join } from 'node:path';
import { endpointSlices, services } from '@naru/api';
import { RestClient } from '@naru/client';
import { componentMain, eventually, FakeApiServer } from '@naru/testkit';
import t, { containing } from '@naru/testkit/tap';
import { newService, newSlice } from '../../packages/kube-proxy/test/fixtures.ts';
import { ensureKernelProxy } from '../../scripts/programs.ts';
import { enterPrivateNetwork } from './private-namespaces.ts';

if (!(await ensureKernelProxy())) {
  t.plan(0, 'network namespaces and kernel rules need root');
  process.exit(0);
}
enterPrivateNetwork();

const run = (command: string): string => execFileSync('sh', ['-c', command], { encoding: 'utf8', stdio: 'pipe' });
run('ip addr add 10.244.1.2/32 dev lo && ip route add local 10.96.0.0/16 dev lo src 10.244.1.2');

await using api = new FakeApiServer();
const server = await api.start();
await using client = new RestClient({ server });
await using backend = createServer((_request, response) => response.setHeader('connection', 'close').end('backend'));
await once(backend.listen(8080, '10.244.1.2'), 'listening');
await client.create(services, newService({ clusterIP: '10.96.0.7' }), { namespace: 'default' });
await client.create(endpointSlices, newSlice([{ address: '10.244.1.2' }]), { namespace: 'default' });

const family = (program: string): string[] => [program, `${program}-restore`, `${program}-save`];
const cases = [
  { mode: 'nftables', programs: ['nft', ...family('iptables')], rules: 'nft list table ip kube-proxy' },
  { mode: 'iptables', programs: family('iptables'), rules: 'iptables-save' },
  { mode: 'iptables', programs: family('iptables-legacy'), rules: 'iptables-legacy-save' },
  { mode: 'userspace', programs: [], rules: undefined },
];

for (const { mode, programs, rules } of cases)
  await t.test(`with ${programs[0] ?? 'no program'}, the auto mode selects ${mode}`, async (t) => {
    const bin = await mkdtemp(join(tmpdir(), 'naru-proxy-fallback-'));
    t.teardown(async () => await rm(bin, { recursive: true }));
    for (const program of programs) {
      const paths = (process.env['PATH'] ?? '').split(delimiter).map((dir) => join(dir, program));
      await symlink(paths.find((path) => existsSync(path)) ?? program, join(bin, program));
    }
    const options = { env: { PATH: bin } };
    const flags = [`--master=${server}`, '--node-ip=10.244.1.2', '--cluster-cidr=10.244.0.0/16'];
    const args = [componentMain('kube-proxy'), ...flags, '--proxy-mode=auto', '--network-policies=enforce'];
    const proxy = spawn(process.execPath, args, options);
    const closed = once(proxy, 'close');
    let log = '';
    proxy.stdout.on('data', (chunk: Buffer) => (log += chunk.toString()));
    try {
      const ask = async (): Promise<string> => await (await fetch('http://10.96.0.7/')).text();
      t.equal(await eventually(ask, { deadlineMs: 60_000 }), 'backend');
    } finally {
      proxy.kill();
      await closed;
    }
    t.match(log, containing(`"mode":"${mode}"`));
    t.equal(log.includes('network policies are not enforced'), mode !== 'nftables');
    if (rules !== undefined) t.match(run(rules), containing('10.96.0.7'));
    t.notMatch(run('iptables-save; iptables-legacy-save; nft list ruleset'), /probe/iu, 'the probes leave no rules');
    execFileSync(process.execPath, [componentMain('kube-proxy'), '--cleanup'], options);
    t.notMatch(
      run('iptables-save; iptables-legacy-save; nft list ruleset'),
      '10.96.0.7',
      '--cleanup removes the rules',
    );
  });
