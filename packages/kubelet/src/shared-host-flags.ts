/** The flags of a node that does not have its host to itself. */
import { resolve } from 'node:path';
import { invalidArgument, type FlagTable, type FlagValues } from '@naru/component';
import { canonicalHostPath } from '@naru/node/host-paths';
import type { SharedHostOptions } from './volume/node-paths.ts';

export const sharedHostFlags = {
  'redirect-host-path': {
    type: 'list',
    // A data directory may have a comma in its name.
    separator: '\n',
    description: 'With a CRI runtime, hostPaths that lead to other directories, as PATH=DIRECTORY. Repeatable.',
  },
  'warn-shared-host-paths': {
    type: 'boolean',
    default: false,
    description:
      'Record a SharedHostPath event when a DaemonSet mounts a hostPath directory that is writable and not redirected.',
  },
  'spare-small-pods': {
    type: 'boolean',
    default: false,
    description:
      'When disk space or inodes are short, evict only pods that use at least a tenth of the threshold. For a disk that other nodes or programs fill too.',
  },
  'add-node-host-entry': {
    type: 'boolean',
    default: false,
    description: "Add the node's name and IP to the /etc/hosts of hostNetwork pods.",
  },
} as const satisfies FlagTable;

/** @throws UsageError */
export function sharedHostOptions(values: FlagValues<typeof sharedHostFlags>): SharedHostOptions {
  return {
    hostPathRedirections: values['redirect-host-path']?.map((text) => {
      const [, standard, actual] = /^(\/[^=]+)=(.+)$/u.exec(text) ?? [];
      if (standard === undefined || actual === undefined)
        throw invalidArgument('redirect-host-path', text, 'must be PATH=DIRECTORY, with an absolute PATH');
      return { standard: canonicalHostPath(standard), actual: resolve(actual) };
    }),
    warnsOfSharedHostPaths: values['warn-shared-host-paths'],
    addsNodeHostEntry: values['add-node-host-entry'],
  };
}
