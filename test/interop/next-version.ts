/** naru serves a newer version than the oracle. These settings turn on the features that the oracle already has as alpha or beta. */

/** The kinds that have become stable, by resource: their group, and the version in which the oracle serves them. */
export const betaResources: Readonly<Record<string, readonly [group: string, version: string]>> = {
  clustertrustbundles: ['certificates.k8s.io', 'v1beta1'],
  podcertificaterequests: ['certificates.k8s.io', 'v1beta1'],
  devicetaintrules: ['resource.k8s.io', 'v1beta2'],
  storageversionmigrations: ['storagemigration.k8s.io', 'v1beta1'],
};

const gates = [
  'AllowUnsafeMalformedObjectDeletion',
  'ClusterTrustBundle',
  'ClusterTrustBundleProjection',
  'DRADeviceTaintRules',
  'HPAScaleToZero',
  'ManifestBasedAdmissionControlConfig',
  'MaxUnavailableStatefulSet',
  'PodCertificateRequest',
  'StorageVersionMigrator',
  'VolumeLimitScaling',
];

/** naru lacks these features, which would change the answers to other requests. */
const missingGates = ['ConstrainedImpersonation'];

export const nextVersionFlags = [
  `--feature-gates=${[...gates.map((gate) => `${gate}=true`), ...missingGates.map((gate) => `${gate}=false`)].join(',')}`,
  `--runtime-config=${Object.entries(betaResources)
    .map(([resource, [group, version]]) => `${group}/${version}/${resource}=true`)
    .join(',')}`,
];

export interface Translation {
  readonly toBeta: (text: string) => string;
  readonly toStable: (text: string) => string;
}

const same = (text: string): string => text;
export const noTranslation: Translation = { toBeta: same, toStable: same };

/** Rewrites a request for one of `betaResources` to the oracle's version, and the response back. */
export function translationOf(path: string): Translation {
  const [group, version] =
    path
      .split(/[/?]/u)
      .map((each) => betaResources[each])
      .find(Boolean) ?? [];
  if (version === undefined) return noTranslation;
  return {
    toBeta: (text) => text.replaceAll(`${group}/v1`, `${group}/${version}`),
    toStable: (text) => text.replaceAll(version, 'v1'),
  };
}
