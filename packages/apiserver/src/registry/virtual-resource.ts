import type { Resource, Stored, UnstructuredObject } from '@naru/api';
import type { UserInfo } from '../authentication/authenticator.ts';

export interface VirtualRequest {
  readonly user: UserInfo;
  /** Empty for cluster-scoped resources. */
  readonly namespace: string;
  readonly dryRun: boolean;
  readonly nowMs: number;
  readonly signal?: AbortSignal;
  /** Adds an annotation to the audit event. */
  annotate?(key: string, value: string): void;
  /** Sends the client a warning. */
  readonly warn?: (message: string) => void;
}

/** A resource that is computed and never stored. */
export interface VirtualResource {
  readonly resource: Resource;
  /** Implemented by review resources such as SubjectAccessReview. The response has status 201. */
  create?(object: UnstructuredObject, request: VirtualRequest): Promise<UnstructuredObject>;
  /** Implemented by readable resources such as ComponentStatus. */
  list?(): Promise<readonly UnstructuredObject[]>;
}

/** A create-only subresource that is computed and never stored, such as `serviceaccounts/token`. The response has status 201. */
export interface VirtualSubresource {
  readonly parent: Resource;
  readonly subresource: string;
  applyDefaults(object: UnstructuredObject): void;
  /** `parent` is the stored object. */
  create(
    parent: Stored<UnstructuredObject>,
    object: UnstructuredObject,
    request: VirtualRequest,
  ): Promise<UnstructuredObject>;
}
