import type { Socket } from 'node:net';
import { TLSSocket } from 'node:tls';
import { getOrInsert } from '@naru/api';
import { PlainHistogram, realTime, registerPlainHistograms, type Clock, type Registry } from '@naru/component';

/** Upstream's buckets, from 0 to 360 days. */
const bucketHours = [0, 0.5, 1, 2, 6, 12, ...[1, 2, 4, 7, 30, 90, 180, 360].map((days) => days * 24)];

/** The remaining lifetime of client certificates. As upstream, rejected ones count too, so an alert outlasts the expiry. */
export class CertificateMetrics {
  readonly #remaining = new PlainHistogram(bucketHours.map((hours) => hours * 3600));
  /** NaN for a connection without a certificate. */
  readonly #notAfterMs = new WeakMap<Socket, number>();

  constructor(registry: Registry) {
    const name = 'apiserver_client_certificate_expiration_seconds';
    const help = 'Time until the client certificate expires, for each request that has one.';
    registerPlainHistograms(registry, { name, help }, () => [[{}, this.#remaining]]);
  }

  observe(socket: Socket, clock: Clock): void {
    if (!(socket instanceof TLSSocket)) return;
    const notAfterMs = getOrInsert(this.#notAfterMs, socket, () => {
      // getPeerX509Certificate would consume the intermediate CAs, which an authenticator may not have read yet.
      return Date.parse(socket.getPeerCertificate()?.valid_to ?? '');
    });
    if (!Number.isNaN(notAfterMs)) this.#remaining.observe((notAfterMs - realTime(clock).now()) / 1000);
  }
}
