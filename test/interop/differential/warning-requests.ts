/** Dry runs whose warnings the field walk does not reach, because they depend on annotations or on several fields. */
import { generateKeyPairSync } from 'node:crypto';
import { NAMESPACE } from './kind-samples.ts';
import { ca } from './promoted-samples.ts';
import type { CorpusRequest, Json } from './request.ts';

function create(name: string, resource: string, object: Json, annotations: Json = {}): CorpusRequest {
  return {
    name: `warnings: ${name}`,
    method: 'POST',
    path: `/${resource.replace('/-/', `/namespaces/${NAMESPACE}/`)}?dryRun=All`,
    body: () => ({ metadata: { name: 'warned', annotations }, ...object }),
  };
}

const tls = (name: string, cert: string, key: string): CorpusRequest => ({
  ...create(`a TLS Secret with ${name}`, 'api/v1/-/secrets', {
    type: 'kubernetes.io/tls',
    stringData: { 'tls.crt': cert, 'tls.key': key },
  }),
  part: ['type'],
});
const pem = { type: 'pkcs8', format: 'pem' } as const;
const ed25519 = generateKeyPairSync('ed25519').privateKey.export(pem).toString();
const p256 = generateKeyPairSync('ec', { namedCurve: 'P-256' }).privateKey.export(pem).toString();
const block = (type: string): string => `-----BEGIN ${type}-----\nAAAA\n-----END ${type}-----\n`;

const zone = 'failure-domain.beta.kubernetes.io/zone';
const matchExpressions = [{ key: zone, operator: 'In', values: ['a'] }];
const betaClass = { 'volume.beta.kubernetes.io/storage-class': 'a' };
const accessModes = ['ReadWriteOnce'];
const containers = [{ name: 'c', image: 'i' }];
const sources = [
  { clusterTrustBundle: { name: 'b', path: 'a' } },
  {
    podCertificate: {
      signerName: 'example.com/s',
      keyType: 'ED25519',
      keyPath: 'a/key',
      credentialBundlePath: 'a/key/b',
      certificateChainPath: 'a/chain',
    },
  },
];
const backend = { service: { name: 's', port: { number: 80 } } };

export const warningRequests: readonly CorpusRequest[] = [
  tls('no PEM', 'a', 'a'),
  tls('its files switched', ed25519, ca),
  tls('another block as the certificate', block('A') + block('B'), ed25519),
  tls('no key', ca, 'a'),
  tls('the certificate twice', ca, ca),
  tls('another block as the key', ca, block('A')),
  tls('a malformed certificate', block('CERTIFICATE'), ed25519),
  tls('a malformed key', ca, block('PRIVATE KEY')),
  tls('a key of another type', ca, p256),
  tls('another key', ca, ed25519),
  create(
    'the class annotation',
    'apis/networking.k8s.io/v1/-/ingresses',
    { spec: { defaultBackend: backend } },
    { 'kubernetes.io/ingress.class': 'a' },
  ),
  create(
    'topology hints',
    'api/v1/-/services',
    { spec: { clusterIP: 'None' } },
    { 'service.kubernetes.io/topology-aware-hints': 'auto' },
  ),
  create('mountable Secrets', 'api/v1/-/serviceaccounts', {}, { 'kubernetes.io/enforce-mountable-secrets': 'true' }),
  create(
    'a claim',
    'api/v1/-/persistentvolumeclaims',
    { spec: { accessModes, resources: { requests: { storage: '1' }, limits: { storage: '1500m' } } } },
    betaClass,
  ),
  create(
    'a volume',
    'api/v1/persistentvolumes',
    {
      spec: {
        accessModes,
        capacity: { storage: '1' },
        nfs: { server: 's', path: '/a' },
        nodeAffinity: { required: { nodeSelectorTerms: [{ matchExpressions }] } },
      },
    },
    { ...betaClass, 'volume.beta.kubernetes.io/mount-options': 'ro' },
  ),
  create('requests above limits', 'api/v1/-/resourcequotas', {
    spec: { hard: { cpu: '2', 'limits.cpu': '1', 'requests.memory': '2Gi', 'limits.memory': '1Gi' } },
  }),
  create('an address', 'api/v1/-/endpoints', {
    subsets: [{ notReadyAddresses: [{ ip: '2001:DB8::1' }], ports: [{ port: 1 }] }],
  }),
  create('a RuntimeClass', 'apis/node.k8s.io/v1/runtimeclasses', {
    handler: 'a',
    scheduling: { nodeSelector: { [zone]: 'a' } },
  }),
  create('a StorageClass', 'apis/storage.k8s.io/v1/storageclasses', {
    provisioner: 'a',
    allowedTopologies: [{ matchLabelExpressions: [{ key: zone, values: ['a'] }] }],
  }),
  create('a capacity', 'apis/storage.k8s.io/v1/-/csistoragecapacities', {
    storageClassName: 'a',
    nodeTopology: { matchExpressions, matchLabels: { [zone]: 'a' } },
  }),
  create('a driver in upper case', 'apis/resource.k8s.io/v1/resourceslices', {
    spec: { driver: 'A.example.com', allNodes: true, pool: { name: 'p', resourceSliceCount: 1 } },
  }),
  create('overlapping certificates', 'api/v1/-/podtemplates', {
    template: { spec: { containers, volumes: [{ name: 'v', projected: { sources } }] } },
  }),
  create('a large indexed Job', 'apis/batch/v1/-/jobs', {
    spec: {
      completionMode: 'Indexed',
      completions: 100_001,
      parallelism: 10_001,
      template: { spec: { containers, restartPolicy: 'Never' } },
    },
  }),
  ...['validatingwebhookconfigurations', 'validatingadmissionpolicybindings'].map((resource) =>
    create(`a reserved name of ${resource}`, `apis/admissionregistration.k8s.io/v1/${resource}`, {
      metadata: { name: 'a.static.k8s.io' },
      ...(resource.endsWith('bindings') && { spec: { policyName: 'a', validationActions: ['Deny'] } }),
    }),
  ),
];
