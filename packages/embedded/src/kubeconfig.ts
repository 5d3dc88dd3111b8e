/** The kubeconfigs of an embedded cluster and of `naru up`. This module imports no component. */
import { newKubeconfig } from '@naru/component';

/** The name of both the cluster and the context. */
export const CLUSTER_NAME = 'naru';

/** A kubeconfig that authenticates by client certificate. */
export function kubeconfigOf(
  server: string,
  user: string,
  tls: Readonly<Record<'ca' | 'cert' | 'key', string>>,
): object {
  return newKubeconfig({ cluster: CLUSTER_NAME, user }, { server, tls });
}
