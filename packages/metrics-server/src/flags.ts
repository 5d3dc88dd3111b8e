import { apiAccessFromFlags, apiServersFlag, servingCertificateFlags } from '@naru/client';
import {
  parseBindAddress,
  readKeyPairFlags,
  UsageError,
  type Environment,
  type FlagTable,
  type FlagValues,
} from '@naru/component';
import type { MetricsServerOptions } from './server.ts';

export const flags = {
  kubeconfig: {
    type: 'string',
    required: true,
    description: 'Path to the kubeconfig for connecting to the API server.',
  },
  ...apiServersFlag,
  'bind-address': { type: 'string', default: '0.0.0.0', description: 'IP address to serve the Metrics API on.' },
  'secure-port': {
    type: 'integer',
    default: 4443,
    min: 0,
    max: 65_535,
    description: 'HTTPS port of the Metrics API; 0 picks a free port.',
  },
  ...servingCertificateFlags,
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

/** Validates the flags and reads the files that they name. @throws UsageError */
export async function toOptions(
  values: FlagValues<typeof flags>,
  environment: Environment,
): Promise<MetricsServerOptions> {
  const host = values['bind-address'];
  const advertiseAddress = values['advertise-address'] ?? host;
  if (advertiseAddress === '0.0.0.0' || advertiseAddress === '::')
    throw new UsageError('--advertise-address must be set to a specific address when --bind-address is 0.0.0.0 or ::');
  return {
    api: await apiAccessFromFlags(values, environment),
    address: { host, port: values['secure-port'] },
    advertiseAddress,
    tls: await readKeyPairFlags(values, 'tls-cert-file', 'tls-private-key-file'),
    resolutionMs: values['metric-resolution'],
    insecureKubelets: values['kubelet-insecure-tls'],
    healthz: parseBindAddress(values, 'healthz-bind-address'),
  };
}
