// Prometheus scrapes a cluster from another machine, with examples/monitoring. Machines are network namespaces on one switch.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { cp, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import t from '@naru/testkit/tap';
import { eventually, runProgram } from '@naru/testkit';
import { decodeYaml } from '@naru/component/configuration';
import { ensureContainerd, ensurePrometheus } from '../../scripts/programs.ts';
import { startMachines } from '../containers/machines.ts';

const PATIENCE = { deadlineMs: 120_000 };
const programs = (await ensureContainerd()) && (await ensurePrometheus());
if (programs === undefined) {
  t.plan(0, 'container nodes need root and containerd');
  process.exit(0);
}

const { machines, dir, portBase } = await startMachines(t, ['first', 'worker', 'monitor']);
const cleanup = new AsyncDisposableStack();
t.teardown(async () => await cleanup.disposeAsync());

const promtool = join(programs, 'promtool');
const config = join(dir, 'prometheus');
const pem = join(config, 'monitoring.pem');
const [first, worker] = ['first', 'worker'].map((each) => `${machines.addressOf(each)}:${portBase + 31}`);
const kubectl = async (...args: readonly string[]): Promise<string> => await machines.kubectl('first', ...args);
const curl = async (url: string, ...args: readonly string[]): Promise<string> =>
  await machines.within('monitor', 'curl', '--silent', '--show-error', '--noproxy', '*', '--cacert', pem, ...args, url);
const statusOf = async (url: string, ...args: readonly string[]): Promise<string> =>
  await curl(url, '--output', '/dev/null', '--write-out', '%{http_code}', ...args);
const bearer = (token: string): string[] => ['--header', `authorization: Bearer ${token.trim()}`];

interface Series {
  readonly metric: Readonly<Record<string, string>>;
  readonly value: readonly [number, string];
}

async function query(expression: string): Promise<readonly Series[]> {
  const text = await curl('http://127.0.0.1:9090/api/v1/query', '--data-urlencode', `query=${expression}`);
  return (JSON.parse(text) as { readonly data: { readonly result: readonly Series[] } }).data.result;
}

const labelsOf = async (label: string, expression: string): Promise<readonly string[]> =>
  (await query(expression)).map(({ metric }) => metric[label] ?? '').toSorted();

async function untilLabels(label: string, expression: string, wanted: readonly string[]): Promise<void> {
  await eventually(async () => {
    const found = await labelsOf(label, expression);
    if (found.join() !== wanted.toSorted().join()) throw new Error(`${expression}: ${found.join(' ')}`);
    return true;
  }, PATIENCE);
}

const processes = [
  ...`kv-1 kv-2 kv-3 apiserver-1 apiserver-2 controller-manager scheduler metrics-server cluster-dns ingress
      kube-proxy-host kubelet-1 kube-proxy-1`
    .split(/\s+/u)
    .map((name) => ({ machine: first, name })),
  ...['kubelet', 'kube-proxy'].map((name) => ({ machine: worker, name })),
];

await t.test('promtool accepts the example, and its alerts pass their tests', async (t) => {
  const listen = `--listen=${machines.addressOf('first')}`;
  const flags = ['--runtime=containerd', '--nodes=1', `--port-base=${portBase}`, '--timeout=5m'];
  await machines.naru('first', 'up', '--detach', listen, ...flags);
  const invitation = /naru join (.*)/u.exec(await machines.naru('first', 'token', 'create'))?.[1]?.split(' ') ?? [];
  await machines.naru('worker', 'join', ...invitation, '--node-name=monitored', '--timeout=5m', '--detach');

  await cp(join(import.meta.dirname, '..', '..', 'examples', 'monitoring'), config, { recursive: true });
  await cp(join(dir, 'first', 'monitoring.pem'), pem);
  for (const [args, expected] of [
    [['check', 'config', 'prometheus.yml'], /valid prometheus config/u],
    [['check', 'rules', 'alerts.yml'], /SUCCESS: 10 rules found/u],
    [['test', 'rules', 'alerts.test.yml'], /SUCCESS/u],
  ] as const)
    t.match((await runProgram(promtool, [args[0], args[1], join(config, args[2])])).stdout, expected);
});

