/** The objects of the load. Every full namespace has the same ones, so that the work per pod does not depend on the size. */
import type { ConfigMap, Deployment, Pod, Secret, Service } from '@naru/api';

export const PODS_PER_NODE = 30;
const NODES_PER_NAMESPACE = 100;

const container = { name: 'main', image: 'naru.dev/hello', resources: { requests: { cpu: '5m', memory: '10Mi' } } };

/** A Deployment with its ConfigMap, Secret and Service, which share its name. */
export interface Workload {
  readonly namespace: string;
  readonly name: string;
  readonly replicas: number;
  readonly scaledReplicas: number;
  readonly hasService: boolean;
  readonly isRolled: boolean;
}

export function workloadsOf(nodes: number): readonly Workload[] {
  return Array.from({ length: Math.ceil(nodes / NODES_PER_NAMESPACE) }, (_, i) => {
    const namespace = `load-${i + 1}`;
    const pods = Math.min(NODES_PER_NAMESPACE, nodes - i * NODES_PER_NAMESPACE) * PODS_PER_NODE;
    const large = Math.floor(pods / 4 / 250);
    const medium = Math.floor(pods / 4 / 30);
    return [
      ...group({ namespace, replicas: 250, count: large }),
      ...group({ namespace, replicas: 30, count: medium }),
      ...group({ namespace, replicas: 5, count: (pods - large * 250 - medium * 30) / 5 }),
    ];
  }).flat();
}

function group({
  namespace,
  replicas,
  count,
}: Pick<Workload, 'namespace' | 'replicas'> & { readonly count: number }): readonly Workload[] {
  return Array.from({ length: count }, (_, i) => ({
    namespace,
    name: `size-${replicas}-${i}`,
    replicas,
    // A fifth grows by half, and a fifth shrinks by half.
    scaledReplicas: replicas + ([1, -1][i % 5] ?? 0) * Math.floor(replicas / 2),
    hasService: i % 2 === 0,
    // With one of the three large Deployments, these hold about a tenth of the pods.
    isRolled: i % 25 === 2,
  }));
}

export function configMapOf({ namespace, name }: Pick<Workload, 'namespace' | 'name'>): ConfigMap {
  return { apiVersion: 'v1', kind: 'ConfigMap', metadata: { namespace, name }, data: { 'app.yaml': `name: ${name}` } };
}

export function secretOf({ namespace, name }: Workload): Secret {
  return { apiVersion: 'v1', kind: 'Secret', metadata: { namespace, name }, data: { password: btoa(name) } };
}

export function serviceOf({ namespace, name }: Workload): Service {
  const spec = { selector: { app: name }, ports: [{ port: 80 }] };
  return { apiVersion: 'v1', kind: 'Service', metadata: { namespace, name }, spec };
}

export function deploymentOf({ namespace, name, replicas }: Workload): Deployment {
  const labels = { group: 'load', app: name };
  const volumeMounts = ['config', 'secret'].map((volume) => ({ name: volume, mountPath: `/var/${volume}` }));
  const volumes = [
    { name: 'config', configMap: { name } },
    { name: 'secret', secret: { secretName: name } },
  ];
  return {
    apiVersion: 'apps/v1',
    kind: 'Deployment',
    metadata: { namespace, name },
    spec: {
      replicas,
      selector: { matchLabels: { app: name } },
      template: { metadata: { labels }, spec: { containers: [{ ...container, volumeMounts }], volumes } },
    },
  };
}

export function singlePodOf(namespace: string, name: string): Pod {
  return { apiVersion: 'v1', kind: 'Pod', metadata: { namespace, name }, spec: { containers: [container] } };
}
