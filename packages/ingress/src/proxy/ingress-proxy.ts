/** The reverse proxy: routes each client request and picks an endpoint for it. */
import type { IncomingMessage } from 'node:http';
import type { Socket } from 'node:net';
import type { Cidr } from '@naru/api';
import { upgradeResponse, type Logger } from '@naru/component';
import type { IngressMetrics } from '../metrics.ts';
import { isInRanges } from '../plan/model/protection.ts';
import type { Ports, RequestAttributes, Route } from '../plan/model/route.ts';
import { readForwarded, redirectsInLoop } from '../plan/request/forwarded.ts';
import type { RequestLimiter } from '../plan/request/request-limiter.ts';
import { RetriableError } from './attempt.ts';
import type { EndpointPools } from './endpoint-pools.ts';
import { Exchange } from './exchange.ts';
import { TRIES_MAX } from './limits.ts';
import { ProxyError, type ClientResponse } from './proxy-error.ts';
import { RequestFilters, serviceNameOf, type Target } from './request-filters.ts';
import {
  forwardedOf,
  hostOf,
  listenerOf,
  peerAddress,
  resolveTarget,
  setForwarded,
  type ClientRequest,
} from './request-target.ts';
import type { Routing } from './routing.ts';
import { upgradeOffer } from './upgrade.ts';

interface IngressProxyOptions {
  readonly routing: Routing;
  readonly pools: EndpointPools;
  /** Shared by all listeners. */
  readonly limiter: RequestLimiter;
  readonly metrics: IngressMetrics;
  readonly random: () => number;
  readonly logger: Logger;
  /** Whether to log each request. */
  readonly accessLog: boolean;
  /** The value of X-Forwarded-Port; defaults to the listener's port. */
  readonly publicPort?: number | undefined;
  /** Becomes the `ports` of each request. */
  readonly ports?: (() => Ports) | undefined;
  /** The proxies whose X-Forwarded-For and X-Forwarded-Proto count. Default: none. */
  readonly trustedProxies?: readonly Cidr[] | undefined;
  /** Whether kube-proxy may forward any client from this address. Such a peer is never trusted. */
  readonly hidesClients?: (peer: string) => boolean;
}

interface Served {
  readonly client: string;
  readonly method: string | undefined;
  readonly host: string;
  readonly url: string | undefined;
  readonly status: number;
  readonly isWhole: boolean;
  readonly ms: number;
  readonly ingress: string | undefined;
  /** Set if nginx or HAProxy has forwarded the request itself. */
  readonly proxy?: string;
}

export class IngressProxy {
  readonly #options: IngressProxyOptions;
  readonly #filters: RequestFilters;

  constructor(options: IngressProxyOptions) {
    this.#options = options;
    this.#filters = new RequestFilters(options);
  }

  readonly request = (request: ClientRequest, response: ClientResponse): void =>
    this.#serve(request, response, undefined);

  /** Serves an upgrade request like any other. Only the backend's 101 response turns the connection into a tunnel. */
  readonly upgrade = (request: IncomingMessage, socket: Socket, head: Buffer): void => {
    if (head.length > 0) socket.unshift(head);
    const response = upgradeResponse(request, socket);
    socket.on('drain', () => response.emit('drain'));
    this.#serve(request, response, upgradeOffer(request));
  };

  /** Counts and logs a finished request. */
  record(served: Served): void {
    const { metrics, logger, accessLog } = this.#options;
    const { ingress = '', status, isWhole, ms } = served;
    metrics.observe({ ingress, status: isWhole ? status : 499 }, ms / 1000);
    if (accessLog) logger.info({ ...served, isWhole: isWhole && undefined, ms: Math.round(ms * 10) / 10 }, 'request');
  }

