// Which mode kube-proxy chooses. Scripts stand in for nft and iptables, so that no test changes the machine's firewall.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { startCluster } from '@naru/naru';
import { eventually } from '@naru/testkit';
import t, { type Test } from 'tap';

const main = join(import.meta.dirname, '..', 'src', 'main.ts');
const WORKS = 'exit 0';
const UNSUPPORTED = 'echo "Protocol not supported" >&2; exit 1';

const cluster = await startCluster({ nodes: 0 });
t.teardown(cluster.stop);

/** Starts a kube-proxy whose PATH has only these scripts; resolves with what it logged until it listened. */
async function start(test: Test, scripts: Readonly<Record<string, string>>, flags: readonly string[]) {
  const stack = new AsyncDisposableStack();
  test.teardown(async () => await stack.disposeAsync());
  const bin = await mkdtemp(join(tmpdir(), 'naru-proxy-mode-'));
  stack.defer(async () => await rm(bin, { recursive: true }));
  const calls = join(bin, 'calls');
  for (const [name, body] of Object.entries(scripts))
    await writeFile(join(bin, name), `#!/bin/sh\necho ${name} >> ${calls}\n${body}\n`, { mode: 0o755 });
  const args = [
    main,
    `--kubeconfig=${cluster.kubeconfigPath}`,
    '--hostname-override=node-1',
    '--healthz-bind-address=127.0.0.1:0',
  ];
  const child = spawn(process.execPath, [...args, ...flags], { env: { PATH: bin }, stdio: 'pipe' });
  const exited = once(child, 'exit');
  stack.defer(async () => {
    child.kill('SIGKILL');
    await exited;
  });
  const logged: Record<string, unknown>[] = [];
  for await (const line of createInterface(child.stdout)) {
    logged.push(JSON.parse(line) as Record<string, unknown>);
    if (logged.at(-1)?.['msg'] === 'listening') break;
  }
  return {
    choice: logged.find((each) => 'mode' in each),
    policyWarning: logged.find(({ msg }) => msg === 'network policies are not enforced on this node'),
    isListening: logged.at(-1)?.['msg'] === 'listening',
    ranPrograms: () => existsSync(calls),
  };
}

const auto = ['--proxy-mode=auto', '--network-policies=enforce'];

await t.test('without --proxy-mode the firewall is left alone', async (t) => {
  const proxy = await start(t, { nft: WORKS, iptables: WORKS, 'iptables-restore': WORKS }, ['--network-policies=warn']);
  t.ok(proxy.isListening);
  t.notOk(proxy.ranPrograms());
});

await t.test('auto prefers nftables', async (t) => {
  const proxy = await start(t, { nft: WORKS, 'iptables-restore': WORKS }, auto);
  t.match(proxy, { choice: { mode: 'nftables' }, isListening: true });
  t.equal(proxy.policyWarning, undefined);
});

await t.test('on a kernel without nftables, auto uses legacy iptables and reports unenforced policies', async (t) => {
  const scripts = { nft: UNSUPPORTED, 'iptables-restore': UNSUPPORTED, 'iptables-legacy-restore': WORKS };
  const { choice, policyWarning } = await start(t, scripts, auto);
  t.match(choice, { mode: 'iptables', program: 'iptables-legacy', failures: { nftables: 'Protocol not supported' } });
  t.match(policyWarning, { reason: /^nftables is unavailable \(Protocol not supported\)/u });
  await cluster.apply({
    apiVersion: 'networking.k8s.io/v1',
    kind: 'NetworkPolicy',
    metadata: { name: 'deny' },
    spec: { podSelector: {} },
  });
  const event = await eventually(async () => {
    const [first] = await cluster.list('Event', { fieldSelector: 'involvedObject.name=deny' });
    if (first === undefined) throw new Error('no event yet');
    return first;
  });
  t.match(event, { reason: 'NetworkPolicyNotEnforced', message: /node-1 .*: nftables is unavailable/u });
});

await t.test('without nft and iptables, auto runs in userspace', async (t) => {
  t.match(await start(t, {}, auto), {
    choice: { mode: 'userspace', failures: { nftables: 'nft was not found' } },
    policyWarning: { reason: /fell back to the userspace mode/u },
    isListening: true,
  });
});
