import type { ServiceAccount, UnstructuredObject } from '@naru/api';
import type { Strategy } from '../../strategy.ts';

/** A ServiceAccount can refer only to Secrets in its own namespace, so a reference keeps only its name. */
function keepSecretNames(object: UnstructuredObject): void {
  const { secrets } = object as unknown as ServiceAccount;
  if (secrets !== undefined) object['secrets'] = secrets.map(({ name }) => (name === undefined ? {} : { name }));
}

export const serviceAccountStrategy: Strategy = {
  prepareForCreate: keepSecretNames,
  prepareForUpdate: keepSecretNames,
};
