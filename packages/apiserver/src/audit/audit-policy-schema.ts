import { jsonSchema } from '@naru/component/configuration';

const { anything, array, boolean, enumOf, named, object, string, strings } = jsonSchema;

export const auditLevels = ['None', 'Metadata', 'Request', 'RequestResponse'] as const;
export const auditStages = ['RequestReceived', 'ResponseStarted', 'ResponseComplete', 'Panic'] as const;

const omitStages = array(enumOf(auditStages));

const rule = object(
  {
    level: enumOf(auditLevels),
    users: strings,
    userGroups: strings,
    verbs: strings,
    resources: array(object({ group: string, resources: strings, resourceNames: strings })),
    namespaces: strings,
    nonResourceURLs: strings,
    omitStages,
    omitManagedFields: boolean,
  },
  { required: ['level'] },
);

export const auditPolicySchema = named(
  'audit-policy',
  object({
    kind: anything,
    apiVersion: anything,
    metadata: anything,
    rules: array(rule),
    omitStages,
    omitManagedFields: boolean,
  }),
);
