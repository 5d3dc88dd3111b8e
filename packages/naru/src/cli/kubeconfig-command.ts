import { resolve } from 'node:path';
import { UsageError, type FlagTable } from '@naru/component';
import { valueOf } from '../base/command-line.ts';
import { changeKubeconfig } from '../places/operations/merge-kubeconfig.ts';
import { command, dataDirFlag } from './command.ts';

const kubeconfigFlags = {
  ...dataDirFlag,
  kubeconfig: {
    type: 'string',
    description: 'The file to change. (default as in kubectl: a file of $KUBECONFIG, or ~/.kube/config)',
  },
  'switch-context': { type: 'boolean', default: true, description: 'Make the merged context the current one.' },
} as const satisfies FlagTable;

export const kubeconfigCommand = command({
  summary: 'Add a cluster to your kubeconfig, or remove it',
  details: `  merge   Add the cluster's context, cluster and user, or update their credentials
  remove  Remove them, as \`naru reset\` does

All three entries are named naru-PORT-HASH, after the API server's port and the CA.

FILE selects a cluster without a data directory here, such as one of Docker Compose: it is a copy of that
cluster's admin.kubeconfig. It may be a pipe, for a file that only root can read:
  sudo cat /var/lib/naru/admin.kubeconfig | naru kubeconfig merge /dev/stdin`,
  usage: 'naru kubeconfig merge|remove [FILE] [flags]',
  flags: kubeconfigFlags,
  words: [1, 2],
  async run({ words: [action, file], values, context, backend, usageError }) {
    const { cwd, line } = context;
    if (action !== 'merge' && action !== 'remove') throw usageError();
    if (action === 'remove' && valueOf(line, 'switch-context') !== undefined)
      throw new UsageError('--switch-context applies only to merge');
    const target = values.kubeconfig ? resolve(cwd, values.kubeconfig) : undefined;
    const request = { action, target, switchesContext: values['switch-context'] } as const;
    if (file === undefined) return await (await backend()).kubeconfig(request);
    if (valueOf(line, 'data-dir') !== undefined) throw new UsageError('--data-dir cannot be used with FILE');
    return await changeKubeconfig({ ...request, source: resolve(cwd, file) }, context);
  },
});
