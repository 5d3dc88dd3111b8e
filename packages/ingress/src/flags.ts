import { availableParallelism } from 'node:os';
import { resolve } from 'node:path';
import { dualStackProblem, hostCidrOf, parseIp, splitDualStack } from '@naru/api';
import { apiAccessFromFlags, kubeconfigFlags, servingCertificateFlags } from '@naru/client';
import {
  invalidArgument,
  parseBindAddress,
  parseCidrFlag,
  parseIpFlag,
  readKeyPairFlags,
  type Environment,
  type FlagTable,
  type FlagValues,
} from '@naru/component';
import { defaultRoute, nativeProxies } from '@naru/node';
import { CONNECTIONS_MAX } from './proxy/limits.ts';
import type { IngressOptions } from './server.ts';

export const flags = {
  ...kubeconfigFlags,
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
  ...servingCertificateFlags,
  'tls-cert-file': {
    type: 'string',
    description: 'Certificate for hosts without a TLS Secret; default: a self-signed one.',
  },
  'extra-bind-addresses': {
    type: 'list',
    description:
      'More IP addresses to serve, on the ports of the bind addresses; :: is all addresses of both families. With --publish-status-address, they also serve ports 80 and 443 if those can be bound, once an Ingress exists.',
  },
  'published-http-port': {
    type: 'integer',
    min: 1,
    max: 65_535,
    description: 'Port for the status and for redirects, if clients reach --http-bind-address through a port forward.',
  },
  'published-https-port': {
    type: 'integer',
    min: 1,
    max: 65_535,
    description: 'Port for the status and for redirects, if clients reach --https-bind-address through a port forward.',
  },
  'publish-status-address': {
    type: 'string',
    description:
      "IP address of this proxy to publish in the status of Ingresses and Gateways. If unset, no status is written. 0.0.0.0 publishes and serves the address of the default route's interface, or else --pod-network-address.",
  },
  'pod-network-address': {
    type: 'string',
    description:
      'IP address at which pods reach this proxy, at most one per IP family. It is served like --extra-bind-addresses, added to the status, and published as the Service kube-system/naru-ingress, by which NetworkPolicies select the proxy. With --publish-status-address, each Gateway also gets a Service that leads here.',
  },
  'node-name': {
    type: 'string',
    description:
      'Name of the node that has --pod-network-address, if any. The proxy then is an endpoint of the LoadBalancer Service kube-system/naru-ingress-lb, and new Services of Gateways get externalTrafficPolicy Local.',
  },
  'cluster-cidr': {
    type: 'list',
    description:
      'Pod CIDRs. Connections to backends in these ranges have --pod-network-address as their source address.',
  },
  'ingress-class': {
    type: 'string',
    default: 'naru',
    description:
      'Name of the default IngressClass and of the GatewayClass to create if missing; empty creates neither. Requires --publish-status-address.',
  },
  proxy: {
    type: 'string',
    values: ['built-in', ...nativeProxies],
    default: 'built-in',
    description: 'Proxy that serves the ports. nginx and haproxy pass what they cannot express to the built-in one.',
  },
  'proxy-program': { type: 'string', description: 'Path of nginx or haproxy; default: the one on the PATH.' },
  'proxy-workers': {
    type: 'integer',
    min: 1,
    max: 64,
    description: 'Worker processes of nginx, or threads of haproxy; default: one per CPU, at most 4.',
  },
  'proxy-timeout': {
    type: 'duration',
    default: 60_000,
    description: 'Timeout for the response headers of a backend, and between two reads of its response body.',
  },
  'trusted-proxies': {
    type: 'list',
    description:
      "CIDRs or IP addresses of proxies in front of this one. Their X-Forwarded-For and X-Forwarded-Proto give the client's address and scheme. By default, none.",
  },
  'enable-external-name-services': {
    type: 'boolean',
    default: false,
    description:
      'Serve backends that are ExternalName Services or FQDN endpoints. Anyone who can create a Service and an Ingress can then publish what this proxy can reach.',
  },
  'external-name-allowed-cidrs': {
    type: 'list',
    description: 'Loopback or link-local CIDRs to which ExternalName backends may resolve. By default, none.',
  },
  'max-connections': {
    type: 'integer',
    default: CONNECTIONS_MAX,
    min: 0,
    description:
      'Maximum number of client connections, on all ports together; further ones are closed. 0 means no limit.',
  },
  'access-log': {
    type: 'boolean',
    default: true,
    description:
      'Log each request. Without the log, the metrics omit the requests that nginx or haproxy forwards itself.',
  },
  'reuse-port': {
    type: 'boolean',
    default: false,
    description:
      'Bind with SO_REUSEPORT, so that a new process can start before the old one stops. It then binds once its caches have synced. Linux only.',
  },
  'healthz-bind-address': {
    type: 'string',
    default: '127.0.0.1:10254',
    description: 'HOST:PORT on which to serve /healthz, /livez, /readyz and /metrics; empty disables them.',
  },
} as const satisfies FlagTable;

