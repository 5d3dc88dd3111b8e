/** HTTP/1.1 upgrades, such as WebSocket (RFC 9110, 7.8). */
import type { IncomingMessage } from 'node:http';
import type { Socket } from 'node:net';
import { listMembers, relaySockets, trimSpace, type Clock } from '@naru/component';
import { LINGER_TIMEOUT_MS } from './limits.ts';
import { bodyBytesOf } from './request-target.ts';
import { StallTimer } from './stall-timer.ts';

/** Protocols that would carry further HTTP requests, which a tunnel would not route. */
const carriesHttp = /^(?:h2c?|h2c?-\d+|http|tls)(?:\/|$)/iu;

/**
 * The protocols of a request's Upgrade header that are offered to the backend. Undefined means that the header is ignored and
 * the request is served like any other.
 */
export function upgradeOffer(request: IncomingMessage): string | undefined {
  if (request.method === 'CONNECT' || request.httpVersion !== '1.1' || bodyBytesOf(request) !== 0) return undefined;
  const protocols = (request.headers.upgrade ?? '').split(',').map(trimSpace);
  const offered = protocols.filter((each) => each !== '' && !carriesHttp.test(each));
  return offered.length === 0 ? undefined : offered.join(', ');
}

/** Whether the Upgrade header of a 101 response names only protocols that were offered. Versions are not compared. */
export function wasOffered(chosen: readonly string[], offer: string): boolean {
  const names = (list: string): string[] => listMembers(list).map((each) => each.split('/')[0] ?? '');
  const offered = new Set(names(offer));
  return chosen.flatMap(names).every((name) => offered.has(name));
}

/** Copies bytes both ways, until both directions have ended or no bytes have passed for the timeout. */
export function tunnel(
  sockets: readonly [Socket, Socket],
  { clock, idleTimeoutMs }: { readonly clock: Clock; readonly idleTimeoutMs: number },
): void {
  const [a, b] = sockets;
  const timer = new StallTimer(clock, () => {
    for (const socket of sockets) socket.destroy();
  });
  let timeoutMs = idleTimeoutMs;
  const progress = (): void => timer.restart(timeoutMs);
  progress();
  relaySockets(a, b);
  for (const [from, to] of [sockets, [b, a]] as const) {
    // A peer that has gone looks like one that has half-closed, so the other direction gets a shorter timeout.
    from.once('end', () => {
      timeoutMs = Math.min(idleTimeoutMs || Infinity, LINGER_TIMEOUT_MS);
      progress();
    });
    from.once('close', () => {
      if (to.destroyed) timer.stop();
    });
    from.on('data', progress);
  }
}
