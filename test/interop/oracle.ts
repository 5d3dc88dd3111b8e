/** The Kubernetes release that the API's recordings come from. No registry has its programs, so they are taken from a directory. */
import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { machineLimits } from '../../scripts/machine-limits.ts';

export const ORACLE_VERSION = '1.36.2';

const dir = process.env['NARU_UPSTREAM_DIR'] ?? '';

/** Why a live comparison cannot run here; false: it can. */
export const withoutOracle = dir === '' && machineLimits.oracle;

/** The path of one of its programs. @throws Error if the directory has another version */
export function oracleProgram(name: 'kube-apiserver' | 'kube-controller-manager' | 'kubectl'): string {
  const program = join(dir, name);
  const version = execFileSync(program, name === 'kubectl' ? ['version', '--client'] : ['--version']).toString();
  if (!version.split(/\s/u).includes(`v${ORACLE_VERSION}`))
    throw new Error(`${program} is not v${ORACLE_VERSION}: ${version.trim()}`);
  return program;
}
