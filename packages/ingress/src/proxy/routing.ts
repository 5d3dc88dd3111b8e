import type { Authentication } from '../basic-auth/basic-authenticator.ts';
import type { BackendTls } from '../plan/model/backend-tls.ts';
import type { AuthServer, BasicAuth } from '../plan/model/protection.ts';
import type { Backend, RequestAttributes, Route } from '../plan/model/route.ts';
import type { Endpoints } from '../plan/request/endpoints.ts';
import type { TlsClient } from './tls-client.ts';

/** Looks up routes and endpoints in the current cluster state. */
export interface Routing {
  /** Until this is true, every request gets 503. */
  readonly hasSynced: boolean;
  match(request: RequestAttributes): Route | undefined;
  /** A promise if a name has to be resolved. */
  endpoints(backend: Backend): Endpoints | undefined | Promise<Endpoints>;
  /** Checks an Authorization header. Without this method, routes with basic auth get 503. */
  authenticate?(rule: BasicAuth, authorization: string): Promise<Authentication>;
  /** Undefined if a certificate is missing or invalid. Without this method, routes with TLS settings get 503. */
  tlsClientFor?(tls: BackendTls): Promise<TlsClient | undefined>;
  /** Without this method, routes with such a server get 503. */
  authEndpoints?(server: AuthServer): Promise<Endpoints>;
}
