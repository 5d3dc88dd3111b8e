/** naru's own version. A test checks that it equals the one in the root package.json. */
export const naruVersion = '0.6.0';

/** The Kubernetes minor release whose API naru implements. */
export const kubernetesRelease = { major: '1', minor: '37' } as const;

export const kubernetesVersion = `v${kubernetesRelease.major}.${kubernetesRelease.minor}.0`;

/** The version that `/version` and each Node report. */
export const gitVersion = `${kubernetesVersion}+naru.${naruVersion}`;

/** The bundle's source commit, with `-dirty` if the working tree was modified. Undefined when running from source, '' without git. */
declare const NARU_COMMIT: string | undefined;

/** What `/version` and `kubernetes_build_info` report. */
export function buildInfo(): Readonly<Record<string, string>> {
  const [commit = '', dirty] = typeof NARU_COMMIT === 'string' ? NARU_COMMIT.split('-') : [];
  return {
    ...kubernetesRelease,
    gitVersion,
    gitCommit: commit,
    gitTreeState: dirty ?? 'clean',
    buildDate: '1970-01-01T00:00:00Z',
    goVersion: '',
    compiler: `node ${process.versions.node}`,
    platform: `${process.platform}/${process.arch === 'x64' ? 'amd64' : process.arch}`,
  };
}
