/** The Compose service `naru`, which forwards the published ports and reports the cluster's state. */
import { once } from 'node:events';
import { rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { cachedLookup, createLogger, HealthServer, silentLogger } from '@naru/component';
import { LOOPBACK } from '@naru/embedded/cluster-defaults';
import { TcpBalancer } from '../../base/tcp-balancer.ts';
import type { CommandContext } from '../../base/terminal.ts';
import { HealthProbe } from '../../health/health-probe.ts';
import type { ControlPlane } from '../../machine/machine.ts';
import { isDisabled } from '../../spec/addons.ts';
import { files } from '../../spec/data-dir-layout.ts';
import { ANY_ADDRESS, portOffsets } from '../../spec/ports.ts';
import type { ProcessSpec } from '../../spec/process-spec.ts';
import { StoreObserver } from '../../store/observer/store-observer.ts';
import { printStore } from '../../store/observer/store-view.ts';
import { composeCommands, describeDegraded } from '../../store/store-advice.ts';
import { StoreKeeper } from '../../store/store-keeper.ts';
import { StoreRecord } from '../../store/store-record.ts';
import { removeDisabledAddons } from '../../supervisor/services/addons/remove-addons.ts';
import { startWarnings } from '../../supervisor/services/control-plane-services.ts';
import { dashboardLine, EXAMPLE_FILE, hostDashboard } from '../../supervisor/services/dashboard/host-dashboard.ts';
import { monitoredControlPlane } from '../../supervisor/services/monitoring/monitored-machine.ts';
import { MonitoringServer } from '../../supervisor/services/monitoring/monitoring-server.ts';
import { networkPluginNotice } from '../../supervisor/start-banner.ts';
import type { ProcessSource } from '../../supervisor/status/findings.ts';
import { repeatedFindings } from '../../supervisor/status/repeated-findings.ts';
import { proxyBeside } from './component-service.ts';
import { nodeNames, publishedNodePorts } from './compose-cluster.ts';
import { composeProcesses } from './compose-processes.ts';
import { composeRows } from './compose-rows.ts';
import { waitUntilReady } from './compose-start.ts';
import { DASHBOARD_FILE, declareHealthCheck, waitForFiles } from './service-files.ts';

const HEALTH_PORT = 10_240;

/**
 * The published ports and their backend services. Empty with process nodes, whose services share this container's network
 * namespace.
 */
export function forwardedPorts({
  options,
  nodes,
  apiserverPort,
}: ControlPlane): readonly { readonly port: number; readonly hosts: readonly string[]; readonly family?: 6 }[] {
  if (nodes.pods === 'processes') return [];
  const { first, last } = publishedNodePorts;
  const proxies = { hosts: ['kube-proxy', ...nodeNames], ...(options.ipFamily === 'ipv6' && { family: 6 as const }) };
  return [
    { port: apiserverPort, hosts: ['apiserver'] },
    { port: options.portBase + portOffsets.ingressHttp, hosts: ['ingress'] },
    { port: options.portBase + portOffsets.ingressHttps, hosts: ['ingress'] },
    ...Array.from({ length: last - first + 1 }, (_, i) => ({ port: first + i, ...proxies })),
  ];
}

/** The services' processes, including the kube-proxy sidecars. */
function allProcesses(controlPlane: ControlPlane): readonly ProcessSpec[] {
  return controlPlane.processes.flatMap((spec) => {
    const proxy = proxyBeside(controlPlane, spec);
    if (proxy === undefined) return [spec];
    const url = new URL('/readyz', proxy.healthUrl);
    url.hostname = spec.name;
    return [spec, { ...proxy, name: `kube-proxy of ${spec.name}`, healthUrl: url.href }];
  });
}

function banner({ apiserverPort, publishedIngressPorts, options }: ControlPlane, env: NodeJS.ProcessEnv): string {
  const ingress = ` -f examples/ingress.yaml
  curl -H 'host: hello.example' http://127.0.0.1:${publishedIngressPorts?.http}/`;
  const api = env['NARU_API_PORT'] ?? apiserverPort;
  return `
The cluster is ready. In another terminal:

  docker compose cp naru:/naru/admin.pem .
  curl --cacert admin.pem --cert admin.pem https://127.0.0.1:${api}/api/v1/nodes

  docker compose cp naru:/naru/admin.kubeconfig .
  kubectl --kubeconfig admin.kubeconfig apply -f examples/hello.yaml${isDisabled('ingress', options) ? '' : ingress}

  docker compose kill "$(docker compose exec -T naru naru leader)"     # kill the leader, and watch the failover here

This host cannot reach a Service's EXTERNAL-IP. Use its NodePort on 127.0.0.1, or kubectl port-forward.`;
}

/** The engine publishes a port from the container's own address, so the dashboard cannot listen on the container's loopback. */
async function serveDashboard(
  controlPlane: ControlPlane,
  { observer, probe }: { readonly observer: StoreObserver; readonly probe: HealthProbe },
  context: CommandContext,
): Promise<AsyncDisposable> {
  const { env, print } = context;
  const source = (): ProcessSource => ({ rows: async (members) => await composeRows(controlPlane, members) });
  const { portBase } = controlPlane.options;
  const port = portBase + portOffsets.dashboard;
  const dashboard = await hostDashboard(controlPlane, {
    observer,
    processes: composeProcesses(controlPlane, probe),
    probe,
    findings: repeatedFindings({ controlPlane: () => controlPlane, source, probe }, { listsVolumes: true }, context),
    listen: { host: ANY_ADDRESS, port },
    publishedPort: Number(env['NARU_DASHBOARD_PORT'] ?? port),
    ingressPort: controlPlane.publishedIngressPorts?.http ?? portBase + portOffsets.ingressHttp,
    exampleFile: EXAMPLE_FILE,
    urlCommand: 'docker compose exec naru naru dashboard',
  });
  await writeFile(DASHBOARD_FILE, dashboard.url, { mode: 0o600 });
  print(dashboardLine(dashboard.url));
  return dashboard;
}

export async function runFront(controlPlane: ControlPlane, context: CommandContext): Promise<number> {
  const { print, signal } = context;
  await declareHealthCheck(`http://${LOOPBACK}:${HEALTH_PORT}/readyz`);
  // A restarted container still has the URL of its last run.
  await rm(DASHBOARD_FILE, { force: true });
  await using balancers = new AsyncDisposableStack();
  const lookup = cachedLookup();
  for (const { port, ...backends } of forwardedPorts(controlPlane))
    await balancers.use(new TcpBalancer({ listen: { host: ANY_ADDRESS, port }, ...backends, port, lookup })).start();
  // admin.pem is the last file that the `pki` service writes. An existing volume may have it, and still lack the dashboard's identity.
  const needed = [files.adminPem, files.dashboardKubeconfig].map((each) => join(controlPlane.pki, each));
  if (!(await waitForFiles(needed, context))) return 0;
  await using probe = await HealthProbe.open(controlPlane);
  await using _monitoring = await MonitoringServer.start({
    machine: { ...monitoredControlPlane(controlPlane), backups: undefined },
    logger: createLogger({ name: 'naru', level: 'warn' }),
  });
  const { members } = controlPlane;
  await using keeper = new StoreKeeper({
    members,
    record: new StoreRecord(controlPlane),
    admin: probe.store,
    commands: composeCommands,
    print,
    // A removed member exits by itself, and the container engine restarts it.
    restart: async () => await Promise.resolve(),
  });
  keeper.start();
  let isReady = false;
  const cluster = (): void => {
    if (!isReady) throw new Error('not ready');
  };
  const checks = { liveChecks: {}, readyChecks: { cluster }, logger: silentLogger() };
  await using health = new HealthServer({ host: LOOPBACK, port: HEALTH_PORT, ...checks });
  await health.start();
  const states = await waitUntilReady(
    { processes: allProcesses(controlPlane), nodeCount: nodeNames.length },
    probe,
    context,
  );
  if (states === undefined) return 0;
  const down = states.filter(({ state }) => state !== 'running').map(({ name }) => name);
  if (down.length > 0) print(describeDegraded(down, members.length, composeCommands));
  await using observer = await StoreObserver.start(controlPlane, printStore(print));
  await using _removal = await removeDisabledAddons(controlPlane, print);
  for (const warning of await startWarnings(controlPlane, probe, context)) print(warning);
  await using _dashboard = await serveDashboard(controlPlane, { observer, probe }, context);
  isReady = true;
  print([banner(controlPlane, context.env), ...networkPluginNotice(controlPlane)].join('\n\n'));
  if (!signal.aborted) await once(signal, 'abort');
  return 0;
}
