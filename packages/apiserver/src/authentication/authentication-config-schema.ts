import { jsonSchema } from '@naru/component/configuration';

const { anything, array, boolean, enumOf, named, nonEmptyString, object, string } = jsonSchema;

/** Upstream's limit on JWT authenticators. */
const ISSUERS_MAX = 64;

const issuer = object(
  {
    url: nonEmptyString,
    discoveryURL: nonEmptyString,
    certificateAuthority: string,
    audiences: array(nonEmptyString, { uniqueItems: true }),
    audienceMatchPolicy: enumOf(['MatchAny']),
    egressSelectorType: anything,
  },
  { required: ['url'] },
);

const source = { claim: string, expression: nonEmptyString };
export const prefixedSource = object({ ...source, prefix: string });

const claimMappings = object({
  username: prefixedSource,
  groups: prefixedSource,
  uid: object(source),
  extra: array(
    object({ key: nonEmptyString, valueExpression: nonEmptyString }, { required: ['key', 'valueExpression'] }),
  ),
});

const rule = { expression: nonEmptyString, message: string };
export const claimRule = object({ ...rule, claim: nonEmptyString, requiredValue: anything });

export const authenticator = object(
  { issuer, claimMappings, claimValidationRules: array(claimRule), userValidationRules: array(object(rule)) },
  { required: ['issuer'] },
);

export const authenticationConfigSchema = named(
  'authentication-configuration',
  object({
    kind: anything,
    apiVersion: anything,
    jwt: array(authenticator, { maxItems: ISSUERS_MAX }),
    anonymous: object({
      enabled: boolean,
      conditions: array(object({ path: nonEmptyString }, { required: ['path'] })),
    }),
  }),
);
