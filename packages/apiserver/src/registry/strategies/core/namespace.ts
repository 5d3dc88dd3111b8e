import { fieldInvalid, type Namespace } from '@naru/api';
import { labelName } from '@naru/api/rules';
import type { Strategy } from '../../strategy.ts';
import { setNamespaceDefaults } from './defaults.ts';
import { keepFields } from '../keep-fields.ts';

const standardFinalizers: ReadonlySet<string> = new Set(['kubernetes', 'orphan', 'foregroundDeletion']);

export const namespaceStrategy: Strategy = {
  applyDefaults: setNamespaceDefaults,
  prepareForCreate(object) {
    const namespace = object as unknown as Namespace;
    // Set the name label again, because generateName was not yet resolved when defaults were applied.
    setNamespaceDefaults(object);
    namespace.status = { phase: 'Active' };
    namespace.spec = { ...namespace.spec };
    if (!(namespace.spec.finalizers ?? []).includes('kubernetes'))
      namespace.spec.finalizers = [...(namespace.spec.finalizers ?? []), 'kubernetes'];
  },
  validate: (object) =>
    ((object as unknown as Namespace).spec?.finalizers ?? []).flatMap((name) => {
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
  prepareForUpdate(object, old) {
    const namespace = object as unknown as Namespace;
    const before = old as unknown as Namespace;
    namespace.spec = { ...namespace.spec };
    if (before.spec?.finalizers === undefined) delete namespace.spec.finalizers;
    else namespace.spec.finalizers = before.spec.finalizers;
    keepFields(object, old, 'status');
  },
  validateStatusUpdate(object) {
    const { metadata, status } = object as unknown as Namespace;
    const [wanted, when] =
      metadata.deletionTimestamp === undefined ? ['Active', 'empty'] : ['Terminating', 'not empty'];
    if (status?.phase === wanted) return [];
    return [fieldInvalid('status.Phase', status?.phase, `may only be '${wanted}' if \`deletionTimestamp\` is ${when}`)];
  },
  selectableFields: { 'status.phase': (object) => (object as unknown as Namespace).status?.phase ?? '' },
};
