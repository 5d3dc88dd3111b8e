import { followKubeconfig, leaderElectionFlags, leaderElectionOf } from '@naru/client';
import { parseHostPort, runMain, systemClock, UsageError, type FlagTable } from '@naru/component';
import { loadConfigurationFile } from '@naru/component/configuration';
import { defaultConfig, parseConfig, type SchedulerConfig } from './config/config.ts';
import { startScheduler } from './server.ts';

const flags = {
  config: { type: 'string', description: 'KubeSchedulerConfiguration file (kubescheduler.config.k8s.io/v1).' },
  kubeconfig: { type: 'string', description: 'Kubeconfig file for connecting to the API server.' },
  master: { type: 'string', description: 'URL of the API server; overrides the server in the kubeconfig.' },
  'healthz-bind-address': {
    type: 'string',
    default: '127.0.0.1:10259',
    description: 'HOST:PORT for /healthz, /livez, /readyz and /metrics; empty disables them.',
  },
  ...leaderElectionFlags,
} as const satisfies FlagTable;

async function readConfig(path: string | undefined): Promise<SchedulerConfig | undefined> {
  return path === undefined ? undefined : await loadConfigurationFile('config', path, parseConfig);
}

void runMain({
  name: 'kube-scheduler',
  description: 'Assigns pending pods to nodes.',
  flags,
  async start(values, { logger, signal }) {
    const fromFile = (await readConfig(values.config)) ?? defaultConfig();
    const config: SchedulerConfig = { ...fromFile, leaderElection: leaderElectionOf(values, fromFile.leaderElection) };
    const path = values.kubeconfig ?? config.kubeconfig;
    if (path === undefined && values.master === undefined) throw new UsageError('required flag: --kubeconfig');
    const loaded =
      path === undefined ? undefined : await followKubeconfig(path, { clock: systemClock, logger, signal });
    const api = { ...loaded, server: values.master ?? loaded?.server ?? '' };
    const address = values['healthz-bind-address'];
    const healthz = address === '' ? undefined : parseHostPort('healthz-bind-address', address);
    return await startScheduler({ api, config, healthz, logger }, signal);
  },
});
