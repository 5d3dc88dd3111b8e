import { join } from 'node:path';
import { ensureKubernetes } from '../../scripts/programs.ts';

/** The directory of Kubernetes' own control plane and node programs; undefined: they cannot be had here. */
const programs = await ensureKubernetes();

/** Why a test that needs Kubernetes' own programs cannot run here; false: it can. */
export const withoutUpstream = programs === undefined && "there is no micromamba that fetches Kubernetes' own programs";

/** The path of one of them. */
export function upstreamProgram(name: string): string {
  return join(programs ?? '', name);
}
