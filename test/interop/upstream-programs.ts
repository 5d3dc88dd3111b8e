import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { machineLimits } from '../../scripts/machine-limits.ts';
import { ensureKubernetes } from '../../scripts/programs.ts';

/** The folder of Kubernetes' own control plane and node programs; undefined: they cannot be had here. */
const programs = await ensureKubernetes();
/** Where the conformance tests of Kubernetes 1.20 are, which somebody has built before: CONFORMANCE names the folder. */
const conformance = process.env['CONFORMANCE'] ?? '/opt/conformance';

/** Why a test that needs Kubernetes' own programs cannot run here; false: it can. */
export const withoutUpstream = programs === undefined && "there is no micromamba that fetches Kubernetes' own programs";

/** The path of one of them. */
export function upstreamProgram(name: string): string {
  return join(programs ?? '', name);
}

/** The path of what belongs to the conformance tests, there or not. */
export function conformanceFile(name: string): string {
  return join(conformance, name);
}

/** Why a test that needs `names` of them cannot run here; false: it can. */
export function missingConformance(...names: readonly string[]): string | false {
  return !names.every((name) => existsSync(conformanceFile(name))) && machineLimits.conformance;
}
