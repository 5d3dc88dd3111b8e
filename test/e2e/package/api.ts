/** The API's extension points, and the encodings whose code is loaded at first use. */
import { eventually } from '@naru/testkit';
import type { Test } from '@naru/testkit/tap';
import type { Installation } from './installation.ts';
import type { OutsideServices } from './outside-services.ts';

export async function testApi(t: Test, installation: Installation, { url, ca }: OutsideServices): Promise<void> {
  const clientConfig = (path: string): string => `{ url: '${url}${path}', caBundle: ${btoa(ca)} }`;
  const curl = (path: string): string =>
    `curl -sf --cacert .naru/admin.pem --cert .naru/admin.pem https://127.0.0.1:${installation.portBase + 3}${path}`;
  const schema = `
      schema:
        openAPIV3Schema:
          type: object
          properties:
            converted: { type: boolean }
            wait: { type: string, format: duration, x-kubernetes-validations: [{ rule: "self < duration('5µs')" }] }`;
  await installation.apply(`
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: { name: tides.example.com }
spec:
  group: example.com
  scope: Namespaced
  names: { kind: Tide, plural: tides }
  conversion:
    strategy: Webhook
    webhook: { conversionReviewVersions: [v1], clientConfig: ${clientConfig('/convert')} }
  versions:
    - name: v1
      served: true
      storage: true${schema}
    - name: v2
      served: true
      storage: false${schema}
---
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingWebhookConfiguration
metadata: { name: tides }
webhooks:
  - name: tides.example.com
    admissionReviewVersions: [v1]
    sideEffects: None
    clientConfig: ${clientConfig('/mutate')}
    rules: [{ apiGroups: [example.com], apiVersions: [v1], resources: [tides], operations: [CREATE] }]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: { name: tides }
spec:
  matchConstraints:
    resourceRules: [{ apiGroups: [example.com], apiVersions: [v1], resources: [tides], operations: [CREATE] }]
  validations: [{ expression: "!object.metadata.name.matches('^spring')", message: no spring tides }]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: { name: tides }
spec: { policyName: tides, validationActions: [Deny] }`);
  await installation.sh('kubectl wait --for=condition=Established crd/tides.example.com --timeout=120s');
  const create = async (name: string, wait: string, flags = ''): Promise<string> =>
    await installation.sh(`echo '${JSON.stringify({ apiVersion: 'example.com/v1', kind: 'Tide', metadata: { name }, wait })}' |
      kubectl create -f - ${flags} 2>&1 || true`);
  const dryRun = '--dry-run=server -o yaml';

  await t.test('an admission policy refuses an object', async (t) => {
    await t.resolves(eventually(async () => (await create('spring', '1ns', dryRun)).includes('no spring tides')));
  });

  await t.test('a CEL rule compares durations in µs', async (t) => {
    t.match(await create('late', '6µs'), /failed rule/u);
    t.match(await create('early', '4µs', dryRun), /^wait: 4µs$/mu);
  });

  await t.test('webhooks mutate and convert a custom resource', async (t) => {
    await eventually(async () => (await create('neap', '1ns', dryRun)).includes('by: webhook'));
    await create('neap', '1ns');
    t.match(JSON.parse(await installation.sh('kubectl get tides.v2.example.com neap -o json')), {
      apiVersion: 'example.com/v2',
      metadata: { labels: { by: 'webhook' } },
      converted: true,
    });
  });

  await t.test('a worker thread parses a large YAML body', async (t) => {
    await installation.write({ 'large.yaml': `metadata: { name: large }\ndata: { text: ${'x'.repeat(20_000)} }\n` });
    const post = `${curl('/api/v1/namespaces/default/configmaps')} -H 'content-type: application/yaml' --data-binary @large.yaml`;
    t.match(await installation.sh(post), /"text": ?"x{20000}"/u);
  });

  await t.test('a large Secret is read back from the disk', async (t) => {
    await installation.sh('kubectl create secret generic large --from-file=text=large.yaml');
    t.equal(
      atob(await installation.field('secrets --field-selector=metadata.name=large', '..text')),
      await installation.sh('cat large.yaml'),
    );
  });

  await t.test('lists come as protobuf, and the use of seats and of the memory budget is shown', async (t) => {
    const list = `${curl('/api/v1/namespaces')} -H 'accept: application/vnd.kubernetes.protobuf'`;
    t.match(await installation.sh(list), /^k8s\0[^]*NamespaceList[^]*kube-system/u);
    t.match(await installation.sh(curl('/debug/api_priority_and_fairness/dump_requests')), /^exempt, +exempt,/mu);
    t.match(await installation.sh('naru status 2>&1'), /^memory budget: objects use /mu);
  });

  await t.test('kubectl reads both versions of OpenAPI', async (t) => {
    for (const output of ['plaintext', 'plaintext-openapiv2'])
      t.match(await installation.sh(`kubectl explain pods.spec.nodeName --output=${output}`), /nodeName <string>/u);
  });
}
