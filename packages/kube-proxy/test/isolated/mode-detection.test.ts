// The choice of the proxy mode. Scripts stand in for nft and iptables.
import { join } from 'node:path';
import { events, networkPolicies } from '@naru/api';
import { readNetworkPolicyState } from '@naru/node';
import { eventually } from '@naru/testkit';
import t, { type Test } from '@naru/testkit/tap';
import { scriptedProxy } from './scripted-proxy.ts';

const WORKS = 'exit 0';
const UNSUPPORTED = 'echo "Protocol not supported" >&2; exit 1';

async function start(test: Test, scripts: Readonly<Record<string, string>>, flags: readonly string[]) {
  const proxy = await scriptedProxy(test, scripts);
  await proxy.start(...flags);
  return {
    ...proxy,
    choice: proxy.logs.find((each) => 'mode' in each),
    policyWarning: proxy.logs.find(({ msg }) => msg === 'network policies are not enforced on this node'),
    isListening: proxy.logs.some(({ msg }) => msg === 'listening'),
  };
}

const auto = ['--proxy-mode=auto', '--network-policies=enforce'];

await t.test('without --proxy-mode the firewall is left alone', async (t) => {
  const proxy = await start(t, { nft: WORKS, iptables: WORKS, 'iptables-restore': WORKS }, ['--network-policies=warn']);
  t.ok(proxy.isListening);
  await eventually(async () => (await proxy.status('/readyz')) === 200);
  t.equal(await proxy.read('calls'), '');
});

await t.test('auto prefers nftables', async (t) => {
  const proxy = await start(t, { nft: WORKS, 'iptables-restore': WORKS }, auto);
  t.match(proxy, { choice: { mode: 'nftables' }, isListening: true });
  t.equal(proxy.policyWarning, undefined);
});

await t.test('on a kernel without nftables, auto uses legacy iptables and reports unenforced policies', async (t) => {
  const scripts = { nft: UNSUPPORTED, 'iptables-restore': UNSUPPORTED, 'iptables-legacy-restore': WORKS };
  const stateFile = join(t.testdir(), 'state.json');
  const { choice, policyWarning, client } = await start(t, scripts, [
    ...auto,
    `--network-policy-state-file=${stateFile}`,
  ]);
  t.match(await readNetworkPolicyState(stateFile), { enforces: false, obstacle: /^nftables is unavailable/u });
  t.match(choice, { mode: 'iptables', program: 'iptables-legacy', failures: { nftables: 'Protocol not supported' } });
  t.match(policyWarning, { reason: /^nftables is unavailable \(Protocol not supported\)/u });
  await client.create(networkPolicies, {
    apiVersion: 'networking.k8s.io/v1',
    kind: 'NetworkPolicy',
    metadata: { name: 'deny', namespace: 'default' },
    spec: { podSelector: {} },
  });
  const event = await eventually(
    async () => (await client.list(events)).items.find(({ involvedObject }) => involvedObject.name === 'deny') ?? false,
  );
  t.match(event, { reason: 'NetworkPolicyNotEnforced', message: /node-1 .*: nftables is unavailable/u });
});

await t.test('without nft and iptables, auto runs in userspace', async (t) => {
  t.match(await start(t, {}, auto), {
    choice: { mode: 'userspace', failures: { nftables: 'nft was not found' } },
    policyWarning: { reason: /fell back to the userspace mode/u },
    isListening: true,
  });
});
