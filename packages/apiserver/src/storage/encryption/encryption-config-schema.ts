import { jsonSchema } from '@naru/component/configuration';

const { anything, array, named, nonEmptyString, object, string } = jsonSchema;

const key = object({ name: nonEmptyString, secret: nonEmptyString }, { required: ['name', 'secret'] });
const keyed = object({ keys: array(key, { minItems: 1 }) }, { required: ['keys'] });

export const provider = object({ aescbc: keyed, aesgcm: keyed, secretbox: keyed, identity: object({}), kms: anything });

const rule = object(
  { resources: array(string, { minItems: 1 }), providers: array(provider, { minItems: 1 }) },
  { required: ['resources', 'providers'] },
);

export const encryptionConfigSchema = named(
  'encryption-configuration',
  object(
    { kind: anything, apiVersion: anything, resources: array(rule, { minItems: 1 }) },
    { required: ['resources'] },
  ),
);
