/** A valid object and invalid variants for each kind that has become stable since Kubernetes 1.35. */
import type { KindSample } from './kind-samples.ts';
import type { Json } from './request.ts';

export const ca = `-----BEGIN CERTIFICATE-----
MIIBODCB66ADAgECAhQn1rGAMn7l2nfenO/T6kuQNpADpzAFBgMrZXAwETEPMA0G
A1UEAwwGY29ycHVzMCAXDTI3MDEwNDE5MjU0MFoYDzIxMjYxMjExMTkyNTQwWjAR
MQ8wDQYDVQQDDAZjb3JwdXMwKjAFBgMrZXADIQAhmBLckhz3kpos+0GhTCs20E/z
CoGA6W1zHltt3Un15qNTMFEwHQYDVR0OBBYEFHiRrG/lNXTyHSWgD3aQMC7BHkmn
MB8GA1UdIwQYMBaAFHiRrG/lNXTyHSWgD3aQMC7BHkmnMA8GA1UdEwEB/wQFMAMB
Af8wBQYDK2VwA0EAVWJAg5W1+9aEUv57MJ87VrMl/Cigc88dZBj8pDDa4iWa0c+8
bCUAct+PW8Op7Dejyghl+SSlvQe24uuLcdzsBw==
-----END CERTIFICATE-----
`;
const leaf = `-----BEGIN CERTIFICATE-----
MIIBLjCB4aADAgECAhRoBOMXy2+kHrcKyfhp9IFS+z7HRTAFBgMrZXAwDzENMAsG
A1UEAwwEbGVhZjAgFw0yNzAxMDQxOTI1NDBaGA8yMTI2MTIxMTE5MjU0MFowDzEN
MAsGA1UEAwwEbGVhZjAqMAUGAytlcAMhACGYEtySHPeSmiz7QaFMKzbQT/MKgYDp
bXMeW23dSfXmo00wSzAdBgNVHQ4EFgQUeJGsb+U1dPIdJaAPdpAwLsEeSacwHwYD
VR0jBBgwFoAUeJGsb+U1dPIdJaAPdpAwLsEeSacwCQYDVR0TBAIwADAFBgMrZXAD
QQBunlGKdQ1d3B07++Dia6Fm5dSu/ynlTAZHhjClcaLQpbrU4niU3U+1pby7mRNA
lemxmkN9ymYLHPKLPsSiHK8D
-----END CERTIFICATE-----
`;
/** PKCS #10 requests. */
const ed25519 =
  'MIGOMEICAQAwDzENMAsGA1UEAwwEc3R1YjAqMAUGAytlcAMhACGYEtySHPeSmiz7QaFMKzbQT/MKgYDpbXMeW23dSfXmoAAwBQYDK2VwA0EAaC' +
  '2bq/nxyaCs0kdS2Dg1Xowu3SppbAJ0SqEVzLIUiMtMzsXPvW1p10hNtG6to4DWx90Z2meRr3trKec4MtlTDw==';
const p224 =
  'MIG3MGYCAQAwDzENMAsGA1UEAwwEc3R1YjBOMBAGByqGSM49AgEGBSuBBAAhAzoABLspZxwdVUMRVhzc4LsFKrNlaIRPhAf86jU2EBb/e9q987' +
  '7ru9d08/qCXaU0PrUsntMQJudJ4l6poAAwCgYIKoZIzj0EAwIDQQAwPgIdAOPKfqiF+C4uHFt7m4Xw8HtyYBaoSpXZa/o3DB0CHQDDGpfzh1rA' +
  'O0dT5vdVQJQ4vmB6ABuE8KFkC+q/';
const rsa1024 =
  'MIIBTjCBuAIBADAPMQ0wCwYDVQQDDARzdHViMIGfMA0GCSqGSIb3DQEBAQUAA4GNADCBiQKBgQC2A6EEdkys5cOsiqeL2rCfXeu6Dm+8VtKN7M' +
  'iWkLdSgr1INZhEN1s0CfniiUyCEa8HWbZ6QhPHcqe4wNUzMVRgUHrn0zcAO1FUzX/hoKZt1rVA40Cx9SWPjdoMdPnXsa/xPc/Els+K8yc7la36' +
  'lE2/X2CYLG3kLByZcpYlA/G9nwIDAQABoAAwDQYJKoZIhvcNAQELBQADgYEAb4u2IxHadb0KLtZnac2JIAO1HmwDDYoywMLKEJdYoqonqW5rgS' +
  'U39lUCHjvvHrLak7MtOJoMfL27bgyup2kcWsUqUs0guLgiquMizi58bW7Rc/hNXzc1QJi49Efr5rzTHYHkzVEfpX8Oeb9fG0AlEiM0dgrrZ6g5' +
  'iVWpEzOUn4s=';

