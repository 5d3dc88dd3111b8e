/** The kubeconfigs of an embedded cluster and of `naru up`. This module imports no component. */
import { createHash, X509Certificate } from 'node:crypto';
import { newKubeconfig, type Kubeconfig } from '@naru/component';

type ClientTls = Readonly<Record<'ca' | 'cert' | 'key', string>>;

/** The name of a cluster entry and a context that every kubeconfig has. */
export const CLUSTER_NAME = 'naru';

/** A kubeconfig that authenticates by client certificate. */
export function kubeconfigOf(server: string, user: string, tls: ClientTls): object {
  return newKubeconfig({ cluster: CLUSTER_NAME, user }, { server, tls });
}

/**
 * The name of one cluster's own context, cluster and user entries, such as `naru-6443-3f9a1c`. Clusters that run at different times can
 * share a port, and others a CA, so it derives from both. Renewing the CA keeps its key, and so the name.
 */
function uniqueName(server: string, ca: string): string {
  const key = new X509Certificate(ca).publicKey.export({ type: 'spki', format: 'der' });
  const port = URL.parse(server)?.port || 443;
  return `${CLUSTER_NAME}-${port}-${createHash('sha256').update(key).digest('hex').slice(0, 6)}`;
}

/** A kubeconfig with only the entries of `uniqueName`, which can be merged with any other. */
export function uniqueKubeconfig(server: string, tls: ClientTls): Required<Kubeconfig> {
  const name = uniqueName(server, tls.ca);
  return newKubeconfig({ cluster: name, user: name }, { server, tls }) as Required<Kubeconfig>;
}

/** The admin's kubeconfig: the entries that have the same names in every cluster, and the unique ones. Scripts edit the former, so they are current. */
export function adminKubeconfig(server: string, user: string, tls: ClientTls): Kubeconfig {
  const unique = uniqueKubeconfig(server, tls);
  const common = kubeconfigOf(server, user, tls) as Required<Kubeconfig>;
  return {
    ...common,
    clusters: [...common.clusters, ...unique.clusters],
    users: [...common.users, ...unique.users],
    contexts: [...common.contexts, ...unique.contexts],
  };
}
