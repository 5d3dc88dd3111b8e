import type { Clock } from '@naru/component';
import { Counter, Gauge, type Registry } from 'prom-client';

const errorNames = {
  client: 'kubelet_certificate_manager_client_expiration_renew_errors',
  server: 'kubelet_server_expiration_renew_errors',
} as const;

/** The metrics of one rotated certificate. */
export class CertificateMetrics {
  /** When the current certificate expires. As upstream, it is infinite while there is none. */
  notAfterMs = Infinity;
  readonly renewErrors: Counter;

  constructor(registry: Registry, purpose: keyof typeof errorNames, clock: Clock) {
    const registers = [registry];
    const ttl: Gauge = new Gauge({
      name: `kubelet_certificate_manager_${purpose}_ttl_seconds`,
      help: `Time until the ${purpose} certificate expires; +Inf without one.`,
      registers,
      collect: () => ttl.set(Math.trunc((this.notAfterMs - clock.now()) / 1000)),
    });
    const help = `Failed attempts to renew the ${purpose} certificate.`;
    this.renewErrors = new Counter({ name: errorNames[purpose], help, registers });
  }
}
