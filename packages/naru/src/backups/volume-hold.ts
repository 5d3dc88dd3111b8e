/** What makes the copy of a running pod's volumes consistent, for a repository and for a tar archive alike. */
import {
  backupAnnotations,
  claimReferencesOf,
  formatGoDuration,
  keyOf,
  namespaceOf,
  parseGoDurationMs,
  persistentVolumeClaims,
  pods,
  type Pod,
} from '@naru/api';
import { listAll, type Client } from '@naru/client';
import { messageOf } from '@naru/component';
import type { boundClaims } from '../health/claims.ts';
import type { NodeSession } from './node-session.ts';

/** Below the 15 s for which Kubernetes' leader election keeps a Lease. */
const PAUSE_LIMIT = '10s';

export type AnnotatedClaim = ReturnType<typeof boundClaims>[number] & {
  readonly annotations: Readonly<Record<string, string>>;
};

export const volumeNameOf = ({ volume }: Pick<AnnotatedClaim, 'volume'>): string => volume.metadata.name ?? '';

/** The claims of a pod that has a node and has not ended, as NAMESPACE/NAME. */
export const claimsInUse = (pod: Pod): readonly string[] =>
  !pod.spec?.nodeName || ['Succeeded', 'Failed'].includes(pod.status?.phase ?? '')
    ? []
    : claimReferencesOf(pod).map(({ claimName }) => `${namespaceOf(pod)}/${claimName}`);

/** Leaves out the claims that have been deleted. */
export async function withAnnotations(
  client: Client,
  claims: ReturnType<typeof boundClaims>,
): Promise<readonly AnnotatedClaim[]> {
  if (claims.length === 0) return [];
  const { items } = await listAll(client, persistentVolumeClaims, {});
  const byName = new Map(items.map((each) => [keyOf(each), each.metadata]));
  return claims.flatMap((claim) => {
    const { uid, annotations = {} } = byName.get(claim.name) ?? {};
    return uid === claim.volume.spec?.claimRef?.uid ? { ...claim, annotations } : [];
  });
}

/** Groups the claims that share a pod, such as a database's tables and its log. Those must be copied at the same moment. */
export async function groupByPods<T extends AnnotatedClaim>(client: Client, claims: readonly T[]): Promise<T[][]> {
  const groups = new Map(claims.map((claim) => [claim.name, [claim]]));
  for (const pod of claims.length < 2 ? [] : (await listAll(client, pods, {})).items) {
    const merged = [...new Set(claimsInUse(pod).flatMap((name) => groups.get(name) ?? []))];
    for (const { name } of merged) groups.set(name, merged);
  }
  return [...new Set(groups.values())];
}

/** The lowest limit that one of the claims sets. @throws Error if one is invalid */
function pauseLimitOf(claims: readonly AnnotatedClaim[]): number {
  const { pauseLimit } = backupAnnotations;
  const texts = claims.flatMap(({ annotations }) => annotations[pauseLimit] ?? []);
  const limits = (texts.length > 0 ? texts : [PAUSE_LIMIT]).map((text) => parseGoDurationMs(text) ?? -1);
  if (Math.min(...limits) < 0) throw new Error(`the annotation ${pauseLimit} must be a duration, such as 30s`);
  return Math.min(...limits);
}

export const CHANGED = 'files changed during the copy';

export interface Consistency {
  /** How the copy was taken, unless the volumes were idle. */
  readonly method?: string | undefined;
  /** Why it is not consistent. */
  readonly problem?: string | undefined;
}

export const describeConsistency = ({ method, problem }: Consistency): readonly string[] => [
  ...(method === undefined ? [] : [method]),
  ...(problem === undefined ? [] : [`not consistent: ${problem}`]),
];

/** The pods of one group of claims during its copy. The end of the session releases them too. */
export class VolumeHold {
  readonly limitMs: number;
  readonly #session: NodeSession;
  #pods = { hooked: 0, others: 0 };
  #whyNotPaused: string | undefined;

  private constructor(session: NodeSession, limitMs: number) {
    [this.#session, this.limitMs] = [session, limitMs];
  }

  /** Runs the pre-backup hooks. @throws Error if one fails */
  static async begin(session: NodeSession, claims: readonly AnnotatedClaim[]): Promise<VolumeHold> {
    const hold = new VolumeHold(session, pauseLimitOf(claims));
    hold.#pods = await session.call('runHooks', { claims: claims.map(({ name }) => name) });
    return hold;
  }

  /** Whether a pod without a hook may write to the volumes. */
  get needsPause(): boolean {
    return this.#pods.others > 0;
  }

  /** Pauses those pods, unless the copy would not end in time. @returns whether it has */
  async pause(expectedMs: number): Promise<boolean> {
    const { limitMs } = this;
    if (expectedMs > limitMs) this.#whyNotPaused = `a copy takes longer than ${this.#limit}`;
    else
      await this.#session
        .call('pause', { limitMs })
        .catch((error: unknown) => (this.#whyNotPaused = `the pods could not be paused: ${messageOf(error)}`));
    return this.#whyNotPaused === undefined;
  }

  /** Resumes the pods, and runs the post-backup hooks. @param hasChanged whether a file changed during the last copy */
  async end(hasChanged: boolean): Promise<Consistency> {
    const { pausedMs, hasExpired } = await this.#session.call('release', {});
    const hasHooks = this.#pods.hooked > 0;
    const pause = pausedMs > 0 ? [`paused for ${(pausedMs / 1000).toFixed(1)}s`] : [];
    const method = [...(hasHooks ? ['with hooks'] : []), ...pause].join(', ') || undefined;
    if (hasExpired) return { method, problem: `the last copy took longer than ${this.#limit}` };
    if (!hasChanged) return { method };
    if (this.#whyNotPaused !== undefined) return { method, problem: `files changed, and ${this.#whyNotPaused}` };
    // A pod with a hook keeps running, and the hook is responsible for its consistency.
    return hasHooks ? { method } : { method, problem: CHANGED };
  }

  get #limit(): string {
    return `the pause limit of ${formatGoDuration(this.limitMs)} (the claim's annotation ${backupAnnotations.pauseLimit})`;
  }
}
