import type { FlagTable } from '@naru/component';

/** Flags that `restore` and `backup` share. */
export const snapshotFlags = {
  'bump-revision-to': {
    type: 'integer',
    min: 1,
    description: 'Set the revision to this value if the snapshot has a lower one; otherwise --bump-revision applies.',
  },
  'disable-auth': {
    type: 'boolean',
    default: false,
    description: 'Keep users and roles, but disable authentication: kv-raft and etcd hash passwords differently.',
  },
  'skip-hash-check': { type: 'boolean', default: false, description: 'Do not verify the snapshot checksum.' },
} as const satisfies FlagTable;
