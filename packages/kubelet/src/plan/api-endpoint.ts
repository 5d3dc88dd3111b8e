import type { Service } from '@naru/api';

/** The API server URL that the kubelet uses, and the lowest port that the kubelet's user may bind. */
export interface DirectApiAccess {
  readonly server: string;
  readonly lowestBindablePort: number;
}

const HTTPS_PORT = 443;

/**
 * The `kubernetes` Service for the environment variables of a process-runtime container. With that runtime, kube-proxy binds each
 * ClusterIP and port itself, as the kubelet's user. If that user may not bind the Service's port, pods get the API server's own
 * address.
 */
export function reachableApiService<T extends Service>(service: T, access: DirectApiAccess | undefined): T {
  const [first] = service.spec?.ports ?? [];
  if (access === undefined || first === undefined || first.port >= access.lowestBindablePort) return service;
  const { protocol, hostname, port } = new URL(access.server);
  // In-cluster clients always use TLS.
  if (protocol !== 'https:') return service;
  const ports = [{ ...first, port: port === '' ? HTTPS_PORT : Number(port) }];
  return { ...service, spec: { ...service.spec, clusterIP: hostname.replaceAll(/[[\]]/gu, ''), ports } };
}
