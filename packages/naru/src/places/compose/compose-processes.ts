/** The dashboard's view of the Compose services. It has no access to the container engine, so it infers their states. */
import { Resolver } from 'node:dns/promises';
import { cachedLookup } from '@naru/component';
import type { ProcessAction, ProcessState, ProcessView } from '@naru/dashboard';
import { acceptsConnections, type HealthProbe } from '../../health/health-probe.ts';
import type { ControlPlane } from '../../machine/machine.ts';
import { KUBELET_PORT } from '../../spec/ports.ts';
import type { ProcessSpec } from '../../spec/process-spec.ts';
import type { HostOptions } from '../../supervisor/services/dashboard/host-dashboard.ts';
import { actionsIn } from '../../supervisor/services/dashboard/supervised-processes.ts';
import { nodeNames } from './compose-cluster.ts';

/** Each service is checked at most this often. */
const CHECK_INTERVAL_MS = 1_000;
const DNS_TIMEOUT_MS = 500;

type Service = Pick<ProcessView, 'name' | 'role' | 'node'> & { readonly check: () => Promise<Checked> };
type Checked = Pick<ProcessView, 'state' | 'replicas'>;

function commandOf(action: ProcessAction, { name, state }: Pick<ProcessView, 'name' | 'state'>): string {
  const verbs = { kill: 'kill', pause: 'pause', resume: 'unpause', restart: state === 'down' ? 'start' : 'restart' };
  return `docker compose ${verbs[action]} ${name}`;
}

function servicesOf({ processes, nodes, apiserverPort }: ControlPlane, probe: HealthProbe): readonly Service[] {
  const lookup = cachedLookup();
  const resolver = new Resolver({ timeout: DNS_TIMEOUT_MS, tries: 1 });
  const hasOwnNetworks = nodes.pods === 'containers';
  const accepts = async (host: string, port: number): Promise<boolean> =>
    await acceptsConnections({ host, port, lookup });
  const stateOf = async (spec: Pick<ProcessSpec, 'role' | 'healthUrl'>): Promise<ProcessState> => {
    const { hostname, port } = new URL(spec.healthUrl);
    if (!(await accepts(hostname, Number(port)))) return 'down';
    // The kernel accepts connections for a paused process, which then does not respond.
    const status = await probe.healthStatus(spec);
    return status === undefined ? 'paused' : status === 200 ? 'running' : 'notReady';
  };
  const check = async (spec: ProcessSpec): Promise<Checked> => {
    if (spec.role !== 'apiserver' || !hasOwnNetworks) return { state: await stateOf(spec) };
    // The API servers' health URL is this container's balancer, which always accepts connections.
    const addresses = await resolver.resolve4(spec.name).catch(() => []);
    const accepting = await Promise.all(addresses.map(async (each) => await accepts(each, apiserverPort)));
    const replicas = accepting.filter(Boolean).length;
    return replicas === 0 ? { state: 'down' } : { state: await stateOf(spec), replicas };
  };
  return [
    ...processes.map((spec) => ({
      name: spec.name,
      role: spec.role,
      ...(spec.node === undefined ? {} : { node: spec.node }),
      check: async () => await check(spec),
    })),
    ...(hasOwnNetworks ? nodeNames : []).map((name) => ({
      name,
      role: 'node',
      node: name,
      // A kubelet answers plain HTTP on its TLS port with an error, which shows that it runs.
      check: async (): Promise<Checked> => {
        const state = await stateOf({ role: 'kubelet', healthUrl: `http://${name}:${KUBELET_PORT}/` });
        return { state: state === 'notReady' ? 'running' : state };
      },
    })),
  ];
}

/** Returns the latest results at once, and refreshes them in the background, so that a silent service delays no other. */
export function composeProcesses(controlPlane: ControlPlane, probe: HealthProbe): HostOptions['processes'] {
  const services = servicesOf(controlPlane, probe).map((service) => ({
    service,
    latest: undefined as Checked | undefined,
    dueAt: 0,
  }));
  return async () => {
    for (const each of services.filter(({ dueAt }) => dueAt <= performance.now())) {
      each.dueAt = Infinity;
      void each.service.check().then((checked) => {
        each.latest = checked;
        each.dueAt = performance.now() + CHECK_INTERVAL_MS;
      });
    }
    const views = services.map(({ service: { check: _check, ...identity }, latest = { state: 'starting' } }) => {
      const view = { ...identity, ...latest };
      return {
        ...view,
        commands: Object.fromEntries(actionsIn[view.state].map((each) => [each, commandOf(each, view)])),
      };
    });
    return await Promise.resolve(views);
  };
}
