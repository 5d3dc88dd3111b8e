import type { Pod } from '@naru/api';
import type { Registry } from 'prom-client';
import type { BackupSessions } from '../backup/backup-sessions.ts';
import type { FindContainerLog } from '../log/container-log.ts';
import type { CadvisorSample } from '../plan/cadvisor-metrics.ts';
import type { Machine } from '../plan/node-status.ts';
import type { Details } from '../plan/stats-summary.ts';
import type { Usage } from '../plan/usage.ts';
import type { StreamTargets } from '../streaming/stream-targets.ts';
import type { KubeletAuthorizer } from './kubelet-authorizer.ts';
import type { ServedVolumes } from './serve-local-volumes.ts';

/** The backend of the kubelet API for one node. */
export interface NodeApi {
  /** Without an authorizer, every authenticated request is allowed. */
  readonly authorizer?: Pick<KubeletAuthorizer, 'allows'> | undefined;
  readonly registry: Registry;
  /** The series of /metrics/probes. */
  readonly probeRegistry: Registry;
  readonly pods: () => readonly Pod[];
  /** Reads the resource usage of the node and its pods. */
  readonly usage: (wanted?: { readonly withClaims: boolean }) => Promise<Usage>;
  /** Reads the rest of /stats/summary. */
  readonly details: () => Promise<Details | undefined>;
  readonly cadvisorSamples: () => Promise<readonly CadvisorSample[]>;
  readonly machine: () => Machine;
  readonly localVolumes: ServedVolumes;
  /** Finds a container's log file, or resolves with an HTTP error status and message. */
  readonly containerLog: (
    target: { readonly namespace: string; readonly pod: string; readonly container: string },
    options: { readonly previous: boolean },
  ) => ReturnType<FindContainerLog>;
  readonly backups?: Pick<BackupSessions, 'handle'> | undefined;
  readonly streamTargets: StreamTargets;
}

/** A node's API on a port. Disposal closes the port and its connections. */
export interface NodeListener extends AsyncDisposable {
  readonly port: number;
}
