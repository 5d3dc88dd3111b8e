import { accessRequests } from './access-requests.ts';
import { APPLY_NAMESPACE, applyRequests } from './apply-requests.ts';
import { celLiteralRequests } from './cel-literal-requests.ts';
import { crdSchemaRequests } from './crd-schema-requests.ts';
import { customResourceRequests } from './custom-resource-requests.ts';
import { definitionRequests } from './definition-requests.ts';
import { int64Requests } from './int64-requests.ts';
import { encodingRequests } from './encoding-requests.ts';
import { requestsOf } from './kind-requests.ts';
import { NAMESPACE, workloadSamples } from './kind-samples.ts';
import { mutationRequests } from './mutation-requests.ts';
import { newerSamples } from './newer-samples.ts';
import { optionRequests } from './option-requests.ts';
import { ownershipRequests } from './ownership-requests.ts';
import { partRequests } from './part-requests.ts';
import { patchRequests } from './patch-requests.ts';
import { podRequests } from './pod-requests.ts';
import { podRuleRequests } from './pod-rule-requests.ts';
import { policySamples } from './policy-samples.ts';
import { promotedSamples } from './promoted-samples.ts';
import { QUOTA_NAMESPACE, quotaRequests } from './quota-requests.ts';
import type { CorpusRequest } from './request.ts';
import { removedVersionRequests } from './removed-version-requests.ts';
import { resourceVersionRequests } from './resource-version-requests.ts';
import { ruleRequests } from './rule-requests.ts';
import { serverRequests } from './server-requests.ts';
import { statusRequests } from './status-requests.ts';
import { withTypeMeta } from './type-meta.ts';
import { warningRequests } from './warning-requests.ts';
import { yamlRequests } from './yaml-requests.ts';
import { zeroValueRequests } from './zero-value-requests.ts';

const namespace = (name: string): CorpusRequest[] => [
  {
    name: `namespace ${name}`,
    method: 'POST',
    path: '/api/v1/namespaces',
    body: { apiVersion: 'v1', kind: 'Namespace', metadata: { name } },
  },
  {
    // Which a controller makes elsewhere; Pods need it.
    name: `default ServiceAccount of ${name}`,
    method: 'POST',
    path: `/api/v1/namespaces/${name}/serviceaccounts`,
    body: { apiVersion: 'v1', kind: 'ServiceAccount', metadata: { name: 'default' } },
  },
];

const samples = [...workloadSamples, ...policySamples, ...newerSamples];

/** Every request, in the order in which it is sent. */
export const corpus: readonly CorpusRequest[] = [
  ...namespace(NAMESPACE),
  ...[...samples, ...promotedSamples].flatMap(requestsOf),
  ...[...podRequests, ...accessRequests, ...serverRequests].map(withTypeMeta),
  ...namespace(APPLY_NAMESPACE),
  ...applyRequests,
  ...ownershipRequests,
  ...zeroValueRequests,
  ...definitionRequests.map(withTypeMeta),
  ...ruleRequests,
  ...partRequests,
  ...optionRequests,
  ...patchRequests,
  ...yamlRequests,
  ...int64Requests,
  ...mutationRequests,
  ...podRuleRequests,
  ...encodingRequests,
  ...crdSchemaRequests,
  ...customResourceRequests,
  ...statusRequests,
  ...celLiteralRequests,
  ...warningRequests,
  ...resourceVersionRequests,
  ...samples.flatMap(removedVersionRequests),
  ...namespace(QUOTA_NAMESPACE),
  ...quotaRequests,
];
