/** The kubeconfigs of an embedded cluster and of `naru up`. This module imports no component. */

/** The name of both the cluster and the context. */
export const CLUSTER_NAME = 'naru';

const base64 = (pem: string): string => Buffer.from(pem).toString('base64');

/** A kubeconfig that authenticates by client certificate. */
export function kubeconfigOf(
  server: string,
  user: string,
  { ca, cert, key }: Readonly<Record<'ca' | 'cert' | 'key', string>>,
): object {
  return {
    apiVersion: 'v1',
    kind: 'Config',
    clusters: [{ name: CLUSTER_NAME, cluster: { server, 'certificate-authority-data': base64(ca) } }],
    users: [{ name: user, user: { 'client-certificate-data': base64(cert), 'client-key-data': base64(key) } }],
    contexts: [{ name: CLUSTER_NAME, context: { cluster: CLUSTER_NAME, user } }],
    'current-context': CLUSTER_NAME,
  };
}
