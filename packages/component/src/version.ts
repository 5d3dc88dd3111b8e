/** naru's own version. A test checks that it equals the one in the root package.json. */
export const naruVersion = '0.3.0';

/** The Kubernetes minor release whose API naru implements. */
export const kubernetesRelease = { major: '1', minor: '36' } as const;

export const kubernetesVersion = `v${kubernetesRelease.major}.${kubernetesRelease.minor}.0`;

/** The version that `/version` and each Node report. */
export const gitVersion = `${kubernetesVersion}+naru.${naruVersion}`;
