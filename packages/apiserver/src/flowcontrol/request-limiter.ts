import type { ServerResponse } from 'node:http';
import type { Registry } from 'prom-client';
import type { UserInfo } from '../authentication/authenticator.ts';
import type { RequestInfo } from '../request/request-info.ts';

/** What of a request decides when it may go on. */
export interface LimitedRequest {
  readonly info: RequestInfo;
  readonly user: UserInfo;
  readonly query: URLSearchParams;
  readonly response: ServerResponse;
  /** It has no end of its own. */
  readonly longRunning: boolean;
}

/** Bounds how many requests are worked on at a time. */
export interface RequestLimiter {
  /** Takes a place, now or when there is one; returns what gives it back, once. @throws TooManyRequests. */
  acquire(request: LimitedRequest): (() => void) | Promise<() => void>;
}

export type RequestKind = 'mutating' | 'readOnly';

const readVerbs: ReadonlySet<string> = new Set(['get', 'head', 'list', 'options', 'watch']);

export function requestKindOf(verb: string): RequestKind {
  return readVerbs.has(verb) ? 'readOnly' : 'mutating';
}

/** Where a limiter shows what it has taken in. */
export interface LimiterMetrics {
  readonly registry: Registry;
  setInflight(kind: RequestKind, count: number): void;
}

/** The refusal of a server that has more to do than it can. */
export class TooManyRequests extends Error {
  constructor() {
    super('Too many requests, please try again later.');
  }
}

/** Upstream's 429: plain text instead of a Status. */
export function writeTooManyRequests(response: ServerResponse, { message }: TooManyRequests): void {
  response.writeHead(429, {
    'content-type': 'text/plain; charset=utf-8',
    'x-content-type-options': 'nosniff',
    'retry-after': '1',
  });
  response.end(`${message}\n`);
}