const parseAddress = (flag: string, text = ''): string | undefined =>
  text === '' ? undefined : parseIpFlag(flag, text);

function nativeProxyOf(values: FlagValues<typeof flags>): IngressOptions['nativeProxy'] {
  const { proxy: name, 'proxy-program': program, 'proxy-workers': workers } = values;
  if (name === 'nginx' || name === 'haproxy')
    return {
      name,
      program: program ? resolve(program) : undefined,
      workers: workers ?? Math.min(availableParallelism(), 4),
    };
  if ((program ?? workers) !== undefined)
    throw invalidArgument('proxy', name, '--proxy-program and --proxy-workers require nginx or haproxy');
  return undefined;
}

/** Validates the flags and reads the files that they name. @throws UsageError */
export async function toOptions(values: FlagValues<typeof flags>, environment: Environment): Promise<IngressOptions> {
  const allowedCidrs = (values['external-name-allowed-cidrs'] ?? []).map((each) =>
    parseCidrFlag('external-name-allowed-cidrs', each),
  );
  const podAddresses = splitDualStack(values['pod-network-address']);
  const problem = dualStackProblem(podAddresses, 'IP address');
  if (problem !== undefined) throw invalidArgument('pod-network-address', podAddresses.join(), problem);
  const podNetworkAddress = parseAddress('pod-network-address', podAddresses[0]);
  const published = parseAddress('publish-status-address', values['publish-status-address']);
  const detected = published === '0.0.0.0' ? (defaultRoute()?.address ?? podNetworkAddress ?? '127.0.0.1') : undefined;
  return {
    http: parseBindAddress(values, 'http-bind-address'),
    https: parseBindAddress(values, 'https-bind-address'),
    defaultCertificate: await readKeyPairFlags(values, 'tls-cert-file', 'tls-private-key-file'),
    reusePort: values['reuse-port'],
    healthz: parseBindAddress(values, 'healthz-bind-address'),
    publishAddress: detected ?? published,
    extraBindAddresses: [...(values['extra-bind-addresses'] ?? []), detected].flatMap(
      (each) => parseAddress('extra-bind-addresses', each) ?? [],
    ),
    publishedHttpPort: values['published-http-port'],
    publishedHttpsPort: values['published-https-port'],
    podCidrs: (values['cluster-cidr'] ?? []).map((each) => parseCidrFlag('cluster-cidr', each)),
    podNetworkAddress,
    nodeName: values['node-name'] || undefined,
    secondaryPodNetworkAddress: parseAddress('pod-network-address', podAddresses[1]),
    ingressClass: values['ingress-class'] === '' ? undefined : values['ingress-class'],
    trustedProxies: (values['trusted-proxies'] ?? []).map((each) =>
      parseCidrFlag('trusted-proxies', parseIp(each) === undefined ? each : hostCidrOf(each)),
    ),
    timeoutMs: values['proxy-timeout'],
    externalNames: values['enable-external-name-services'] ? { allowedCidrs } : undefined,
    maxConnections: values['max-connections'],
    nativeProxy: nativeProxyOf(values),
    accessLog: values['access-log'],
    api: await apiAccessFromFlags(values, environment),
  };
}
