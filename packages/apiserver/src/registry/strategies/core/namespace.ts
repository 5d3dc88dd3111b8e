import { fieldInvalid, type Namespace } from '@naru/api';
import { labelName } from '@naru/api/rules';
import type { Strategy } from '../../strategy.ts';
import { setNamespaceDefaults } from './defaults.ts';
import { copyFields } from '../copy-fields.ts';

const standardFinalizers: ReadonlySet<string> = new Set(['kubernetes', 'orphan', 'foregroundDeletion']);

export const namespaceStrategy: Strategy<Namespace> = {
  applyDefaults: setNamespaceDefaults,
  prepareForCreate(namespace) {
    // Set the name label again, because generateName was not yet resolved when defaults were applied.
    setNamespaceDefaults(namespace);
    namespace.status = { phase: 'Active' };
    namespace.spec = { ...namespace.spec };
    if (!(namespace.spec.finalizers ?? []).includes('kubernetes'))
      namespace.spec.finalizers = [...(namespace.spec.finalizers ?? []), 'kubernetes'];
  },
  validate: (object) =>
    (object.spec?.finalizers ?? []).flatMap((name) => {
      const errors = labelName('spec.finalizers', name);
      return errors.length > 0 || name.includes('/') || standardFinalizers.has(name)
        ? errors
        : [
            fieldInvalid(
              'spec.finalizers',
              name,
              'name is neither a standard finalizer name nor is it fully qualified',
            ),
          ];
    }),
  // `spec.finalizers` can change only through the finalize subresource, so there is nothing to validate.
  validateUpdate: () => [],
  prepareForUpdate(namespace, old) {
    namespace.spec = { ...namespace.spec };
    copyFields(namespace.spec, old.spec ?? {}, 'finalizers');
    copyFields(namespace, old, 'status');
  },
  validateStatusUpdate({ metadata, status }) {
    const [wanted, when] =
      metadata.deletionTimestamp === undefined ? ['Active', 'empty'] : ['Terminating', 'not empty'];
    if (status?.phase === wanted) return [];
    return [fieldInvalid('status.Phase', status?.phase, `may only be '${wanted}' if \`deletionTimestamp\` is ${when}`)];
  },
  selectableFields: { 'status.phase': (object) => object.status?.phase ?? '' },
};
