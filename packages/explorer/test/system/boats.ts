/** The manifests of boat-operator.ts, and `naru explore` as a process. */
import { join } from 'node:path';
import { componentMain, runProgram, type Result } from '@naru/testkit';
import type { Test } from '@naru/testkit/tap';

export const DEFINITION = `
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: { name: boats.example.com }
spec:
  group: example.com
  scope: Namespaced
  names: { kind: Boat, plural: boats }
  versions:
    - name: v1
      served: true
      storage: true
      schema:
        openAPIV3Schema:
          type: object
          properties:
            spec:
              type: object
              required: [size, hull]
              properties:
                size: { type: integer }
                hull: { type: integer, x-kubernetes-validations: [{ rule: self == oldSelf }] }
                lit: { type: boolean }
                note: { type: string }
---`;

export const boatOf = (spec: string): string =>
  `{ apiVersion: example.com/v1, kind: Boat, metadata: { name: one }, spec: { hull: 7, ${spec} } }`;

export const deploymentOf = (name: string): string => `
apiVersion: apps/v1
kind: Deployment
metadata: { name: ${name} }
spec:
  selector: { matchLabels: { app: ${name} } }
  template:
    metadata: { labels: { app: ${name} } }
    spec:
      containers: [{ name: main, image: ${name}, volumeMounts: [{ name: certs, mountPath: /naru-certs }] }]
      volumes: [{ name: certs, secret: { secretName: serving, optional: true } }]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: { name: ${name} }
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: cluster-admin }
subjects: [{ kind: ServiceAccount, name: default, namespace: default }]
---`;

export const WEBHOOK = `${deploymentOf('webhook')}
apiVersion: v1
kind: Service
metadata: { name: webhook }
spec: { selector: { app: webhook }, ports: [{ port: 443, targetPort: 9443 }] }
---
{ apiVersion: cert-manager.io/v1, kind: Issuer, metadata: { name: own }, spec: { selfSigned: {} } }
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata: { name: serving }
spec: { secretName: serving, dnsNames: [webhook.default.svc], issuerRef: { name: own } }
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata: { name: boats, annotations: { cert-manager.io/inject-ca-from: default/serving } }
webhooks:
  - name: boats.example.com
    admissionReviewVersions: [v1]
    sideEffects: None
    clientConfig: { service: { namespace: default, name: webhook } }
    rules: [{ apiGroups: [example.com], apiVersions: [v1], operations: [CREATE], resources: [boats] }]
---`;

export const commandOf = (...args: readonly string[]): string[] => [
  process.execPath,
  join(import.meta.dirname, 'boat-operator.ts'),
  ...args,
];

async function run(cwd: string, [program = '', ...args]: readonly string[]): Promise<Result> {
  return await runProgram(program, args, { cwd, env: { ...process.env, TMPDIR: cwd }, allowFailure: true });
}

/** The directory must have `install.yaml`. */
export const explore = async (cwd: string, ...args: readonly string[]): Promise<Result> =>
  await run(cwd, [process.execPath, componentMain('naru'), 'explore', '--install=install.yaml', ...args]);

/** Runs the first replay command of an output. */
export const replay = async (cwd: string, { stdout }: Result): Promise<Result> =>
  await run(cwd, ['sh', '-c', /^ {2}replay: (.*)$/mu.exec(stdout)?.[1] ?? 'echo no replay; exit 9']);

/** Explores a controller with this bug from one sample. */
export async function exploreSample(t: Test, bug: string, ...flags: readonly string[]): Promise<Result> {
  const cwd = t.testdir({ 'install.yaml': DEFINITION, 'boat.yaml': boatOf('size: 1, lit: false, note: new') });
  const all = ['--nodes=0', '--patience=700ms', '--faults=restart', ...flags];
  return await explore(cwd, 'boat.yaml', ...all, '--', ...commandOf('controller', bug));
}
