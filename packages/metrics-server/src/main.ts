import { followKubeconfig } from '@naru/client';
import { parseHostPort, runMain, systemClock, UsageError, type FlagTable } from '@naru/component';
import { startMetricsServer } from './server.ts';

const flags = {
  kubeconfig: {
    type: 'string',
    required: true,
    description: 'Path to the kubeconfig for connecting to the API server.',
  },
  'bind-address': { type: 'string', default: '0.0.0.0', description: 'IP address to serve the Metrics API on.' },
  'secure-port': {
    type: 'integer',
    default: 4443,
    min: 0,
    max: 65_535,
    description: 'HTTPS port of the Metrics API; 0 picks a free port.',
  },
  'advertise-address': {
    type: 'string',
    description: 'Address at which API servers reach this server; default: --bind-address.',
  },
  'metric-resolution': {
    type: 'duration',
    default: 15_000,
    min: 1000,
    description: 'Interval between scrapes of the kubelets.',
  },
  'kubelet-insecure-tls': {
    type: 'boolean',
    default: false,
    description: "Do not verify the kubelets' serving certificates.",
  },
  'healthz-bind-address': {
    type: 'string',
    default: '127.0.0.1:10255',
    description: 'HOST:PORT for /healthz, /livez, /readyz and /metrics; empty disables them.',
  },
} as const satisfies FlagTable;

void runMain({
  name: 'metrics-server',
  description: 'Serves the CPU and memory usage of nodes and pods (metrics.k8s.io) for kubectl top and autoscaling.',
  flags,
  async start(values, { logger, signal }) {
    const host = values['bind-address'];
    const advertiseAddress = values['advertise-address'] ?? host;
    if (advertiseAddress === '0.0.0.0' || advertiseAddress === '::')
      throw new UsageError(
        '--advertise-address must be set to a specific address when --bind-address is 0.0.0.0 or ::',
      );
    const health = values['healthz-bind-address'];
    return await startMetricsServer(
      {
        api: await followKubeconfig(values.kubeconfig, { clock: systemClock, logger, signal }),
        address: { host, port: values['secure-port'] },
        advertiseAddress,
        resolutionMs: values['metric-resolution'],
        insecureKubelets: values['kubelet-insecure-tls'],
        healthz: health === '' ? undefined : parseHostPort('healthz-bind-address', health),
        logger,
      },
      signal,
    );
  },
});
