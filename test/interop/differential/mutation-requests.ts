/** MutatingAdmissionPolicies. */
import { NAMESPACE } from './kind-samples.ts';
import type { CorpusRequest, Json } from './request.ts';

const group = 'admissionregistration.k8s.io/v1';
const policies = `/apis/${group}/mutatingadmissionpolicies`;
const bindings = `/apis/${group}/mutatingadmissionpolicybindings`;
const configMaps = `/api/v1/namespaces/${NAMESPACE}/configmaps`;
const pods = `/api/v1/namespaces/${NAMESPACE}/pods`;

const ask = (
  name: string,
  method: CorpusRequest['method'],
  path: string,
  more: Partial<CorpusRequest> = {},
): CorpusRequest => ({ name: `mutations: ${name}`, method, path, ...more });

const configuration = (expression: string): Json => ({
  patchType: 'ApplyConfiguration',
  applyConfiguration: { expression },
});
const jsonPatch = (expression: string): Json => ({ patchType: 'JSONPatch', jsonPatch: { expression } });

/** A policy for the objects named `changed-NAME`. */
function policy(name: string, mutations: readonly Json[], more: Json = {}): Json {
  return {
    apiVersion: group,
    kind: 'MutatingAdmissionPolicy',
    metadata: { name: `${name}.example.com` },
    spec: {
      matchConstraints: {
        resourceRules: [
          { apiGroups: [''], apiVersions: ['v1'], operations: ['CREATE', 'UPDATE'], resources: ['configmaps', 'pods'] },
        ],
      },
      matchConditions: [{ name: 'ours', expression: `object.metadata.name == "changed-${name}"` }],
      reinvocationPolicy: 'Never',
      mutations,
      ...more,
    },
  };
}

const binding = (name: string): Json => ({
  apiVersion: group,
  kind: 'MutatingAdmissionPolicyBinding',
  metadata: { name },
  spec: { policyName: `${name}.example.com` },
});

const metadata =
  'Object{metadata: Object.metadata{labels: {"by": variables.by}, annotations: {"was": object.metadata.name}}}';
const container =
  'Object{spec: Object.spec{containers: [Object.spec.containers{name: "side", image: "j"}, Object.spec.containers{name: "c", env: [Object.spec.containers.env{name: "A", value: "1"}]}]}}';

const good: Readonly<Record<string, Json>> = {
  metadata: policy('metadata', [configuration(metadata)], {
    variables: [{ name: 'by', expression: '"policy-" + string(size(object.data))' }],
  }),
  patch: policy('patch', [
    jsonPatch('[JSONPatch{op: "add", path: "/metadata/labels", value: {"a": "b"}}]'),
    jsonPatch(
      '[JSONPatch{op: "add", path: "/metadata/labels/" + jsonpatch.escapeKey("example.com/x"), value: object.metadata.labels["a"]}]',
    ),
  ]),
  containers: policy('containers', [configuration(container)]),
  failing: policy('failing', [jsonPatch('[JSONPatch{op: "remove", path: "/data/none"}]')]),
  missing: policy('missing', [jsonPatch('[JSONPatch{op: "add", path: "/data/x", value: object.data.none}]')]),
  ignored: policy('ignored', [jsonPatch('[JSONPatch{op: "remove", path: "/data/none"}]')], { failurePolicy: 'Ignore' }),
  name: policy('name', [configuration('Object{metadata: Object.metadata{name: "other"}}')]),
  atomic: policy('atomic', [
    configuration('Object{spec: Object.spec{containers: [Object.spec.containers{name: "c", args: ["x"]}]}}'),
  ]),
};

const bad = Object.entries({
  'no mutations': policy('bad', []),
  'a type that is none': policy('bad', [{ patchType: 'Magic' }]),
  'no type': policy('bad', [{ jsonPatch: { expression: '[]' } }]),
  'an expression that is none': policy('bad', [jsonPatch('[')]),
  'a patch that is a text': policy('bad', [jsonPatch('"x"')]),
  'a configuration that is a text': policy('bad', [configuration('"x"')]),
  'no reinvocation': policy('bad', [configuration('Object{}')], { reinvocationPolicy: undefined }),
  'a field that is none': policy('bad', [configuration('Object{spec: Object.spec{}}')]),
}).map(([what, body]) => ask(`a policy with ${what}`, 'POST', `${policies}?dryRun=All`, { body }));

const object = (kind: string, name: string, fields: Json): Json => ({
  apiVersion: 'v1',
  kind,
  metadata: { name: `changed-${name}` },
  ...fields,
});
const configMap = (name: string): Json => object('ConfigMap', name, { data: { a: '1' } });
const pod = (name: string): Json =>
  object('Pod', name, { spec: { containers: [{ name: 'c', image: 'i', args: ['a'] }] } });
const isChanged: NonNullable<CorpusRequest['until']> = ({ body }) => JSON.stringify(body).includes('policy-1');

export const mutationRequests: readonly CorpusRequest[] = [
  ...bad,
  ...Object.entries(good).flatMap(([name, body]) => [
    ask(`create the policy ${name}`, 'POST', policies, { body }),
    ask(`create the binding ${name}`, 'POST', bindings, { body: binding(name) }),
  ]),
  ask('until they work', 'POST', `${configMaps}?dryRun=All`, { body: configMap('metadata'), until: isChanged }),
  ask('the last one works, too', 'POST', `${pods}?dryRun=All`, {
    body: pod('atomic'),
    until: ({ status }) => status === 403,
  }),
  ...['patch', 'failing', 'missing', 'ignored', 'name'].map((name) =>
    ask(`a ConfigMap by ${name}`, 'POST', `${configMaps}?dryRun=All`, { body: configMap(name) }),
  ),
  ask('a Pod by containers', 'POST', `${pods}?dryRun=All`, { body: pod('containers') }),
  ...Object.keys(good).flatMap((name) => [
    ask(`delete the binding ${name}`, 'DELETE', `${bindings}/${name}`),
    ask(`delete the policy ${name}`, 'DELETE', `${policies}/${name}.example.com`),
  ]),
];
