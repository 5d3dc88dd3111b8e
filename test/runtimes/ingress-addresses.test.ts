// The addresses at which other machines reach the ingress, behind ufw, on machines that are namespaces without a route out.
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { eventually } from '@naru/testkit';
import t from '@naru/testkit/tap';
import { definitionOf, gatewayResources } from '../../packages/ingress/test/gateway-fixtures.ts';
import { ensureKubectl, ensureNetworkProgram } from '../../scripts/programs.ts';
import { requireContainerd } from '../containers/container-cluster.ts';
import { startMachines } from '../containers/machines.ts';
import { stepsOf } from '../e2e/manual.ts';

const [INGRESS, GATEWAY] = ['198.51.100.200', '198.51.100.201'];
const patient = { deadlineMs: 120_000 };

await requireContainerd(t);
await ensureKubectl();
await ensureNetworkProgram('ufw');
const servers = ['first', 'second', 'third'];
const { machines, dir } = await startMachines(t, [...servers, 'laptop']);
const laptop = machines.addressOf('laptop');

const sh = async (machine: string, script: string): Promise<string> =>
  await machines.within(
    machine,
    'env',
    `KUBECONFIG=${machines.dataDirOf(machine)}/admin.kubeconfig`,
    'sh',
    '-ec',
    script,
  );
const curl = async (url: string): Promise<string> =>
  await machines.within('laptop', 'curl', '-gkfsS', '--max-time', '3', '-H', 'host: hello.example', url);
const answer = async (url: string): Promise<string> => await eventually(async () => await curl(url), patient);
const statusIs = async (machine: string, expected: string): Promise<void> =>
  await eventually(async () => {
    assert.equal(await sh(machine, `kubectl get ingress hello -o jsonpath='{..ingress[*].ip}'`), expected);
  }, patient);

async function apply(...items: readonly object[]): Promise<void> {
  writeFileSync(join(dir, 'objects.json'), JSON.stringify({ apiVersion: 'v1', kind: 'List', items }));
  await eventually(async () => await sh('first', 'kubectl apply -f objects.json'), patient);
}

await t.test('The addresses of the ingress', async (t) => {
  for (const name of servers) {
    await machines.boot(name);
    await machines.overlaySystem(name);
    const peers = servers.map((each) => `ufw allow from ${machines.addressOf(each)}`);
    await sh(name, [...peers, 'ufw --force enable'].join('\n'));
  }
  const pool = `--load-balancer-pool=${INGRESS}-${GATEWAY}`;
  await machines.naru('first', 'up', '--host-node', pool, '--detach', '--timeout=5m');

  await t.test('ports 80 and 443 answer on addresses that appear later, and allow lists see the client', async (t) => {
    await sh(
      'first',
      `ufw allow 80,443/tcp
      kubectl create deployment hello --image=naru.dev/hello:1
      kubectl expose deployment hello --port=8080
      kubectl create ingress hello --rule='hello.example/*=hello:8080' \
        --annotation nginx.ingress.kubernetes.io/allowlist-source-range=${laptop}/32,203.0.113.9/32,fd00:77::9/128`,
    );
    await statusIs('first', machines.addressOf('first'));
    for (const [name, last] of Object.entries({ first: 1, laptop: 9 }))
      await sh(name, `ip address add 203.0.113.${last}/24 dev eth0; ip address add fd00:77::${last}/64 dev eth0 nodad`);
    for (const url of ['http://203.0.113.1', 'http://[fd00:77::1]', 'https://[fd00:77::1]'])
      t.match(await answer(url), /^hello from/u, url);
    await sh('first', 'ufw delete allow 80,443/tcp');
  });

  await t.test('the ingress and a Gateway answer at addresses of the pool, which opens no other port', async (t) => {
    const [{ script }] = await stepsOf('docs/guides/ingress.md', 'Give the ingress one address');
    await sh('first', script.replaceAll('192.168.1.', '198.51.100.'));
    await statusIs('first', INGRESS);
    t.match(await answer(`https://${INGRESS}`), /^hello from/u);
    const apiVersion = 'gateway.networking.k8s.io/v1';
    const listeners = [{ name: 'http', protocol: 'HTTP', port: 80 }];
    const route = { parentRefs: [{ name: 'web' }], rules: [{ backendRefs: [{ name: 'hello', port: 8080 }] }] };
    await apply(
      ...gatewayResources.map(definitionOf),
      { apiVersion, kind: 'Gateway', metadata: { name: 'web' }, spec: { gatewayClassName: 'naru', listeners } },
      { apiVersion, kind: 'HTTPRoute', metadata: { name: 'hello' }, spec: route },
    );
    t.match(await answer(`http://${GATEWAY}`), /^hello from/u);
    for (const url of [`https://${INGRESS}:6443`, `http://${machines.addressOf('first')}`])
      await t.rejects(curl(url), { code: 28 }, url);
  });

  await t.test("both addresses survive the first machine, and keep the client's address", async (t) => {
    const token = await machines.naru('first', 'token', 'create', '--control-plane');
    const [, command = ''] = /naru (join .*)$/mu.exec(token) ?? assert.fail('no command');
    for (const name of servers.slice(1)) await machines.naru(name, ...command.split(' '), '--detach', '--timeout=5m');
    await sh(
      'first',
      `kubectl patch deployment hello -p '{"spec":{"template":{"spec":{"nodeName":"third"}}}}'
      kubectl rollout status deployment/hello`,
    );
    await machines.powerOff('first');
    for (const url of [`http://${INGRESS}`, `https://${INGRESS}`, `http://${GATEWAY}`])
      t.match(await answer(url), /^hello from/u, url);
    await statusIs('second', INGRESS);
  });
});
