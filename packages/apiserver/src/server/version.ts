import { gitVersion, kubernetesRelease } from '@naru/component';

/** The bundle's source commit, from `git describe --dirty`. Undefined when running from source or when built without git. */
declare const NARU_COMMIT: string | undefined;
const [commit = '', dirty] = typeof NARU_COMMIT === 'string' ? NARU_COMMIT.split('-') : [];

/** Builds the `/version` response, which reports the implemented Kubernetes version. */
export function versionDocument(): object {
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
