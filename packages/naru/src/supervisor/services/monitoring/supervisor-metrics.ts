/** The metrics of the supervisor itself: its processes, the machine's certificates, and its backups. */
import type { X509Certificate } from 'node:crypto';
import { join } from 'node:path';
import { collectProcessMetrics, ExpiringCache, naruVersion, type Clock } from '@naru/component';
import { Counter, Gauge, Registry } from 'prom-client';
import { readBackupRecord } from '../../../backups/backup-record.ts';
import { certificateExpiries, rotatedExpiry, type CertificateExpiry } from '../../../pki/certificate-expiry.ts';
import { files } from '../../../spec/data-dir-layout.ts';
import type { ProcessStatus } from '../../processes/managed-process.ts';
import type { MonitoredMachine } from './monitored-machine.ts';

/** A cluster of 500 nodes has a thousand certificates, which are too many to parse at each scrape. */
const EXPIRIES_TTL_MS = 60_000;

type Series = readonly [labels: Readonly<Record<string, string>>, value: number];

export class SupervisorMetrics {
  readonly #machine: MonitoredMachine;
  readonly #expiries: ExpiringCache<readonly CertificateExpiry[]>;

  constructor(machine: MonitoredMachine, clock: Clock) {
    this.#machine = machine;
    this.#expiries = new ExpiringCache(clock, 1);
  }

  /** @param scraper the client certificate of the scrape, if it has one */
  async collect(processes: readonly ProcessStatus[], scraper: X509Certificate | undefined): Promise<Registry> {
    const registry = new Registry();
    collectProcessMetrics(registry);
    const gauge = (name: string, help: string, series: readonly Series[]): void => {
      const [[first] = []] = series;
      if (first === undefined) return;
      const metric = new Gauge({ name, help, labelNames: Object.keys(first), registers: [registry] });
      for (const [labels, value] of series) metric.set(labels, value);
    };

    gauge('naru_build_info', "Always 1; the label is the supervisor's version.", [[{ version: naruVersion }, 1]]);
    gauge(
      'naru_process_up',
      'Whether the process runs, and has passed its health check since it started.',
      processes.map(({ name, role, state }) => [{ process: name, role }, state === 'running' ? 1 : 0]),
    );
    const restarts = new Counter({
      name: 'naru_process_restarts_total',
      help: 'How often the supervisor has restarted the process.',
      labelNames: ['process', 'role'],
      registers: [registry],
    });
    for (const each of processes) restarts.inc({ process: each.name, role: each.role }, each.restarts);

    const read = async (): Promise<readonly CertificateExpiry[]> => await readExpiries(this.#machine);
    const expiries = await this.#expiries.get('', read, () => EXPIRIES_TTL_MS);
    gauge(
      'naru_certificate_expiration_timestamp_seconds',
      'When the certificate in the file expires; 0 if it cannot be read.',
      expiries.map(({ name, notAfterMs }) => [{ file: name }, notAfterMs / 1000]),
    );
    gauge(
      'naru_scraper_certificate_expiration_timestamp_seconds',
      'When the client certificate of this scrape expires.',
      scraper === undefined ? [] : [[{}, Date.parse(scraper.validTo) / 1000]],
    );

    const { dataDir, backups } = this.#machine;
    if (!backups?.intervalMs) return registry;
    const { lastSuccess, lastUpload, lastFailure } = (await readBackupRecord(dataDir)) ?? {};
    const last = backups.target === undefined ? lastSuccess : lastUpload;
    for (const [name, help, value] of [
      ['interval_seconds', 'The time between scheduled backups.', backups.intervalMs / 1000],
      ['last_success_timestamp_seconds', 'When the last backup was taken, or 0.', (last?.timeMs ?? 0) / 1000],
      ['failing', 'Whether the last scheduled backup failed.', lastFailure === undefined ? 0 : 1],
    ] as const)
      gauge(`naru_backup_${name}`, help, [[{}, value]]);
    return registry;
  }
}

/** A damaged file must not fail the scrape. It counts as expired, so that the same alert reports it. */
async function readExpiries({ dataDir, otherCertificates }: MonitoredMachine): Promise<readonly CertificateExpiry[]> {
  const own = await certificateExpiries(join(dataDir, files.pki), dataDir).catch(() => [
    { name: files.pki, notAfterMs: 0 },
  ]);
  return [...own, ...(await Promise.all(otherCertificates.map(rotatedExpiry)))];
}
