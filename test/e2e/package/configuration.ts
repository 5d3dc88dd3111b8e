import type { Files } from './installation.ts';
import type { OutsideServices } from './outside-services.ts';

/** The offset from the port base of the scheduler's HTTPS port. naru does not use it. */
export const SCHEDULER_PORT = 98;

/** The files and the flag of `naru up` that turn on the features that are off by default. */
export function configurationOf(
  { url, ca, resolver }: OutsideServices,
  portBase: number,
): { readonly files: Files; readonly flag: string } {
  const webhook = (path: string): object => ({
    apiVersion: 'v1',
    kind: 'Config',
    clusters: [{ name: 'c', cluster: { server: url + path, 'certificate-authority-data': btoa(ca) } }],
    users: [{ name: 'u', user: {} }],
    contexts: [{ name: 'x', context: { cluster: 'c', user: 'u' } }],
    'current-context': 'x',
  });
  const files = {
    'apiserver.oidc-ca-file': ca,
    'apiserver.authentication-token-webhook-config-file': webhook('/authenticate'),
    'apiserver.authorization-webhook-config-file': webhook('/authorize'),
    'apiserver.encryption-provider-config': `
apiVersion: apiserver.config.k8s.io/v1
kind: EncryptionConfiguration
resources:
  - resources: [secrets]
    providers: [{ secretbox: { keys: [{ name: key1, secret: ${btoa('k'.repeat(32))} }] } }]`,
    'apiserver.audit-policy-file': `
apiVersion: audit.k8s.io/v1
kind: Policy
omitStages: [RequestReceived]
rules: [{ level: Metadata, users: ['oidc:ann'], verbs: [create], resources: [{ resources: [configmaps] }] }]`,
    'apiserver.admission-control-config-file': `
apiVersion: apiserver.config.k8s.io/v1
kind: AdmissionConfiguration
plugins:
  - name: PodSecurity
    configuration:
      apiVersion: pod-security.admission.config.k8s.io/v1
      kind: PodSecurityConfiguration
      defaults: { enforce: baseline }
      exemptions: { namespaces: [default] }`,
    'kubelet.config': `
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
failSwapOn: false
maxPods: 77`,
    'scheduler.config': `
apiVersion: kubescheduler.config.k8s.io/v1
kind: KubeSchedulerConfiguration
profiles:
  - schedulerName: default-scheduler
    pluginConfig: [{ name: NodeResourcesFit, args: { scoringStrategy: { type: MostAllocated } } }]
extenders:
  - { urlPrefix: '${url}', filterVerb: filter, nodeCacheCapable: true, enableHTTPS: true, tlsConfig: { caData: ${btoa(ca)} } }`,
  };
  const settings = [
    ...Object.keys(files).map((name) => `${name}=$PWD/${name}`),
    `apiserver.oidc-issuer-url=${url}`,
    'apiserver.oidc-client-id=naru',
    'apiserver.oidc-username-prefix=oidc:',
    'apiserver.oidc-groups-claim=groups',
    'apiserver.authorization-mode=Node,RBAC,Webhook',
    'apiserver.audit-log-path=$PWD/audit.log',
    `cluster-dns.forward=${resolver}`,
    `scheduler.secure-port=${portBase + SCHEDULER_PORT}`,
    'scheduler.bind-address=127.0.0.1',
    'kubelet.pod-manifest-path=$PWD/manifests',
  ];
  const staticPod = `
apiVersion: v1
kind: Pod
metadata: { name: static }
spec: { terminationGracePeriodSeconds: 0, containers: [{ name: main, image: host, command: [sleep, '3600'] }] }`;
  return { files: { ...files, 'manifests/static.yaml': staticPod }, flag: `--extra-config=${settings.join()}` };
}
