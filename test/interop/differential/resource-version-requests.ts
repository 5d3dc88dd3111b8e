/** How the resourceVersion in the body of a write is parsed. */
import { NAMESPACE } from './kind-samples.ts';
import type { CorpusRequest } from './request.ts';

const name = 'versions';
const core = `/api/v1/namespaces/${NAMESPACE}`;
const leases = `/apis/coordination.k8s.io/v1/namespaces/${NAMESPACE}/leases`;
const template = { metadata: { labels: { name } }, spec: { containers: [{ name: 'c', image: 'i' }] } };
const controller = { apiVersion: 'v1', kind: 'ReplicationController', spec: { template } };
const lease = { apiVersion: 'coordination.k8s.io/v1', kind: 'Lease' };
const scale = { apiVersion: 'autoscaling/v1', kind: 'Scale', spec: { replicas: 1 } };

/** A Lease allows no unconditional update. */
const targets = [
  [`${core}/replicationcontrollers/${name}`, controller],
  [`${core}/replicationcontrollers/${name}/scale`, scale],
  [`${leases}/${name}`, lease],
] as const;

const verbs = [
  ['update', 'PUT', 'application/json'],
  ['patch', 'PATCH', 'application/merge-patch+json'],
  ['apply', 'PATCH', 'application/apply-patch+yaml'],
] as const;

const create = (path: string, object: { readonly kind: string }): CorpusRequest => ({
  name: `versions: create a ${object.kind}`,
  method: 'POST',
  path,
  body: { ...object, metadata: { name } },
});

export const resourceVersionRequests: readonly CorpusRequest[] = [
  create(`${core}/replicationcontrollers`, controller),
  create(leases, lease),
  ...targets.flatMap(([path, object]) =>
    verbs.flatMap(([verb, method, type]) =>
      ['0', '-1', String(2n ** 64n - 1n), String(2n ** 64n)].map((resourceVersion) => ({
        name: `versions: ${verb} a ${object.kind} at ${resourceVersion}`,
        method,
        type,
        path: `${path}?fieldManager=m`,
        body: { ...object, metadata: { name, resourceVersion } },
      })),
    ),
  ),
];
