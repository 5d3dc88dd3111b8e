import { formatIp, parseIp } from '@naru/api';
import { followKubeconfig } from '@naru/client';
import { parseHostPort, runMain, systemClock, UsageError, type FlagTable, type HostPort } from '@naru/component';
import { startIngress } from './server.ts';

const flags = {
  kubeconfig: { type: 'string', description: 'Path to a kubeconfig file with the API server address and credentials.' },
  master: { type: 'string', description: 'URL of the API server; overrides the one in the kubeconfig.' },
  'http-bind-address': {
    type: 'string',
    default: '0.0.0.0:80',
    description: 'HOST:PORT on which to serve HTTP; empty disables it.',
  },
  'https-bind-address': {
    type: 'string',
    default: '0.0.0.0:443',
    description: 'HOST:PORT on which to serve HTTPS, including HTTP/2; empty disables it.',
  },
  'publish-status-address': {
    type: 'string',
    description:
      'IP address of this proxy to publish in the status of Ingresses and Gateways. If unset, no status is written.',
  },
  'ingress-class': {
    type: 'string',
    default: 'naru',
    description:
      'Name of the default IngressClass and of the GatewayClass to create if missing; empty creates neither. Requires --publish-status-address.',
  },
  'proxy-timeout': {
    type: 'duration',
    default: 60_000,
    description: 'Timeout for the response headers of a backend, and between two reads of its response body.',
  },
  'access-log': { type: 'boolean', default: true, description: 'Log each request.' },
  'healthz-bind-address': {
    type: 'string',
    default: '127.0.0.1:10254',
    description: 'HOST:PORT on which to serve /healthz, /livez, /readyz and /metrics; empty disables them.',
  },
} as const satisfies FlagTable;

function parseAddress(text: string | undefined): string | undefined {
  if (text === undefined || text === '') return undefined;
  const ip = parseIp(text);
  if (ip === undefined)
    throw new UsageError(
      `invalid argument ${JSON.stringify(text)} for "--publish-status-address" flag: must be an IP address`,
    );
  return formatIp(ip);
}

void runMain({
  name: 'ingress',
  description: 'Ingress controller: routes HTTP requests to Services according to Ingresses and HTTPRoutes.',
  flags,
  async start(values, { logger, signal }) {
    if (values.kubeconfig === undefined && values.master === undefined)
      throw new UsageError('required flag: --kubeconfig');
    const addressOf = (
      flag: 'http-bind-address' | 'https-bind-address' | 'healthz-bind-address',
    ): HostPort | undefined => (values[flag] === '' ? undefined : parseHostPort(flag, values[flag]));
    const serving = {
      http: addressOf('http-bind-address'),
      https: addressOf('https-bind-address'),
      healthz: addressOf('healthz-bind-address'),
      publishAddress: parseAddress(values['publish-status-address']),
      ingressClass: values['ingress-class'] === '' ? undefined : values['ingress-class'],
      timeoutMs: values['proxy-timeout'],
      accessLog: values['access-log'],
    };
    const loaded =
      values.kubeconfig === undefined
        ? undefined
        : await followKubeconfig(values.kubeconfig, { clock: systemClock, logger, signal });
    const api = { ...loaded, server: values.master ?? loaded?.server ?? '' };
    return await startIngress({ api, ...serving, logger }, signal);
  },
});
