/** Where a machine's supervisor serves metrics, and with which credentials. Pure. */
import { join } from 'node:path';
import type { TlsFiles } from '@naru/component';
import { storeTlsFiles } from '../../../machine/control-plane-processes.ts';
import type { ControlPlane, Worker } from '../../../machine/machine.ts';
import { identityFiles } from '../../../spec/join-options.ts';
import { backupSettings, type BackupSettings } from '../../../spec/options.ts';
import { monitoringPortOf, portOffsets } from '../../../spec/ports.ts';
import { flagValue, type ProcessSpec } from '../../../spec/process-spec.ts';

export interface MonitoredMachine {
  readonly dataDir: string;
  readonly processes: readonly ProcessSpec[];
  readonly addresses: readonly string[];
  readonly port: number;
  /** The serving certificate. A worker has none until its kubelet has been issued one. */
  readonly certificate: TlsFiles;
  /** The CA of client certificates. */
  readonly clientCa: string;
  /** The kubeconfig of a user who may create TokenReviews and SubjectAccessReviews. */
  readonly reviewerKubeconfig: string;
  /** The client certificate for store members. */
  readonly storeTls?: TlsFiles;
  /** The certificates whose expiry is reported, besides those in `pki/` and in the kubeconfigs. */
  readonly otherCertificates: readonly string[];
  /** Undefined if the machine has no schedule. */
  readonly backups?: BackupSettings | undefined;
}

/** A control-plane machine serves metrics on the addresses of its API servers, with their certificate. */
export function monitoredControlPlane({ options, processes, bindAddresses, pki }: ControlPlane): MonitoredMachine {
  return {
    dataDir: options.dataDir,
    processes,
    addresses: bindAddresses.apiserver,
    port: options.portBase + portOffsets.monitoring,
    certificate: { cert: join(pki, 'apiserver.crt'), key: join(pki, 'apiserver.key') },
    clientCa: join(pki, 'ca.crt'),
    reviewerKubeconfig: join(options.dataDir, 'controller-manager.kubeconfig'),
    storeTls: storeTlsFiles(pki, undefined),
    otherCertificates: [],
    backups: backupSettings(options),
  };
}

/** A worker serves metrics on the node's address, with the kubelet's certificate. Its port base is that of the API server. */
export function monitoredWorker({ options: { dataDir, nodeIp, server }, processes }: Worker): MonitoredMachine {
  const { args = [] } = processes.find(({ role }) => role === 'kubelet') ?? {};
  const certDir = flagValue(args, 'cert-dir') ?? join(flagValue(args, 'root-dir') ?? dataDir, 'pki');
  const serving = join(certDir, 'kubelet-server-current.pem');
  return {
    dataDir,
    processes,
    addresses: [nodeIp],
    port: monitoringPortOf(server),
    certificate: { cert: serving, key: serving },
    clientCa: join(dataDir, identityFiles.authority),
    reviewerKubeconfig: join(dataDir, identityFiles.kubelet),
    otherCertificates: [serving, join(certDir, 'kubelet-client-current.pem')],
  };
}
