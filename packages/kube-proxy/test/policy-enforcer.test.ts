import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { networkPolicies, nodes, pods, type Pod } from '@naru/api';
import { RestClient, SharedInformerFactory } from '@naru/client';
import { parseFlags } from '@naru/component';
import { readNetworkPolicyState, recordSandboxAddress, writeNetworkPolicyState } from '@naru/node';
import { eventually, FakeApiServer, testEnvironment, VirtualClock } from '@naru/testkit';
import { Registry } from 'prom-client';
import t, { containing, type Test } from '@naru/testkit/tap';
import { flags, toOptions } from '../src/flags.ts';
import { start } from '../src/index.ts';
import { newProxyMetrics } from '../src/metrics.ts';
import { PolicyEnforcer } from '../src/network-policy/policy-enforcer.ts';
import { ProxyHealth } from '../src/proxy-health.ts';
import { BRIDGE, NODE, pod, podCIDRs, policy } from './policy-fixtures.ts';

const namespace = 'default';
const ADDRESS = '10.244.0.2';

/** An enforcer on a virtual clock, with a kernel that records its calls. */
async function setUp(t: Test) {
  const dir = await mkdtemp(join(tmpdir(), 'naru-policy-'));
  const stack = new AsyncDisposableStack();
  t.teardown(async () => await stack.disposeAsync());
  stack.defer(async () => await rm(dir, { recursive: true }));
  const api = stack.use(new FakeApiServer());
  const client = stack.use(new RestClient(api.access));
  await client.create(nodes, { apiVersion: 'v1', kind: 'Node', metadata: { name: NODE }, spec: { podCIDRs } });
  const { logger, signal } = testEnvironment();
  const clock = new VirtualClock();
  const informers = stack.use(new SharedInformerFactory({ client, clock, logger }));
  const health = new ProxyHealth({ clock, syncPeriodMs: 30_000 });
  const stateFile = join(dir, 'state.json');
  const kernel = { transactions: [] as string[], deleted: [] as string[], fails: false, deletion: Promise.resolve() };
  const events: unknown[] = [];
  const enforcer = new PolicyEnforcer({
    informers,
    nodeName: NODE,
    bridge: BRIDGE,
    syncPeriodMs: 30_000,
    stateFile,
    nft: {
      async run(commands) {
        if (kernel.fails) throw new Error('nft failed');
        if (commands.length > 0) kernel.transactions.push(commands.join('\n'));
      },
    },
    async deleteFlows(addresses) {
      kernel.deleted.push(...addresses);
      await kernel.deletion;
    },
    recorder: { event: (object, event) => void events.push({ name: object.metadata.name, ...event }) },
    status: health.track(),
    metrics: newProxyMetrics(new Registry()),
    clock,
    logger,
  });
  stack.use(enforcer).attach(signal);
  /** Lets the enforcer see and write the latest changes. */
  const sync = async (): Promise<void> => await clock.advance(100);
  const owner = async (): Promise<string | undefined> => {
    const state = await readNetworkPolicyState(stateFile);
    return state?.enforces === true ? state.pods[ADDRESS] : undefined;
  };
  const createPod = async (object: Pod): Promise<string> =>
    (await client.create(pods, object, { namespace })).metadata.uid;
  const connect = (): void => informers.start(signal);
  return { client, clock, health, stateFile, kernel, events, enforcer, sync, owner, createPod, connect };
}

await t.test('the rules stay untouched until the informers have synced', async (t) => {
  const { clock, kernel, health, stateFile, connect, sync, enforcer } = await setUp(t);
  await clock.advance(300_000);
  t.same(kernel.transactions, []);
  t.equal(await readNetworkPolicyState(stateFile), undefined);
  connect();
  await sync();
  t.ok(health.isReady);
  t.match(
    kernel.transactions[0],
    /^delete table ip naru-network-policies$/mu,
    'a cluster without policies has no rules',
  );
  t.notMatch(kernel.transactions.join(), 'add rule');
  t.same(await readNetworkPolicyState(stateFile), { enforces: true, hasPolicies: false, pods: {} });
  await enforcer[Symbol.asyncDispose]();
  t.equal(clock.pending, 0, 'disposal leaves no timer');
});

await t.test('the whole table is rewritten within the sync period', async (t) => {
  const { client, clock, kernel, health, connect, sync, createPod } = await setUp(t);
  await client.create(networkPolicies, policy({}), { namespace });
  await createPod(pod('a', ADDRESS));
  connect();
  await sync();
  t.ok(health.isReady);
  const [first] = kernel.transactions.splice(0);
  t.match(first, containing('ip daddr 10.244.0.0/24 drop'));
  await clock.advance(31_000);
  t.equal(kernel.transactions[0], first);
});

await t.test('while nft fails, no new pod is listed for the kubelet, and health fails', async (t) => {
  const { client, clock, kernel, health, connect, sync, createPod, owner } = await setUp(t);
  await client.create(networkPolicies, policy({}), { namespace });
  connect();
  await sync();
  t.ok(health.isReady);
  kernel.fails = true;
  const uid = await createPod(pod('a', ADDRESS));
  await sync();
  t.notOk(health.isReady);
  await clock.advance(61_000);
  t.notOk(health.isHealthy);
  t.equal(await owner(), undefined);
  kernel.fails = false;
  await clock.advance(31_000);
  await sync();
  t.ok(health.isReady);
  t.equal(await owner(), uid);
});

