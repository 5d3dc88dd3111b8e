import { once } from 'node:events';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createServer, type IncomingMessage } from 'node:http';
import { connect, type AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import t, { containing } from '@naru/testkit/tap';
import type { Client } from '@naru/client';
import { CertificateAuthority, DynamicTls, silentLogger } from '@naru/component';
import { eventually, TestAuthority, VirtualClock, type CertifiedKey } from '@naru/testkit';
import { Agent, request } from 'undici';
import { saveBackupRecord } from '../src/backups/backup-record.ts';
import { monitoredControlPlane } from '../src/supervisor/services/monitoring/monitored-machine.ts';
import { MonitoringServer } from '../src/supervisor/services/monitoring/monitoring-server.ts';
import {
  GRANTS_MAX,
  OUTAGE_GRACE_MS,
  REVIEW_TTL_MS,
  REVIEW_WAIT_MS,
  ScrapeAccess,
} from '../src/supervisor/services/monitoring/scrape-access.ts';
import { describeCluster } from '../src/machine/describe-machine.ts';
import { defaultOptions } from '../src/spec/options.ts';
import { flagValue, metricsUrlOf } from '../src/spec/process-spec.ts';

const logger = silentLogger();
const ca = await TestAuthority.create('cluster');

await t.test('each of 16 API servers has a metrics port of its own, which no Service can take', (t) => {
  const topology = describeCluster({ ...defaultOptions, dataDir: '/data', kv: 9, apiservers: 16, listen: '192.0.2.1' });
  const urls = topology.processes.map((each) => metricsUrlOf(each));
  t.equal(new Set(urls.map((url) => url?.host)).size, urls.length);
  t.ok(urls.every((url) => url?.hostname.startsWith('127.')));
  t.equal(urls[topology.processes.findIndex(({ name }) => name === 'apiserver-16')]?.port, '6487');
  t.match(flagValue(topology.processes.at(-1)?.args ?? [], 'reserved-ports'), /^6440-6487,/u);
  t.match(monitoredControlPlane(topology), { addresses: ['127.0.0.1', '192.0.2.1'], port: 6471 });
  t.end();
});

await t.test('the monitoring port', async (t) => {
  const dataDir = mkdtempSync(join(tmpdir(), 'naru-monitoring-'));
  t.teardown(() => rmSync(dataDir, { recursive: true }));
  mkdirSync(join(dataDir, 'pki'));
  writeFileSync(join(dataDir, 'pki', 'ca.crt'), ca.cert);
  const install = async (): Promise<void> => {
    const { cert, key } = await ca.issue({ subject: [{ CN: ['server'] }], hosts: ['127.0.0.1'] });
    writeFileSync(join(dataDir, 'pki', 'apiserver.crt'), cert);
    writeFileSync(join(dataDir, 'pki', 'apiserver.key'), key);
  };

  const received: IncomingMessage[] = [];
  let behavior: 'answers' | 'hangs' | 'fails' = 'answers';
  await using scheduler = createServer((each, response) => {
    received.push(each);
    if (behavior !== 'hangs') response.writeHead(behavior === 'fails' ? 500 : 200).end('pods 1\n');
  });
  await once(scheduler.listen(0, '127.0.0.1'), 'listening');
  const schedulerPort = (scheduler.address() as AddressInfo).port;
  const healthUrl = `http://127.0.0.1:${schedulerPort}/healthz`;
  const machine = {
    ...monitoredControlPlane(describeCluster({ ...defaultOptions, dataDir })),
    port: 0,
    processes: [
      { name: 'scheduler', role: 'scheduler', package: 'scheduler', args: [], healthUrl },
      { name: 'removed', role: 'ingress', package: 'ingress', args: [], healthUrl },
      { name: 'containerd-1', role: 'containerd', package: 'containerd', args: [], healthUrl: 'unix:/absent' },
    ],
  } as const;
  const statuses = () =>
    [
      { name: 'scheduler', role: 'scheduler', state: 'running', restarts: 2 },
      { name: 'containerd-1', role: 'containerd', state: 'exited', restarts: 0 },
    ] as const;
  await using server = await MonitoringServer.start({ machine, statuses, logger });
  const [port = 0] = server.ports;

  const subject = (group: string) => [{ CN: ['prometheus'] }, { O: [group] }];
  const monitor = await ca.issue({ subject: subject('system:monitoring') });
  const get = async (
    path: string,
    pair: Partial<CertifiedKey> = monitor,
    options: {
      readonly method?: string;
      readonly signal?: AbortSignal;
      readonly headers?: Record<string, string>;
    } = {},
  ): Promise<readonly [number, string]> => {
    const dispatcher = new Agent({ connect: { ...pair, ca: ca.cert } });
    try {
      const { statusCode, body } = await request(`https://127.0.0.1:${port}${path}`, { ...options, dispatcher });
      return [statusCode, await body.text()];
    } finally {
      await dispatcher.destroy();
    }
  };

  await t.test(
    'uses a serving certificate as soon as it exists, and keeps it while the files are damaged',
    async (t) => {
      await t.rejects(get('/targets'), { code: /ALERT_HANDSHAKE_FAILURE$/u });
      await install();
      t.equal((await get('/targets'))[0], 200);
      writeFileSync(join(dataDir, 'pki', 'apiserver.key'), 'damaged');
      t.equal((await get('/targets'))[0], 200);
      await install();
    },
  );

  await t.test('refuses clients without a valid certificate of an allowed group', async (t) => {
    const foreign = await (await TestAuthority.create('cluster')).issue({ subject: subject('system:masters') });
    const [notBefore, notAfter] = [new Date('2021-01-01'), new Date('2021-02-01')];
    const expired = await ca.issue({ subject: subject('system:monitoring'), notBefore, notAfter });
    const node = await ca.issue({ subject: subject('system:nodes') });
    for (const path of ['/metrics', '/targets', '/metrics/scheduler', '/absent']) {
      for (const pair of [{}, foreign, expired]) t.equal((await get(path, pair))[0], 401);
      t.equal((await get(path, node))[0], 503, 'only the API could allow it');
    }
    t.equal(received.length, 0);
  });

  await t.test('lists the processes that have metrics', async (t) => {
    const address = `127.0.0.1:${port}`;
    const labels = { __scheme__: 'https', __metrics_path__: '/metrics/scheduler', job: 'kube-scheduler' };
    t.strictSame(JSON.parse((await get('/targets'))[1]), [
      { targets: [address], labels: { ...labels, instance: `${address}/scheduler`, process: 'scheduler' } },
    ]);
    for (const name of ['removed', 'containerd-1', 'scheduler/healthz', ''])
      t.equal((await get(`/metrics/${name}`))[0], 404);
    t.equal((await get('/metrics/scheduler', monitor, { method: 'POST' }))[0], 405);
  });

  await t.test("relays a process's metrics, but not the client's credentials", async (t) => {
    const headers = { authorization: 'Bearer secret' };
    t.strictSame(await get('/metrics/scheduler?x=1', monitor, { headers }), [200, 'pods 1\n']);
    t.strictSame([received[0]?.url, received[0]?.headers.authorization], ['/metrics', undefined]);
    behavior = 'fails';
    t.strictSame(await get('/metrics/scheduler'), [502, 'failed to scrape scheduler: status 500\n']);
    behavior = 'hangs';
    const impatient = new AbortController();
    const scrape = t.rejects(get('/metrics/scheduler', monitor, { signal: impatient.signal }), { name: 'AbortError' });
    await eventually(() => received.length === 3);
    impatient.abort();
    await scrape;
    await eventually(() => received[2]?.socket.destroyed === true);
  });

  await t.test('reports processes and certificates', async (t) => {
    const [, text] = await get('/metrics');
    t.match(text, containing('naru_process_up{process="scheduler",role="scheduler"} 1\n'));
    t.match(text, containing('naru_process_up{process="containerd-1",role="containerd"} 0\n'));
    t.match(text, containing('naru_process_restarts_total{process="scheduler",role="scheduler"} 2\n'));
    for (const series of ['certificate_\\w+\\{file="apiserver.crt"\\}', 'scraper_certificate_\\w+']) {
      const secondsLeft = Number(new RegExp(`^naru_${series} (.*)`, 'mu').exec(text)?.[1]) - Date.now() / 1000;
      t.ok(secondsLeft > 0 && secondsLeft <= 3600, series);
    }
  });

  await t.test('reports the last backup', async (t) => {
    const backups = async (): Promise<unknown> => (await get('/metrics'))[1].match(/(?<=^naru_backup_).*/gmu);
    t.strictSame(await backups(), ['interval_seconds 43200', 'last_success_timestamp_seconds 0', 'failing 0']);
    await saveBackupRecord(dataDir, {
      id: '0123abcd',
      sinceMs: 0,
      lastSuccess: { timeMs: 5000, file: 'backup', bytes: 1 },
      lastFailure: { timeMs: 9000, message: 'no space left on device' },
    });
    t.strictSame(await backups(), ['interval_seconds 43200', 'last_success_timestamp_seconds 5', 'failing 1']);
  });

  await t.test('a port in use does not fail the start, and a silent client does not delay the stop', async (t) => {
    await using other = await MonitoringServer.start({
      machine: { ...machine, port: schedulerPort },
      statuses,
      logger,
    });
    t.strictSame(other.ports, []);
    const second = await MonitoringServer.start({ machine, statuses, logger });
    const silent = connect(second.ports[0] ?? 0, '127.0.0.1').on('error', () => undefined);
    await once(silent.resume(), 'connect');
    await second[Symbol.asyncDispose]();
    await eventually(() => silent.destroyed);
  });
});

await t.test('a cached token outlasts a short API outage, but not its revocation', async (t) => {
  const clock = new VirtualClock();
  let api: 'allows' | 'denies' | 'fails' | 'hangs' = 'allows';
  const hung = Promise.withResolvers<never>();
  const create = async (): Promise<unknown> => {
    if (api === 'fails') throw new Error('connection refused');
    if (api === 'hangs') return await hung.promise;
    return { status: { authenticated: true, user: { username: 'prometheus' }, allowed: api === 'allows' } };
  };
  const authority = new CertificateAuthority(new DynamicTls({ ca: ca.cert }));
  const access = new ScrapeAccess({ authority, client: { create } as Pick<Client, 'create'>, clock, logger });
  const decide = async (token = 'a'): Promise<string> =>
    await access.decide({ headers: { authorization: `Bearer ${token}` } } as IncomingMessage);
  const after = async (ms: number, state: typeof api): Promise<string> => {
    api = state;
    await clock.advance(ms);
    return await decide();
  };

  t.equal(await decide(), 'allowed');
  t.equal(await after(OUTAGE_GRACE_MS - 1, 'fails'), 'allowed');
  t.equal(await decide('b'), 'unavailable');
  t.equal(await after(1, 'fails'), 'unavailable');

  t.equal(await after(0, 'allows'), 'allowed');
  t.equal(await after(REVIEW_TTL_MS, 'denies'), 'forbidden');
  t.equal(await after(REVIEW_TTL_MS, 'fails'), 'unavailable');

  t.equal(await after(0, 'allows'), 'allowed');
  for (let i = 0; i < GRANTS_MAX; i++) await decide(`token-${i}`);
  t.equal(await after(REVIEW_TTL_MS, 'fails'), 'unavailable', 'the oldest cached grant is evicted');

  api = 'hangs';
  const waiting = decide('token-0');
  await clock.settle();
  await clock.advance(REVIEW_WAIT_MS);
  t.equal(await waiting, 'allowed');
  hung.reject(new Error('timeout'));
});
