/** Zero values on every write path, and objects near the store's request limit. */
import { patchTypes } from '@naru/api';
import { NAMESPACE } from './kind-samples.ts';
import type { CorpusRequest, Json } from './request.ts';

const deployments = `/apis/apps/v1/namespaces/${NAMESPACE}/deployments`;
const configMaps = `/api/v1/namespaces/${NAMESPACE}/configmaps`;
const labels = { app: 'zero' };
const podSpec = {
  hostNetwork: false,
  schedulerName: '',
  automountServiceAccountToken: false,
  containers: [
    {
      name: 'c',
      image: 'nginx:1',
      imagePullPolicy: '',
      args: [],
      env: [{ name: 'EXTRA', value: '' }],
      ports: [{ containerPort: 80, hostPort: 0 }],
    },
  ],
};

const deployment = (name: string, spec: Json = podSpec): Json => ({
  apiVersion: 'apps/v1',
  kind: 'Deployment',
  metadata: { name },
  spec: { replicas: 0, paused: false, selector: { matchLabels: labels }, template: { metadata: { labels }, spec } },
});

const patch = (name: string, type: string, body: unknown): CorpusRequest => ({
  name: `zeros: ${name}`,
  method: 'PATCH',
  path: `${deployments}/zero`,
  type,
  body,
});

const apply = (name: string, manager: string, spec: Json): CorpusRequest => ({
  name: `zeros: ${name}`,
  method: 'PATCH',
  path: `${deployments}/zero-applied?fieldManager=${manager}`,
  type: patchTypes.apply,
  body: deployment('zero-applied', spec),
});

const configMap = (name: string, data: Json): Json => ({
  apiVersion: 'v1',
  kind: 'ConfigMap',
  metadata: { name },
  data,
});
const manyKeys = Object.fromEntries(
  Array.from({ length: 9000 }, (_, i) => [`a-rather-long-name-of-a-dashboard-${i}.json`, 'v'.repeat(100)]),
);

export const zeroValueRequests: readonly CorpusRequest[] = [
  { name: 'zeros: create', method: 'POST', path: deployments, body: deployment('zero') },
  { name: 'zeros: update with the same zeros', method: 'PUT', path: `${deployments}/zero`, body: deployment('zero') },
  patch('merge patch of a zero', patchTypes.merge, { spec: { template: { spec: { hostPID: false } } } }),
  patch('JSON patch of a zero', patchTypes.json, [{ op: 'add', path: '/spec/minReadySeconds', value: 0 }]),
  patch('merge patch of a value', patchTypes.merge, { spec: { minReadySeconds: 5 } }),
  patch('strategic merge patch back to zero', patchTypes.strategicMerge, { spec: { minReadySeconds: 0 } }),
  patch('merge patch that removes a struct', patchTypes.merge, { spec: { strategy: null } }),
  { name: 'zeros: delete', method: 'DELETE', path: `${deployments}/zero` },
  apply('apply', 'chart', podSpec),
  apply('apply again', 'chart', podSpec),
  apply('apply against the owner of a zero', 'other', { hostNetwork: true }),
  apply('apply a value', 'chart', { ...podSpec, hostPID: true }),
  apply('apply back to zero', 'chart', { ...podSpec, hostPID: false }),
  { name: 'zeros: delete what was applied', method: 'DELETE', path: `${deployments}/zero-applied` },
  ...Object.entries({ quotes: { a: '"a":"b",\n'.repeat(115_000) }, keys: manyKeys }).flatMap(
    ([name, data]): CorpusRequest[] => [
      { name: `large: create ${name}`, method: 'POST', path: configMaps, body: configMap(name, data) },
      { name: `large: delete ${name}`, method: 'DELETE', path: `${configMaps}/${name}` },
    ],
  ),
];
