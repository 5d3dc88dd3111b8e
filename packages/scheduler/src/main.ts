import { followKubeconfig, leaderElectionFlags, leaderElectionOf } from '@naru/client';
import { parseHostPort, runMain, systemClock, UsageError, type FlagTable } from '@naru/component';
import { loadConfigurationFile } from '@naru/component/configuration';
import { defaultConfig, parseConfig, type SchedulerConfig } from './config/config.ts';
import { startScheduler } from './server.ts';

const flags = {
  config: { type: 'string', description: 'File with a KubeSchedulerConfiguration (kubescheduler.config.k8s.io/v1).' },
  kubeconfig: { type: 'string', description: 'Kubeconfig with the API server and the credentials.' },
  master: { type: 'string', description: "URL of the API server; overrides the kubeconfig's." },
  'healthz-bind-address': {
    type: 'string',
    default: '127.0.0.1:10259',
    description: 'HOST:PORT of /healthz, /livez, /readyz and /metrics; empty: none.',
  },
  ...leaderElectionFlags,
} as const satisfies FlagTable;

async function readConfig(path: string | undefined): Promise<SchedulerConfig | undefined> {
  return path === undefined ? undefined : await loadConfigurationFile('config', path, parseConfig);
}

void runMain({
  name: 'kube-scheduler',
  description: 'Watches for pods without a node, and finds one for each.',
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
