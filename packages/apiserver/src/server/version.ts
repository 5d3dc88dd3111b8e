import { gitVersion, kubernetesRelease } from '@naru/component';

/** Of the sources that a bundle was made of, as `git describe --dirty` says it. Unknown where sources run, or there is no git. */
declare const NARU_COMMIT: string | undefined;
const [commit = '', dirty] = typeof NARU_COMMIT === 'string' ? NARU_COMMIT.split('-') : [];

/** `/version`: the Kubernetes version whose API this is. */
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
