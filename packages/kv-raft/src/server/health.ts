import { Counter, Gauge } from 'prom-client';
import { messageOf, type Logger } from '@naru/component';
import { EtcdError } from '@naru/etcd';
import { executeRange } from '../mvcc/range.ts';
import { rangeOperation } from '../mvcc/request.ts';
import type { KvStateMachine } from '../state-machine/state-machine.ts';
import type { MaintenanceServer } from './maintenance-server.ts';
import type { Proposer } from './proposer.ts';

/** The checks of each probe, as in etcd 3.6. */
export const probeChecks = {
  livez: ['serializable_read'],
  readyz: ['data_corruption', 'serializable_read', 'linearizable_read', 'non_learner'],
} as const;

export type Probe = keyof typeof probeChecks;
export type CheckName = (typeof probeChecks)[Probe][number];

interface HealthOptions {
  readonly maintenance: MaintenanceServer;
  readonly proposer: Proposer;
  readonly machine: KvStateMachine;
  readonly logger: Logger;
}

interface HealthQuery {
  /** Names of alarms to ignore. */
  readonly exclude: readonly string[];
  /** Checks only this member, not the quorum. */
  readonly serializable: boolean;
}

export type HealthChecks = Pick<Health, 'overall' | 'check'>;

const STARTING = 'the member is starting';

/** Reports live but not ready, for a member that is replaying its log or waiting to be admitted by its peers. */
export const startingHealth: HealthChecks = {
  overall: async ({ serializable }) => await Promise.resolve(serializable ? undefined : STARTING),
  check: async (type) => await Promise.resolve(type === 'livez' ? undefined : STARTING),
};

/** The checks behind `/health`, `/livez` and `/readyz`. Each resolves to a failure reason, or to undefined if it passes. */
export class Health {
  /** Counts of `/health` results. */
  readonly counters = { succeeded: 0, failed: 0 };
  readonly #options: HealthOptions;
  readonly #lastResults = new Gauge({
    name: 'etcd_server_healthcheck',
    help: 'Whether a check of /livez or /readyz passed when it last ran.',
    labelNames: ['type', 'name'],
    registers: [],
  });
  readonly #results = new Counter({
    name: 'etcd_server_healthchecks_total',
    help: 'Results of the checks of /livez and /readyz.',
    labelNames: ['type', 'name', 'status'],
    registers: [],
  });
  readonly metrics: readonly (Gauge | Counter)[] = [this.#lastResults, this.#results];
  readonly #checks: Readonly<Record<CheckName, () => Promise<string | undefined> | string | undefined>> = {
    data_corruption: () =>
      this.#options.machine.alarms.some(({ alarm }) => alarm === 'CORRUPT') ? 'alarm activated: CORRUPT' : undefined,
    serializable_read: async () => await this.#read({ serializable: true }),
    linearizable_read: async () => await this.#read({ serializable: false }),
    non_learner: () => (this.#options.maintenance.status().isLearner ? 'not supported for learner' : undefined),
  };

  constructor(options: HealthOptions) {
    this.#options = options;
  }

  /** The `/health` check, which requires no active alarm, a leader and a successful read. */
  async overall(query: HealthQuery): Promise<string | undefined> {
    const reason = await this.#overall(query);
    this.counters[reason === undefined ? 'succeeded' : 'failed']++;
    if (reason !== undefined) this.#options.logger.warn({ reason }, 'health check failed');
    return reason;
  }

  /** Runs one named check of `/livez` or `/readyz`, and records its result in the metrics. */
  async check(type: Probe, name: CheckName): Promise<string | undefined> {
    const reason = await this.#checks[name]();
    this.#lastResults.set({ type, name }, reason === undefined ? 1 : 0);
    this.#results.inc({ type, name, status: reason === undefined ? 'success' : 'error' });
    if (reason !== undefined) this.#options.logger.warn({ type, check: name, reason }, 'health check failed');
    return reason;
  }

  async #overall({ exclude, serializable }: HealthQuery): Promise<string | undefined> {
    const { machine, maintenance } = this.#options;
    const active = machine.alarms.find(({ alarm }) => !exclude.includes(alarm));
    if (active !== undefined) return `ALARM ${active.alarm}`;
    if (!serializable && !maintenance.hasLeader) return 'RAFT NO LEADER';
    const failure = await this.#read({ serializable });
    return failure === undefined ? undefined : `RANGE ERROR:${failure}`;
  }

  async #read({ serializable }: { readonly serializable: boolean }): Promise<string | undefined> {
    const { machine, proposer } = this.#options;
    try {
      if (!serializable) await proposer.linearize();
      const result = executeRange(machine.store, rangeOperation({ key: Buffer.from([0]), keysOnly: true }));
      return result.type === 'error' ? new EtcdError(result.code).message : undefined;
    } catch (error) {
      return messageOf(error);
    }
  }
}
