/** `naru volume`. */
import { isDns1123Label, isDns1123Subdomain } from '@naru/api';
import { UsageError, type FlagTable } from '@naru/component';
import { command, dataDirFlag } from './command.ts';
import { atFlag, parseAt } from './repository-flags.ts';

const volumeFlags = {
  ...atFlag,
  node: { type: 'string', description: 'Node to restore the volume on. (default the one that has it)' },
  ...dataDirFlag,
} as const satisfies FlagTable;

export const volumeCommand = command({
  summary: "Restore one claim's volume from a backup, or move it to another node",
  details: `Subcommands:
  restore NAMESPACE/CLAIM     Replace the volume's data with that of a backup, by default the newest
  move NAMESPACE/CLAIM NODE   Copy the volume's present data to another node, through the repository

Both need a running cluster with --backup-to, and refuse while a pod uses the claim. The directory that
they replace is kept beside the volume as NAME.before-restore. After an interruption, run them again.`,
  usage: 'naru volume (restore NAMESPACE/CLAIM | move NAMESPACE/CLAIM NODE) [flags]',
  flags: volumeFlags,
  words: [2, 3],
  async run({ words: [action, claim = '', target], values, backend, usageError }) {
    if (action !== (target === undefined ? 'restore' : 'move')) throw usageError();
    const isMove = action === 'move';
    if (isMove && (values.at ?? values.node) !== undefined) throw new UsageError('--at and --node are for `restore`');
    const [namespace = '', name = '', ...rest] = claim.split('/');
    if ([isDns1123Label(namespace), isDns1123Subdomain(name), rest].flat().length > 0)
      throw new UsageError(`name the claim as NAMESPACE/CLAIM, such as default/data; ${claim} is not of that form`);
    const node = target ?? values.node;
    if (node !== undefined && isDns1123Subdomain(node).length > 0) throw new UsageError(`${node} is not a node's name`);
    return await (await backend()).restoreClaim({ namespace, name, isMove, at: parseAt(values.at), node });
  },
});
