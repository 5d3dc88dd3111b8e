import type { FlagTable } from '@naru/component';

/** Flags that `restore` and `backup` share. */
export const snapshotFlags = {
  'bump-revision-to': {
    type: 'integer',
    min: 1,
    description: 'The new latest revision, if it is above the old one; otherwise --bump-revision applies.',
  },
  'disable-auth': {
    type: 'boolean',
    default: false,
    description: 'Keep users and roles, but disable authentication: kv-raft and etcd hash passwords differently.',
  },
  'skip-hash-check': { type: 'boolean', default: false, description: 'Ignore the checksum of the snapshot.' },
} as const satisfies FlagTable;
