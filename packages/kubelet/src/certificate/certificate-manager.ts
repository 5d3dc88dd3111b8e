import { X509Certificate } from 'node:crypto';
import { isIP } from 'node:net';
import type { Client } from '@naru/client';
import { backoffMs, type Clock, type Logger, type KeyPairPem } from '@naru/component';
import type { CertificateMetrics } from './certificate-metrics.ts';
import { validityOf, type CertificateStore } from './certificate-store.ts';
import { obtainCertificate, type CertificateSpec } from './obtain-certificate.ts';

const retry = { baseMs: 2000, maxMs: 60_000, jitter: 0.1 } as const;
/** How often the date is checked. One long timer would stand still while the machine is suspended. */
const CLOCK_CHECK_MS = 60_000;

interface CertificateManagerOptions extends CertificateSpec {
  readonly client: Client;
  readonly store: CertificateStore;
  readonly metrics: CertificateMetrics;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly random: () => number;
  /** Called after a new certificate has been stored. */
  readonly onRotated: () => Promise<unknown>;
}

/** Obtains and rotates a kubelet certificate with CertificateSigningRequests (client-go/util/certificate). */
export class CertificateManager {
  readonly #options: CertificateManagerOptions;

  constructor(options: CertificateManagerOptions) {
    this.#options = options;
  }

  /** Runs the rotation loop until the signal aborts. */
  async run(signal: AbortSignal): Promise<void> {
    const { clock, logger, store, purpose, metrics } = this.#options;
    for (let failures = 0; !signal.aborted;) {
      try {
        const pair = await store.read();
        metrics.notAfterMs = pair === undefined ? Infinity : validityOf(pair).notAfterMs;
        const deadlineMs = this.#deadlineOf(pair);
        while (clock.now() < deadlineMs)
          await clock.sleep(Math.min(deadlineMs - clock.now(), CLOCK_CHECK_MS), { signal });
        await this.#rotate(signal);
        logger.info({ purpose }, 'certificate rotated');
        failures = 0;
      } catch (error) {
        if (signal.aborted) return;
        metrics.renewErrors.inc();
        logger.warn({ err: error, purpose }, 'failed to rotate certificate, retrying');
        await clock
          .sleep(backoffMs(failures++, { ...retry, random: this.#options.random }), { signal })
          .catch(() => undefined);
      }
    }
  }

  /** The rotation deadline: 70 to 90% of the certificate's lifetime, jittered so that nodes do not all rotate together. */
  #deadlineOf(pair: KeyPairPem | undefined): number {
    if (pair === undefined || !this.#isForHosts(pair)) return -Infinity;
    const { notBeforeMs, notAfterMs } = validityOf(pair);
    return notBeforeMs + (notAfterMs - notBeforeMs) * (0.7 + 0.2 * this.#options.random());
  }

  #isForHosts({ cert }: KeyPairPem): boolean {
    const certificate = new X509Certificate(cert);
    return this.#options.hosts.every(
      (host) => (isIP(host) === 0 ? certificate.checkHost(host) : certificate.checkIP(host)) !== undefined,
    );
  }

  async #rotate(signal: AbortSignal): Promise<void> {
    const { store, clock, onRotated } = this.#options;
    await store.write(await obtainCertificate(this.#options, { ...this.#options, signal }), clock.now());
    await onRotated();
  }
}
