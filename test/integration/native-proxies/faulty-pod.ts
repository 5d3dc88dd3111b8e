// Pods that follow a script for each request, and record what reached them.
import { createServer, type IncomingMessage, type Server } from 'node:http';
import type { Socket } from 'node:net';
import { toBytes } from '../../../packages/ingress/test/proxy-fixture.ts';

/** The points of a response at which a pod can fail, in order. */
export const points = ['before head', 'in head', 'after head', 'in body', 'between chunks'] as const;

export interface PodScript {
  /** Whether the pod acts before it reads the request's body. */
  readonly isEarly?: boolean;
  readonly interim?: 100 | 102 | 103 | undefined;
  /** Adds Apache's `Upgrade: h2`. */
  readonly offersUpgrade?: boolean;
  readonly isChunked?: boolean;
  readonly fault?: { readonly at: (typeof points)[number]; readonly action: 'close' | 'reset' | 'stall' } | undefined;
}

export interface Visit {
  readonly path: string;
  /** One for each time that the request reached a pod. */
  readonly requests: IncomingMessage[];
  hasFailed: boolean;
}

/** The response's text up to each of the `points`. */
function beginning({ interim, offersUpgrade, isChunked }: PodScript): string[] {
  return [
    interim === undefined ? '' : `HTTP/1.1 ${interim} Interim|link: </a.css>; rel=preload||`,
    `HTTP/1.1 200 OK|${offersUpgrade ? 'upgrade: h2,h2c|connection: Upgrade|' : ''}`,
    isChunked ? 'transfer-encoding: chunked||' : 'content-length: 12||',
    isChunked ? '4|re' : 're',
    isChunked ? 'ad|' : 'ad',
  ];
}

/** The body of the response to a request with so many bytes. */
export const receipt = (bytes: number): string => `read${String(bytes).padStart(8)}`;

export class FaultyPods {
  readonly #visits = new Map<string, Visit & { readonly script: PodScript }>();

  newServer(): Server {
    return createServer({ maxHeaderSize: 128 * 1024 }, (request) => this.#serve(request)).on(
      'clientError',
      (_, socket: Socket) => socket.destroy(),
    );
  }

  /** Reserves a path for one request. */
  expect(script: PodScript = {}): Visit {
    const visit = { path: `/${this.#visits.size}`, script, requests: [], hasFailed: false };
    this.#visits.set(visit.path, visit);
    return visit;
  }

  #serve(request: IncomingMessage): void {
    const { socket, url = '' } = request;
    const visit = this.#visits.get(url);
    if (visit === undefined) throw new Error(`unexpected request for ${url}`);
    const { isEarly, isChunked, fault } = visit.script;
    visit.requests.push(request);
    const begin = (): void => {
      const parts = beginning(visit.script).slice(0, fault && points.indexOf(fault.at) + 1);
      socket.write(toBytes(parts.join('')), () => {
        visit.hasFailed = fault !== undefined;
        if (fault?.action === 'close') socket.destroy();
        if (fault?.action === 'reset') socket.resetAndDestroy();
      });
    };
    if (isEarly) begin();
    let bytes = 0;
    request.on('data', (chunk: Buffer) => (bytes += chunk.length));
    request.on('end', () => {
      if (!isEarly) begin();
      const rest = receipt(bytes).slice('read'.length);
      if (fault === undefined) socket.write(toBytes(isChunked ? `8|${rest}|0||` : rest));
    });
  }
}
