import type { FieldValidation } from '@naru/api';
import type { UserInfo } from '../authentication/authenticator.ts';
import type { WaitTimer } from './wait-timer.ts';

/** How to treat unknown and duplicate fields (the `fieldValidation` parameter). */

/** The field manager that owns the fields set by a write. */
export interface FieldManager {
  readonly name: string;
  /** The subresource written to; '' for the main resource. */
  readonly subresource: string;
  /** The API version that the client writes. Default: the object's version. */
  readonly apiVersion?: string;
  /** For a write to the scale subresource, the field names that lead to the object's replicas. */
  readonly replicasPath?: readonly string[];
  /** True for server-side apply, where the object's managedFields are already computed. */
  readonly applies: boolean;
}

/** The field manager of the API server's own writes. */
export function ownFieldManager(subresource: string): FieldManager {
  return { name: 'kube-apiserver', subresource, applies: false };
}

/** The request attributes that the registry needs. */
export interface RequestContext {
  readonly user: UserInfo;
  /** Empty for cluster-scoped resources. */
  readonly namespace: string;
  readonly dryRun: boolean;
  readonly fieldValidation: FieldValidation;
  /** Time of the request in milliseconds since the epoch. */
  readonly nowMs: number;
  /** If undefined, the write leaves managedFields unchanged. */
  readonly fieldManager?: FieldManager;
  /** Measures the waits that the latency SLI excludes. */
  readonly waits?: WaitTimer | undefined;
  /** Adds an annotation to the audit event. */
  annotate?(key: string, value: string): void;
  /** Adds a Warning header. */
  warn(message: string): void;
}

/** The user of the API server's own requests. */
export const LOOPBACK_USER = 'system:apiserver';
const loopbackUser: UserInfo = { name: LOOPBACK_USER, groups: ['system:masters', 'system:authenticated'] };

/** The context of the API server's own requests. `subresource` is '' for the main resource. */
export function loopbackContext(namespace: string, nowMs: number, subresource = ''): RequestContext {
  return {
    user: loopbackUser,
    namespace,
    dryRun: false,
    fieldValidation: 'Ignore',
    nowMs,
    fieldManager: ownFieldManager(subresource),
    warn: () => undefined,
  };
}
