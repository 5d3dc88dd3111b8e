import { jsonSchema } from '@naru/component/configuration';
import { localModes } from './cluster-authorizer.ts';

const { anything, array, boolean, duration, enumOf, named, nonEmptyString, object } = jsonSchema;

export const webhook = object(
  {
    authorizedTTL: duration,
    cacheAuthorizedRequests: boolean,
    unauthorizedTTL: duration,
    cacheUnauthorizedRequests: boolean,
    timeout: duration,
    subjectAccessReviewVersion: enumOf(['v1', 'v1beta1']),
    matchConditionSubjectAccessReviewVersion: anything,
    failurePolicy: enumOf(['NoOpinion', 'Deny']),
    connectionInfo: object(
      { type: enumOf(['KubeConfigFile']), kubeConfigFile: nonEmptyString },
      { required: ['type', 'kubeConfigFile'] },
    ),
    matchConditions: array(object({ expression: nonEmptyString }, { required: ['expression'] })),
  },
  {
    required: ['timeout', 'subjectAccessReviewVersion', 'failurePolicy', 'connectionInfo'],
    // matchConditionSubjectAccessReviewVersion is required if there are match conditions.
    if: { required: ['matchConditions'], properties: { matchConditions: array(anything, { minItems: 1 }) } },
    // oxlint-disable-next-line unicorn/no-thenable -- a keyword of JSON Schema
    then: {
      required: ['matchConditionSubjectAccessReviewVersion'],
      properties: { matchConditionSubjectAccessReviewVersion: enumOf(['v1']) },
    },
  },
);

const authorizer = object(
  { type: enumOf([...localModes, 'Webhook']), name: nonEmptyString, webhook },
  { required: ['type', 'name'] },
);

export const authorizationConfigSchema = named(
  'authorization-configuration',
  object({ kind: anything, apiVersion: anything, authorizers: array(authorizer) }),
);
