import type { HttpRequest, HttpResponse } from '@naru/component/http2';
import type { LongWork } from '@naru/component';
import type { AuditEntry } from '../audit/auditor.ts';
import type { UserInfo } from '../authentication/authenticator.ts';
import type { RequestContext } from '../request/request-context.ts';
import type { TableConvertor } from '../registry/strategy.ts';
import type { GenericRegistry } from '../registry/generic-registry.ts';
import { apiVersionOf, newBadRequest, patchTypes } from '@naru/api';
import { FIELD_MANAGER_BYTES_MAX } from '@naru/api/rules';
import type { MediaType } from './negotiation/negotiation.ts';
import { mediaTypeOf, type RequestBody } from './negotiation/request-body.ts';
import type { RequestInfo } from '../request/request-info.ts';
import type { WaitTimer } from '../request/wait-timer.ts';
import type { ReadView } from './negotiation/version-view.ts';
import { writeOptionsOf } from './request-options.ts';
import type { Warnings } from './warnings.ts';

/** An authenticated and authorized request to the API. */
export interface ApiRequest {
  readonly info: RequestInfo;
  readonly query: URLSearchParams;
  readonly user: UserInfo;
  readonly raw: HttpRequest;
  readonly response: HttpResponse;
  readonly body: RequestBody | undefined;
  readonly mediaType: MediaType;
  readonly nowMs: number;
  /** Authorizes an additional verb on the same resource. @throws StatusError Forbidden. */
  authorize(verb: string): Promise<void>;
  /** Frees the request's seats in priority and fairness before its response ends. */
  readonly releaseSeats: () => void;
  /** Runs the request's long work within its flow's share of the thread. */
  readonly work: LongWork;
  /** The request's entry in the audit log. */
  readonly audit?: AuditEntry | undefined;
  readonly warnings: Warnings;
  /** Measures the waits that the latency SLI excludes. */
  readonly waits?: WaitTimer | undefined;
}

/** A request to a path outside `/api` and `/apis`. */
export type PathRequest = Pick<ApiRequest, 'info' | 'query' | 'raw' | 'response' | 'work'>;

export type ApiResponse =
  /** One object of a registry's kind, as JSON bytes. */
  | {
      readonly type: 'object';
      readonly code: number;
      readonly bytes: Buffer;
      readonly registry: GenericRegistry;
      readonly view?: ReadView | undefined;
    }
  /** Any other value, such as a Status, a Scale or a discovery document. */
  | {
      readonly type: 'value';
      readonly code: number;
      readonly value: unknown;
      readonly mediaType?: MediaType;
      readonly table?: TableConvertor | undefined;
    }
  /** The handler has written, or is writing, the response itself. */
  | { readonly type: 'streamed' };

/** Builds the registry's context for a request. @throws StatusError for invalid query parameters. */
export function requestContextOf(request: ApiRequest): RequestContext {
  const { info, query, user, nowMs, audit, raw } = request;
  const applies = info.verb === 'patch' && mediaTypeOf(raw.headers['content-type']) === patchTypes.apply;
  const { dryRun, fieldValidation, fieldManager } = writeOptionsOf(query, { verb: info.verb, applies });
  return {
    user,
    namespace: info.namespace,
    dryRun,
    fieldValidation,
    nowMs,
    fieldManager: {
      name: fieldManager === '' ? userAgentPrefix(raw.headers['user-agent'] ?? '') : fieldManager,
      subresource: info.subresource,
      apiVersion: apiVersionOf(info),
      applies,
    },
    ...(audit === undefined ? {} : { annotate: (key: string, value: string) => audit.annotate(key, value) }),
    waits: request.waits,
    warn: (message) => request.warnings.add(message),
  };
}

function userAgentPrefix(userAgent: string): string {
  const [prefix = ''] = userAgent.split('/', 1);
  if (prefix.length <= FIELD_MANAGER_BYTES_MAX && /^[ -~]*$/u.test(prefix)) return prefix;
  let name = '';
  let bytes = 0;
  for (const character of prefix.replaceAll(/\p{C}/gu, '')) {
    bytes += Buffer.byteLength(character);
    if (bytes > FIELD_MANAGER_BYTES_MAX) break;
    name += character;
  }
  return name;
}

/** The body of a request that must have one. @throws StatusError BadRequest. */
export function requiredBody(request: ApiRequest): RequestBody {
  if (request.body === undefined) throw newBadRequest('the request has no body');
  return request.body;
}
