/** The pod validation cases of the API server's own tests, sent to both servers. */
import { podCases, podUpdateCases } from '../../../packages/apiserver/test/strategies/pod-cases-data.ts';
import { NAMESPACE } from './kind-samples.ts';
import type { CorpusRequest, Json } from './request.ts';

const pods = `/api/v1/namespaces/${NAMESPACE}/pods`;
const type = 'application/merge-patch+json';

const pod = (name: string, { metadata, spec }: { readonly metadata?: Json; readonly spec: Json }): Json => ({
  apiVersion: 'v1',
  kind: 'Pod',
  metadata: { name, ...metadata },
  spec,
});

export const podRuleRequests: readonly CorpusRequest[] = [
  {
    name: 'pod rules: a token for a ServiceAccount with another UID',
    method: 'POST',
    path: `/api/v1/namespaces/${NAMESPACE}/serviceaccounts/default/token`,
    body: { apiVersion: 'authentication.k8s.io/v1', kind: 'TokenRequest', metadata: { uid: 'other' }, spec: {} },
  },
  ...podCases.map((each): CorpusRequest => ({
    name: `pod rules: create ${each.name}`,
    method: 'POST',
    path: `${pods}?dryRun=All`,
    body: pod('x', each),
  })),
  ...podUpdateCases.flatMap((each, i): CorpusRequest[] => {
    const name = `pod rules: ${each.name}`;
    const path = `${pods}/rule-${i}`;
    const { status, subresource, patch } = each;
    return [
      { name: `${name}: create`, method: 'POST', path: pods, body: pod(`rule-${i}`, each) },
      ...(status === undefined
        ? []
        : [{ name: `${name}: set status`, method: 'PATCH', path: `${path}/status`, type, body: { status } } as const]),
      { name, method: 'PATCH', path: subresource === '' ? path : `${path}/${subresource}`, type, body: patch },
    ];
  }),
];
