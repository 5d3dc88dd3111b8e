import type { HttpResponse } from '@naru/component/http2';
import type { Registry } from 'prom-client';
import type { UserInfo } from '../authentication/authenticator.ts';
import type { RequestInfo } from '../request/request-info.ts';

/** The request attributes that a limiter needs. */
export interface LimitedRequest {
  readonly info: RequestInfo;
  readonly user: UserInfo;
  readonly query: URLSearchParams;
  readonly response: HttpResponse;
  /** Whether the request is a watch, a stream or a proxy request. */
  readonly longRunning: boolean;
}

/** Limits the number of concurrent requests. */
export interface RequestLimiter {
  /** Acquires capacity, waiting if necessary. Returns an idempotent release function. @throws TooManyRequests. */
  acquire(request: LimitedRequest): (() => void) | Promise<() => void>;
  /** The priority level and the flow, by which a request's long work shares the thread. */
  flowOf(user: UserInfo, info: RequestInfo): readonly [string, string];
}

export type RequestKind = 'mutating' | 'readOnly';

const readVerbs: ReadonlySet<string> = new Set(['get', 'head', 'list', 'options', 'watch']);

export function requestKindOf(verb: string): RequestKind {
  return readVerbs.has(verb) ? 'readOnly' : 'mutating';
}

/** The metrics that a limiter reports to. */
export interface LimiterMetrics {
  readonly registry: Registry;
  setInflight(kind: RequestKind, count: number): void;
}

/** Thrown when a limiter rejects a request because of overload. */
export class TooManyRequests extends Error {
  constructor() {
    super('Too many requests, please try again later.');
  }
}

/** Upstream's 429: plain text instead of a Status. */
export function writeTooManyRequests(response: HttpResponse, { message }: TooManyRequests): void {
  response.writeHead(429, {
    'content-type': 'text/plain; charset=utf-8',
    'x-content-type-options': 'nosniff',
    'retry-after': '1',
  });
  response.end(`${message}\n`);
}