await t.test("a reused address is listed once its former pod and that pod's flows are gone", async (t) => {
  const { client, kernel, connect, sync, createPod, owner } = await setUp(t);
  await client.create(networkPolicies, policy({}), { namespace });
  const old = await createPod(pod('old', ADDRESS));
  connect();
  await sync();
  t.equal(await owner(), old);
  const deletion = Promise.withResolvers<void>();
  kernel.deletion = deletion.promise;
  const uid = await createPod(pod('a', ADDRESS));
  await sync();
  t.equal(await owner(), undefined);
  await client.delete(pods, 'old', { namespace });
  await sync();
  t.match(kernel.transactions.join(), containing(`${ADDRESS} : goto`));
  // The next write starts after this one has published.
  await createPod(pod('other', '10.244.0.9'));
  await sync();
  t.match(kernel.transactions.join(), /\b10\.244\.0\.9\b/u);
  t.same(kernel.deleted, [ADDRESS]);
  t.equal(await owner(), undefined);
  deletion.resolve();
  await sync();
  t.equal(await owner(), uid);
});

await t.test(
  'flows are deleted for addresses that changed hands while kube-proxy was stopped, and no others',
  async (t) => {
    const { client, kernel, stateFile, connect, sync, createPod, owner } = await setUp(t);
    await client.create(networkPolicies, policy({}), { namespace });
    const [uid, kept] = [await createPod(pod('a', ADDRESS)), await createPod(pod('kept', '10.244.0.3'))];
    const before = { [ADDRESS]: 'deleted', '10.244.0.3': kept };
    await writeNetworkPolicyState(stateFile, { enforces: true, hasPolicies: true, pods: before });
    connect();
    await sync();
    t.equal(await owner(), uid);
    t.same(kernel.deleted, [ADDRESS]);
  },
);

const withoutAddress = (name: string, spec: object = {}): Pod => ({
  ...pod(name, '', spec),
  status: { phase: 'Pending' },
});

await t.test('a pod is covered at the address that the kubelet records, until its status has one', async (t) => {
  const { client, clock, kernel, stateFile, connect, sync, createPod, owner } = await setUp(t);
  const update = async (patch: object): Promise<void> => {
    kernel.transactions.length = 0;
    await client.patch(pods, 'a', 'merge', patch, { namespace, ...('status' in patch && { subresource: 'status' }) });
    await sync();
  };
  await client.create(networkPolicies, policy({}), { namespace });
  const uid = await createPod(withoutAddress('a'));
  connect();
  await sync();
  recordSandboxAddress(stateFile, uid, ADDRESS);
  // The clock does not wait for inotify.
  const startMs = clock.monotonic();
  await eventually(async () => {
    await clock.advance(10);
    return (await owner()) === uid;
  });
  t.ok(clock.monotonic() - startMs < 10_000, 'the change of the file causes the sync, before the periodic one');
  t.match(kernel.transactions.join(), containing(`ingress-pods { ${ADDRESS} : goto`));
  await update({ metadata: { labels: { app: 'b' } } });
  t.match(kernel.transactions.join(), containing(`ingress-pods { ${ADDRESS} : accept`), 'its labels are followed');
  await update({ status: { podIP: ADDRESS } });
  t.same([kernel.transactions, kernel.deleted], [[], []], 'the same address in the status changes nothing');
  await update({ status: { podIP: '10.244.0.3' } });
  t.equal(await owner(), undefined);
});

await t.test('a recorded address counts only for a known local pod, and not while another pod has it', async (t) => {
  const { client, stateFile, kernel, connect, sync, createPod, owner } = await setUp(t);
  await client.create(networkPolicies, policy({}), { namespace });
  const remote = await createPod(withoutAddress('remote', { nodeName: 'other' }));
  connect();
  for (const uid of ['unknown', remote]) {
    recordSandboxAddress(stateFile, uid, ADDRESS);
    await createPod(withoutAddress(`causes-sync-${uid}`));
    await sync();
    t.notMatch(kernel.transactions.join(), ADDRESS);
  }
  await createPod(pod('old', ADDRESS));
  const uid = await createPod(withoutAddress('a'));
  recordSandboxAddress(stateFile, uid, ADDRESS);
  await sync();
  t.equal(await owner(), undefined);
  await client.delete(pods, 'old', { namespace });
  await sync();
  t.equal(await owner(), uid);
});

await t.test('an invalid policy gets a warning event, and the rules of other policies are written', async (t) => {
  const { client, kernel, events, health, connect, sync, createPod } = await setUp(t);
  const typo = policy({ podSelector: {}, ingress: [{ ports: [{ port: 1024, endPort: 65_536 }] }] }, 'high-ports');
  for (const each of [typo, policy({ ingress: [{ ports: [{ port: 443 }] }] })])
    await client.create(networkPolicies, each, { namespace });
  await createPod(pod('a', ADDRESS));
  connect();
  await sync();
  t.ok(health.isReady);
  const message = 'spec.ingress[0] is invalid and allows no traffic: port 65536 is not between 1 and 65535';
  t.same(events, [{ name: 'high-ports', type: 'Warning', reason: 'InvalidNetworkPolicy', message }]);
  t.match(kernel.transactions[0], containing('tcp dport 443 accept'));
  t.notMatch(kernel.transactions[0], '1024');
});

await t.test('a kube-proxy that enforces no policies tells the kubelet not to wait', async (t) => {
  const { stateFile } = await setUp(t);
  await using api = new FakeApiServer();
  const argv = [`--master=${api.access.server}`, '--healthz-bind-address=', `--network-policy-state-file=${stateFile}`];
  const parse = async (...more: readonly string[]) =>
    await toOptions(parseFlags(flags, [...argv, ...more]), testEnvironment());
  await using _running = await start({ ...(await parse()), api: api.access }, testEnvironment());
  t.same(await readNetworkPolicyState(stateFile), { enforces: false });
  await t.rejects(parse('--pod-bridge-interface=a" accept'), /must be the name of a network interface/u);
});
