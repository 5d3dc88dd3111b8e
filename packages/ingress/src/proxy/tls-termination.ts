/**
 * Gives each TLS handshake a context with exactly one certificate, by reading the server name before the handshake starts.
 *
 * Node's `SNICallback` cannot do that. In Node 22.24 and 24.16, it adds the host's key to the default one, so the client's
 * preference among key types decides, and a HelloRetryRequest loses ALPN. A server without a default key is no way out, because
 * the callback is not called for a client that sends no name.
 */
import type { Server, Socket } from 'node:net';
import { createServer, type Server as TlsServer } from 'node:tls';
import { getOrInsert } from '@naru/api';
import { startTimeout, type Clock, type DynamicTls, type Logger, type TlsMaterial } from '@naru/component';
import { parseClientHello } from './client-hello.ts';
import { HEAD_TIMEOUT_MS } from './limits.ts';

/** Returns the same object until the certificate changes, because its TLS context is cached by identity. */
export type CertificateLookup = (serverName: string) => TlsMaterial | undefined;

interface TerminationOptions {
  readonly certificateFor: CertificateLookup;
  readonly defaultCertificate: DynamicTls;
  readonly clock: Clock;
  readonly logger: Logger;
}

/**
 * Takes over the handshakes of a new HTTPS server, which still gets their `secureConnection` and `tlsClientError` events.
 * @throws Error if the default certificate or its key is invalid
 */
export function terminateTls(server: Server, options: TerminationOptions): void {
  const { certificateFor, defaultCertificate, clock, logger } = options;
  /** These servers do not listen. Each has its own session ticket keys, so a session resumes only with its certificate. */
  const terminators = new WeakMap<TlsMaterial, TlsServer>();
  const terminatorOf = (certificate = defaultCertificate.current): TlsServer =>
    getOrInsert(terminators, certificate, () =>
      createServer({
        ...certificate,
        ALPNProtocols: ['h2', 'http/1.1'],
        handshakeTimeout: HEAD_TIMEOUT_MS,
      })
        .on('secureConnection', (socket) => server.emit('secureConnection', socket))
        .on('tlsClientError', (error, socket) => server.emit('tlsClientError', error, socket)),
    );
  const terminatorFor = (name: string | undefined): TlsServer => {
    try {
      return terminatorOf(name === undefined ? undefined : certificateFor(name));
    } catch (error) {
      logger.error({ err: error, name }, 'failed to look up a certificate');
      return terminatorOf();
    }
  };
  terminatorOf();
  server.removeAllListeners('connection').on('connection', (socket: Socket) => {
    peekServerName(socket, clock, (name) => terminatorFor(name).emit('connection', socket));
  });
}

/** Reads the ClientHello and pushes it back. Closes the connection if it ends or times out before that. */
function peekServerName(socket: Socket, clock: Clock, onName: (name: string | undefined) => void): void {
  let bytes = Buffer.alloc(0);
  let bytesNeeded = 0;
  const close = (): void => void socket.destroy();
  const cancel = startTimeout(HEAD_TIMEOUT_MS, close, clock);
  const onData = (chunk: Buffer): void => {
    bytes = Buffer.concat([bytes, chunk]);
    if (bytes.length < bytesNeeded) return;
    const hello = parseClientHello(bytes);
    if ('bytesNeeded' in hello) {
      ({ bytesNeeded } = hello);
      return;
    }
    cancel();
    socket.off('data', onData).off('end', close).off('error', close).off('close', cancel).pause().unshift(bytes);
    onName(hello.serverName);
  };
  socket.on('data', onData).on('end', close).on('error', close).on('close', cancel);
}