await t.test('Prometheus finds every process, and every metric that an alert names', async (t) => {
  const file = join(config, 'prometheus.yml');
  const edited = (await readFile(file, 'utf8'))
    .replaceAll('192.168.1.10:6471', first ?? '')
    .replaceAll('192.168.1.11:6471', worker ?? '')
    .replaceAll('15s', '3s');
  await writeFile(file, edited);
  const flags = [
    `--config.file=${file}`,
    `--storage.tsdb.path=${config}/data`,
    '--web.listen-address=127.0.0.1:9090',
    '--web.enable-lifecycle',
  ];
  const enter = `--net=/run/netns/${machines.namespaceOf('monitor')}`;
  const prometheus = spawn('nsenter', [enter, join(programs, 'prometheus'), ...flags], { stdio: 'ignore' });
  const exited = once(prometheus, 'exit');
  cleanup.defer(async () => {
    prometheus.kill('SIGKILL');
    await exited;
  });

  const instances = processes.map(({ machine, name }) => `${machine}/${name}`);
  await untilLabels('instance', 'up == 1', [first ?? '', worker ?? '', ...instances]);
  const expressions = (await readFile(join(config, 'alerts.yml'), 'utf8')).match(/(?<=expr:)[^:]+/gu) ?? [];
  const named = new Set(expressions.join().match(/\b(?:naru|etcd|apiserver|workqueue)_\w+/gu));
  t.ok(named.size > 0);
  for (const name of named) t.not((await query(name)).length, 0, name);
  t.strictSame(await labelsOf('file', 'naru_certificate_expiration_timestamp_seconds < time() + 30 * 86400'), []);
  t.strictSame(await labelsOf('name', 'leader_election_master_status == 1'), [
    'kube-controller-manager',
    'kube-scheduler',
  ]);
  t.strictSame(await labelsOf('process', 'etcd_server_leader_changes_seen_total > 0'), ['kv-1', 'kv-2', 'kv-3']);
  const clients = processes.map(({ name }) => name).filter((name) => !/^(?:kv|apiserver)-/u.test(name));
  await untilLabels('process', 'sum by (process) (rest_client_requests_total{code="200"})', clients);
  await untilLabels('job', 'sum by (job) (workqueue_adds_total) > 0', [
    'apiserver',
    'cluster-dns',
    'ingress',
    'kube-controller-manager',
    'metrics-server',
  ]);
});

await t.test("promtool's only lint findings are metric names from etcd, Kubernetes and prom-client", async (t) => {
  const inherited =
    /^(?:etcd_(?:debugging_mvcc_\w+_total|server_(?:proposals_\w+_total|health_\w+))|kubelet_\w+_renew_errors|nodejs_active_\w+_total) /u;
  const paths = processes.map(({ machine, name }) => `${machine}/metrics/${name}`);
  for (const path of [`${first}/metrics`, `${worker}/metrics`, ...paths]) {
    const input = await curl(`https://${path}`, '--fail', '--cert', pem);
    const { code, stderr } = await runProgram(promtool, ['check', 'metrics'], { input, allowFailure: true });
    const problems = stderr.split('\n').filter((line) => line !== '' && !inherited.test(line));
    // 3 means that the text is valid, but has lint problems.
    t.strictSame({ isValid: [0, 3].includes(code), problems }, { isValid: true, problems: [] }, path);
  }
});

await t.test('the counters of each API server are monotonic', async (t) => {
  const servers = ['apiserver-1', 'apiserver-2'];
  await untilLabels('process', 'sum_over_time(up{job="apiserver"}[10m]) >= 5', servers);
  t.strictSame(await labelsOf('process', 'resets(apiserver_request_total[10m]) > 0'), []);
  // The components' few busy connections may all lead to one server. Each kubectl opens a new one.
  await eventually(async () => {
    await kubectl('get', '--raw', '/api/v1/namespaces/default');
    const busy = await labelsOf('process', 'sum by (process) (increase(apiserver_request_total[10m])) > 0');
    if (busy.join() !== servers.join()) throw new Error(`requests were counted only by: ${busy.join(' ')}`);
  }, PATIENCE);
  const starts = 'process_start_time_seconds{job="apiserver"}';
  t.strictSame(await labelsOf('process', `changes(${starts}[10m]) == 0`), servers);
});

