import { collectGarbage, naruVersion, warnOfIgnoredGates, type MainOptions } from '@naru/component';
import { flags, honoredGates, toOptions, unsupportedFlags } from './flags.ts';
import { start } from './server.ts';
import { ETCD_VERSION } from './server/version.ts';

export const program: MainOptions<typeof flags> = {
  name: 'kv-raft',
  description: 'A Raft-replicated key-value store that speaks the etcd v3 API.',
  version: `etcd Version: ${ETCD_VERSION}\nnaru Version: ${naruVersion}`,
  flags,
  unsupported: unsupportedFlags,
  async start(values, environment) {
    warnOfIgnoredGates(values['feature-gates'] ?? [], environment.logger, honoredGates);
    return await start({ ...(await toOptions(values)), collectGarbage }, environment);
  },
};
