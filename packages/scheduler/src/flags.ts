import {
  apiAccessFromFlags,
  apiServersFlag,
  healthServingOf,
  leaderElectionFlags,
  leaderElectionOf,
  secureServingFlags,
} from '@naru/client';
import { featureGateFlags, UsageError, type Environment, type FlagTable, type FlagValues } from '@naru/component';
import { loadConfigurationFile } from '@naru/component/configuration';
import { defaultConfig, parseConfig } from './config/config.ts';
import { readExtenderTls } from './extender/http-extender.ts';
import type { SchedulerOptions } from './server.ts';

export const flags = {
  config: { type: 'string', description: 'KubeSchedulerConfiguration file (kubescheduler.config.k8s.io/v1).' },
  kubeconfig: { type: 'string', description: 'Kubeconfig file for connecting to the API server.' },
  master: { type: 'string', description: 'URL of the API server; overrides the server in the kubeconfig.' },
  ...apiServersFlag,
  'healthz-bind-address': {
    type: 'string',
    default: '127.0.0.1:10259',
    description: 'HOST:PORT for /healthz, /livez, /readyz and /metrics over plain HTTP; empty disables them.',
  },
  ...secureServingFlags,
  ...leaderElectionFlags,
  ...featureGateFlags,
} as const satisfies FlagTable;

/**
 * Validates the flags and reads the files that they name. The kubeconfig's certificates are reloaded until the signal aborts.
 * @throws UsageError
 */
export async function toOptions(values: FlagValues<typeof flags>, environment: Environment): Promise<SchedulerOptions> {
  const { config: path, master } = values;
  const config = path === undefined ? defaultConfig() : await loadConfigurationFile('config', path, parseConfig);
  for (const entry of config.warnings ?? [])
    environment.logger.warn({ entry }, 'an entry of --config has no effect or is not portable');
  for (const extender of config.extenders)
    await readExtenderTls(extender).catch((cause: Error) => {
      throw new UsageError(`--config: tlsConfig of extender ${extender.urlPrefix}: ${cause.message}`, { cause });
    });
  return {
    config: { ...config, leaderElection: leaderElectionOf(values, config.leaderElection) },
    api: await apiAccessFromFlags(
      { ...values, kubeconfig: values.kubeconfig ?? config.kubeconfig, master },
      environment,
    ),
    ...(await healthServingOf(
      values,
      { name: 'kube-scheduler', defaultAddress: flags['healthz-bind-address'].default },
      environment,
    )),
  };
}