let token = '';

await t.test('another machine reaches the ingress, but metrics only with credentials', async (t) => {
  const address = machines.addressOf('first');
  t.equal(await statusOf(`http://${address}:${portBase + 8}/`), '404', 'no Ingress matches');
  await t.rejects(
    statusOf(`http://${address}:${portBase + 32}/metrics`),
    /connect/u,
    "an API server's own port is unreachable",
  );
  t.equal(await statusOf(`https://${address}:${portBase + 3}/api/v1/secrets`, '--cert', pem), '403');

  await kubectl('create', 'serviceaccount', 'prometheus');
  const subject = '--serviceaccount=default:prometheus';
  await kubectl('create', 'clusterrolebinding', 'prometheus', '--clusterrole=system:monitoring', subject);
  token = await kubectl('create', 'token', 'prometheus');
  const unbound = await kubectl('create', 'token', 'default');
  for (const url of [`https://${first}/metrics/kv-1`, `https://${worker}/metrics/kubelet`]) {
    t.equal(await statusOf(url), '401');
    t.equal(await statusOf(url, ...bearer('invalid')), '401');
    t.equal(await statusOf(url, ...bearer(unbound)), '403');
    await eventually(async () => (await statusOf(url, ...bearer(token))) === '200', PATIENCE);
  }
  t.equal(await statusOf(`https://${machines.addressOf('worker')}:10250/metrics/cadvisor`, '--cert', pem), '200');
});

await t.test('scraping continues without the API and without a quorum', async (t) => {
  const killed = ['kv-2', 'kv-3', 'apiserver-1', 'apiserver-2'];
  for (const name of killed) await machines.naru('first', 'kill', name);
  await untilLabels('process', 'up == 0', killed);
  await untilLabels('process', 'naru_process_up == 0', killed);
  await untilLabels('process', 'ALERTS{alertname="NaruStoreNoLeader"}', ['kv-1']);
  await untilLabels('process', 'ALERTS{alertname="NaruStoreMemberDown"}', ['kv-2', 'kv-3']);
  await untilLabels('job', 'sum by (job) (rest_client_requests_total{code="<error>", job="ingress"})', ['ingress']);
  for (const url of [`https://${first}/metrics/kv-1`, `https://${worker}/metrics/kubelet`]) {
    t.equal(await statusOf(url, ...bearer(token)), '200', 'a previously accepted token still works');
    t.equal(await statusOf(url, ...bearer('unknown')), '503');
  }
});

await t.test('the values for kube-prometheus-stack give the jobs that its alerts read', async (t) => {
  await writeFile(join(config, 'token'), token);
  await cp(pem, join(config, 'ca.crt'));
  const values = (await readFile(join(config, 'kube-prometheus-stack.yaml'), 'utf8'))
    .replaceAll('/var/run/secrets/kubernetes.io/serviceaccount', config)
    .replace('172.30.0.254:6471', first ?? '');
  const { prometheus } = decodeYaml(values).value as {
    prometheus: { prometheusSpec: { additionalScrapeConfigs: unknown } };
  };
  const settings = {
    global: { scrape_interval: '3s' },
    scrape_configs: prometheus.prometheusSpec.additionalScrapeConfigs,
  };
  await writeFile(join(config, 'prometheus.yml'), JSON.stringify(settings));
  t.equal(await statusOf('http://127.0.0.1:9090/-/reload', '--request', 'POST'), '200');
  const up = 'up{process="", job!="naru"}';
  const jobs = 'coredns etcd ingress kube-controller-manager kube-proxy kube-scheduler metrics-server'.split(' ');
  await untilLabels('job', `count by (job) (${up})`, jobs);
  await untilLabels('instance', `${up} == 1 and up{job="etcd"}`, [`${first}/kv-1`]);
  await untilLabels('job', `count without (instance) (${up}) == 3`, ['etcd']);
});