  /** The error boundary of a request. */
  #serve(request: ClientRequest, response: ClientResponse, upgrade: string | undefined): void {
    const { pools, publicPort, trustedProxies = [], hidesClients, logger } = this.#options;
    const exchange = new Exchange({ request, response, upgrade, pools, publicPort });
    // Read the client address early; it is unavailable after the connection closes.
    const peer = peerAddress(request);
    const { isBackup = false } = listenerOf(request);
    if (!isBackup && isInRanges(trustedProxies, peer) && hidesClients?.(peer) !== true)
      setForwarded(request, readForwarded(peer, request.headers, trustedProxies));
    const client = forwardedOf(request)?.client ?? peer;
    let route: Route | undefined;
    response.on('error', () => exchange.abort());
    response.once('close', () => {
      exchange.close();
      if (isBackup) return;
      const { method, url } = request;
      const { isComplete: isWhole, elapsedMs: ms } = exchange;
      this.record({
        client,
        method,
        host: hostOf(request),
        url,
        status: response.statusCode,
        isWhole,
        ms,
        ingress: route?.ingress,
      });
    });
    const onClose = (listener: () => void): void =>
      exchange.isClosed ? listener() : void response.once('close', listener);
    const serve = async (): Promise<void> => {
      const attributes = this.#attributesOf(request);
      const { routing } = this.#options;
      route = routing.match(attributes);
      // The redirect is meant to lead to the routes of a Gateway's HTTPS listener.
      if (route !== undefined && redirectsInLoop(route, attributes))
        route = routing.match({ ...attributes, isEncrypted: true });
      if (route === undefined) throw new ProxyError(404, 'no Ingress or HTTPRoute matches this host and path');
      const decided = this.#filters.apply(route, {
        request: attributes,
        response,
        client: isBackup ? '' : client,
        peer: isBackup ? '' : peer,
        onClose,
      });
      const target = decided instanceof Promise ? await decided : decided;
      if (target === undefined) return;
      route = target.route;
      await this.#tryEndpoints(target, exchange);
    };
    serve()
      .catch((error: unknown) => exchange.fail(this.#toProxyError(error, route)))
      .catch((error: unknown) => {
        logger.error({ err: error, ingress: route?.ingress }, 'failed to send an error response');
        exchange.abort();
      });
  }

  #toProxyError(error: unknown, route: Route | undefined): ProxyError {
    const { logger } = this.#options;
    if (!(error instanceof ProxyError)) {
      logger.error({ err: error, ingress: route?.ingress }, 'failed to serve a request');
      return new ProxyError(500, 'internal proxy error');
    }
    if (error.cause instanceof Error)
      logger.warn({ ingress: route?.ingress, reason: error.cause.message }, 'request to the backend failed');
    return error;
  }

  #attributesOf(request: ClientRequest): RequestAttributes {
    const { host, path, query } = resolveTarget(request);
    if (!this.#options.routing.hasSynced) throw new ProxyError(503, 'the ingress has not loaded its routes yet');
    const { method = 'GET', headers } = request;
    const { isEncrypted } = listenerOf(request);
    const forwardedScheme = forwardedOf(request)?.scheme;
    return { method, host, path, query, headers, isEncrypted, forwardedScheme, ports: this.#options.ports?.() };
  }

  /** Forwards to successive endpoints, up to TRIES_MAX, while that fails with a RetriableError. */
  async #tryEndpoints({ route, protocol, addresses, tls }: Target, exchange: Exchange): Promise<void> {
    let failure: RetriableError | undefined;
    for (const address of addresses.slice(0, TRIES_MAX)) {
      try {
        await exchange.forward(route, { protocol, address, tls });
        return;
      } catch (error) {
        if (!(error instanceof RetriableError)) throw error;
        failure = error;
        this.#options.logger.debug(
          { err: error, address, service: serviceNameOf(route) },
          'failed to connect to an endpoint',
        );
      }
    }
    throw new ProxyError(failure?.status ?? 502, `${failure?.message} of Service ${serviceNameOf(route)}`, {
      cause: failure?.cause,
    });
  }
}