const bundle = (trustBundle: string, signerName?: string): Json => ({ spec: { trustBundle, signerName } });
const request = (spec: Json = {}): Json => ({
  spec: {
    signerName: 'example.com/signer',
    podName: 'p',
    podUID: 'pod',
    serviceAccountName: 'default',
    serviceAccountUID: 'account',
    nodeName: 'n',
    nodeUID: 'node',
    stubPKCS10Request: ed25519,
    ...spec,
  },
});
const conditions = (type: string): Json => ({
  conditions: [{ type, status: 'True', reason: 'Because', message: '', lastTransitionTime: '2020-01-01T00:00:00Z' }],
});
const taint = { key: 'example.com/broken', effect: 'NoSchedule', timeAdded: '2020-01-01T00:00:00Z' };
const admission = { apiVersion: 'admissionregistration.k8s.io/v1', namespace: '' };
const resourceRules = [
  { apiGroups: ['none.example.com'], apiVersions: ['v1'], operations: ['CREATE'], resources: ['things'] },
];

export const promotedSamples: readonly KindSample[] = [
  {
    ...admission,
    kind: 'MutatingAdmissionPolicy',
    resource: 'mutatingadmissionpolicies',
    object: {
      spec: {
        matchConstraints: { resourceRules },
        reinvocationPolicy: 'Never',
        mutations: [{ patchType: 'JSONPatch', jsonPatch: { expression: '[JSONPatch{op: "remove", path: "/a"}]' } }],
      },
    },
    change: { spec: { failurePolicy: 'Ignore' } },
  },
  {
    ...admission,
    kind: 'MutatingAdmissionPolicyBinding',
    resource: 'mutatingadmissionpolicybindings',
    object: { spec: { policyName: 'none', paramRef: { name: 'p', parameterNotFoundAction: 'Allow' } } },
    change: { spec: { policyName: 'other' } },
  },
  {
    apiVersion: 'certificates.k8s.io/v1',
    kind: 'ClusterTrustBundle',
    resource: 'clustertrustbundles',
    namespace: '',
    object: bundle(ca),
    change: bundle(`# A comment.\n${ca}`),
    bad: {
      'no certificate': bundle('text'),
      'a certificate twice': bundle(ca + ca),
      'a certificate that is no CA': bundle(ca + leaf),
      'a block of another type': bundle(ca.replaceAll('CERTIFICATE', 'PUBLIC KEY')),
      'a block with headers': bundle(ca.replace('\n', '\nA: b\n\n')),
      'a block that is no certificate': bundle('-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n'),
      "a name without its signer's": bundle(ca, 'example.com/signer'),
      'a signer without a domain': bundle(ca, 'Example/a_b'),
    },
    badChanges: { signer: { spec: { signerName: 'example.com/signer' } } },
  },
  {
    apiVersion: 'certificates.k8s.io/v1',
    kind: 'PodCertificateRequest',
    resource: 'podcertificaterequests',
    object: request(),
    change: { metadata: { labels: { changed: 'yes' } } },
    subresources: ['status'],
    status: conditions('Denied'),
    bad: {
      'a lifetime below an hour': request({ maxExpirationSeconds: 3599 }),
      "two days from one of Kubernetes' signers": request({
        signerName: 'kubernetes.io/a',
        maxExpirationSeconds: 172_800,
      }),
      'an annotation without a domain': request({ unverifiedUserAnnotations: { a: 'b' } }),
      'a stub that is no request': request({ stubPKCS10Request: 'AAAA' }),
      'a wrong signature': request({ stubPKCS10Request: ed25519.replace('c3R1Y', 'c3R1Z') }),
      'a key on P-224': request({ stubPKCS10Request: p224 }),
      'a short RSA key': request({ stubPKCS10Request: rsa1024 }),
    },
  },
  {
    apiVersion: 'resource.k8s.io/v1',
    kind: 'DeviceTaintRule',
    resource: 'devicetaintrules',
    namespace: '',
    object: { spec: { deviceSelector: { driver: 'gpu.example.com' }, taint } },
    change: { spec: { taint: { effect: 'NoExecute' } } },
    subresources: ['status'],
    status: conditions('EvictionInProgress'),
    bad: {
      'an unknown effect': { spec: { taint: { ...taint, effect: 'PreferNoSchedule' } } },
      'an invalid selector': { spec: { taint, deviceSelector: { driver: '', pool: 'A', device: 'a.b' } } },
    },
  },
  {
    apiVersion: 'storagemigration.k8s.io/v1',
    kind: 'StorageVersionMigration',
    resource: 'storageversionmigrations',
    namespace: '',
    object: { spec: { resource: { group: 'apps', resource: 'deployments' } } },
    change: { metadata: { labels: { changed: 'yes' } } },
    subresources: ['status'],
    status: { resourceVersion: '7', ...conditions('Running') },
    bad: { 'an invalid resource': { spec: { resource: { group: 'A', resource: '1' } } } },
  },
];
