import type { ServiceAccount } from '@naru/api';
import type { Strategy } from '../../strategy.ts';
import { annotationWarnings } from '../warnings.ts';

const ENFORCE_SECRETS = 'kubernetes.io/enforce-mountable-secrets';

/** A ServiceAccount can refer only to Secrets in its own namespace, so a reference keeps only its name. */
function keepSecretNames(object: ServiceAccount): void {
  const { secrets } = object;
  if (secrets !== undefined) object.secrets = secrets.map(({ name }) => (name === undefined ? {} : { name }));
}

export const serviceAccountStrategy: Strategy<ServiceAccount> = {
  prepareForCreate: keepSecretNames,
  prepareForUpdate: keepSecretNames,
  warnings: ({ metadata }, old) =>
    old?.metadata.annotations?.[ENFORCE_SECRETS] === undefined
      ? annotationWarnings('metadata.annotations', metadata.annotations, {
          [ENFORCE_SECRETS]: 'deprecated in v1.32+; prefer separate namespaces to isolate access to mounted secrets',
        })
      : [],
};
