import { jsonSchema } from '@naru/component/configuration';
import { levels, policyVersion } from './pod-security-config.ts';

const { array, enumOf, named, nonEmptyString, object, string } = jsonSchema;

const level = enumOf(levels);
const version = { ...string, pattern: policyVersion.source };
const names = array(nonEmptyString, { uniqueItems: true });

export const podSecurityConfigSchema = named(
  'pod-security-configuration',
  object(
    {
      kind: enumOf(['PodSecurityConfiguration']),
      apiVersion: enumOf(['v1', 'v1beta1', 'v1alpha1'].map((each) => `pod-security.admission.config.k8s.io/${each}`)),
      defaults: object({
        enforce: level,
        'enforce-version': version,
        audit: level,
        'audit-version': version,
        warn: level,
        'warn-version': version,
      }),
      exemptions: object({ usernames: names, runtimeClasses: names, namespaces: names }),
    },
    { required: ['kind', 'apiVersion'] },
  ),
);
