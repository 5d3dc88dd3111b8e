/** Parses the AuthenticationConfiguration of `--authentication-config`. Its JWT issuers are reloaded when the file changes. */
import { celEnvironment, CelError, type CelProgram, compileCel } from '@naru/cel';
import { fieldError, parseConfiguration, type ConfigurationFile, type ValueOf } from '@naru/component/configuration';
import { certificatesOf } from '@naru/component';
import {
  authenticationConfigSchema,
  type authenticator,
  type claimRule,
  type prefixedSource,
} from './authentication-config-schema.ts';
import { claimMapping, type ClaimMappings, type ClaimRule, type ClaimSource } from './claim-mapping.ts';
import { oidcAlgorithms, type OidcOptions } from './oidc-authenticator.ts';
import { compileCondition } from '../webhook/typed-expression.ts';

export const AUTHENTICATION_CONFIG = 'authentication-config';

interface AuthenticationSettings {
  readonly jwt: readonly OidcOptions[];
  /** Whether anonymous requests are allowed, or the paths that allow them. Undefined if the file has no `anonymous` field. */
  readonly anonymous: boolean | readonly string[] | undefined;
}

export interface AuthenticationConfig extends ConfigurationFile, AuthenticationSettings {}

type Authenticator = ValueOf<typeof authenticator>;

const SOURCE_REQUIRED = 'Required value: claim or expression is required';

const invalid = (field: string, why: string): Error => fieldError(`--${AUTHENTICATION_CONFIG}`, field, why);
const invalidValue = (field: string, value: string, why: string): Error =>
  invalid(field, `Invalid value: ${JSON.stringify(value)}: ${why}`);

/**
 * `ownIssuers` are the ServiceAccount token issuers, which JWT authenticators must not use.
 * @throws UsageError with the path of the invalid field.
 */
export function parseAuthenticationConfig(text: string, ownIssuers: readonly string[]): AuthenticationSettings {
  const { jwt: authenticators = [], anonymous } = parseConfiguration(text, authenticationConfigSchema, {
    flag: AUTHENTICATION_CONFIG,
    kind: 'AuthenticationConfiguration',
    apiVersions: ['apiserver.config.k8s.io/v1', 'apiserver.config.k8s.io/v1beta1'],
  });
  const urls = new Set<string>();
  const jwt = authenticators.map((each, i) => {
    const options = readAuthenticator(each, `jwt[${i}]`, ownIssuers);
    for (const url of [options.issuerUrl, options.discoveryUrl])
      if (url !== undefined && urls.has(url))
        throw invalid(`jwt[${i}].issuer`, `Duplicate value: ${JSON.stringify(url)}`);
      else if (url !== undefined) urls.add(url);
    return options;
  });
  return { jwt, anonymous: readAnonymous(anonymous) };
}

function readAnonymous(
  anonymous: ValueOf<typeof authenticationConfigSchema>['anonymous'],
): AuthenticationSettings['anonymous'] {
  if (anonymous === undefined) return undefined;
  const { enabled = false, conditions = [] } = anonymous;
  const paths = conditions.map(({ path }, i) => {
    if (!path.startsWith('/')) throw invalidValue(`anonymous.conditions[${i}].path`, path, 'must begin with /');
    return path;
  });
  if (paths.length === 0) return enabled;
  if (!enabled)
    throw invalid('anonymous.conditions', 'Invalid value: enabled should be set to true when conditions are defined');
  return paths;
}

function readAuthenticator(given: Authenticator, at: string, ownIssuers: readonly string[]): OidcOptions {
  const { issuer, claimMappings = {}, claimValidationRules = [], userValidationRules = [] } = given;
  const options = {
    mappings: readMappings(claimMappings, `${at}.claimMappings`),
    claimRules: claimValidationRules.map((rule, i) => readRule(rule, `${at}.claimValidationRules[${i}]`, 'claims')),
    userRules: userValidationRules.map((rule, i) => readRule(rule, `${at}.userValidationRules[${i}]`, 'user')),
  };
  requireVerifiedEmail(`${at}.claimMappings`, options);
  for (const [field, rules] of Object.entries({ claimValidationRules, userValidationRules })) {
    const keys = rules.map((rule: ValueOf<typeof claimRule>) => JSON.stringify(rule.claim ?? rule.expression));
    const i = keys.findIndex((key, index) => keys.indexOf(key) < index);
    if (i !== -1) throw invalid(`${at}.${field}[${i}]`, `Duplicate value: ${keys[i]}`);
  }
  return {
    ...readIssuer(issuer, `${at}.issuer`, ownIssuers),
    signingAlgs: oidcAlgorithms,
    mapClaims: claimMapping(options),
    groupsClaim: claimMappings.groups?.claim,
  };
}

function readIssuer(
  issuer: Authenticator['issuer'],
  at: string,
  ownIssuers: readonly string[],
): Omit<OidcOptions, 'signingAlgs' | 'mapClaims'> {
  const { url: issuerUrl, discoveryURL: discoveryUrl, audiences = [], certificateAuthority: ca } = issuer;
  checkHttpsUrl(issuerUrl, `${at}.url`);
  if (ownIssuers.includes(issuerUrl))
    throw invalidValue(`${at}.url`, issuerUrl, 'URL must not overlap with disallowed issuers');
  if (discoveryUrl !== undefined) checkHttpsUrl(discoveryUrl, `${at}.discoveryURL`);
  if (discoveryUrl?.replace(/\/$/u, '') === issuerUrl.replace(/\/$/u, ''))
    throw invalid(`${at}.discoveryURL`, 'Invalid value: discoveryURL must be different from URL');
  if (audiences.length === 0)
    throw invalid(`${at}.audiences`, 'Required value: at least one jwt.issuer.audiences is required');
  if (audiences.length > 1 && issuer.audienceMatchPolicy === undefined)
    throw invalid(`${at}.audienceMatchPolicy`, 'Required value');
  try {
    if (ca !== undefined && ca !== '') certificatesOf(ca);
  } catch (error) {
    throw invalid(`${at}.certificateAuthority`, `Invalid value: ${(error as Error).message}`);
  }
  const egressSelectorType = issuer.egressSelectorType === '' ? undefined : (issuer.egressSelectorType ?? undefined);
  return { issuerUrl, discoveryUrl, audiences, ca: ca === '' ? undefined : ca, egressSelectorType };
}

function checkHttpsUrl(url: string, at: string): void {
  const parsed = URL.canParse(url) ? new URL(url) : undefined;
  if (parsed?.protocol !== 'https:') throw invalidValue(at, url, 'URL scheme must be https');
  if (parsed.username + parsed.password !== '' || parsed.search !== '' || parsed.hash !== '')
    throw invalidValue(at, url, 'URL must not contain a username, a query or a fragment');
}

function readMappings(mappings: NonNullable<Authenticator['claimMappings']>, at: string): ClaimMappings {
  const username = readSource(mappings.username, `${at}.username`, { hasPrefix: true });
  if (username === undefined) throw invalid(`${at}.username`, SOURCE_REQUIRED);
  const keys = new Set<string>();
  const extra = (mappings.extra ?? []).map(({ key, valueExpression }, i) => {
    const field = `${at}.extra[${i}].key`;
    if (!/^[a-z0-9.-]+\.[a-z0-9-]+\/[^A-Z]+$/u.test(key))
      throw invalidValue(field, key, 'must be a lower-case domain-prefixed path');
    if (/(^|\.)(kubernetes|k8s)\.io\//u.test(key))
      throw invalidValue(field, key, 'k8s.io, kubernetes.io and their subdomains are reserved for Kubernetes use');
    if (keys.has(key)) throw invalid(field, `Duplicate value: ${JSON.stringify(key)}`);
    keys.add(key);
    return { key, program: compile(valueExpression, `${at}.extra[${i}].valueExpression`, 'claims') };
  });
  const groups = readSource(mappings.groups, `${at}.groups`, { hasPrefix: true });
  return { username, groups, uid: readSource(mappings.uid, `${at}.uid`, { hasPrefix: false }), extra };
}

function readSource(
  source: ValueOf<typeof prefixedSource> | undefined,
  at: string,
  { hasPrefix }: { readonly hasPrefix: boolean },
): ClaimSource | undefined {
  if (source === undefined) return undefined;
  const { claim = '', expression, prefix } = source;
  if (expression !== undefined) {
    if (claim !== '' || prefix !== undefined)
      throw invalid(at, "Invalid value: claim and prefix can't be set when expression is");
    return { program: compile(expression, `${at}.expression`, 'claims') };
  }
  if (claim === '') throw invalid(at, SOURCE_REQUIRED);
  if (hasPrefix && prefix === undefined)
    throw invalid(
      `${at}.prefix`,
      'Required value: prefix is required when claim is set. It can be set to an empty string to disable prefixing',
    );
  return { claim, prefix: prefix ?? '' };
}

function readRule(rule: ValueOf<typeof claimRule>, at: string, variable: 'claims' | 'user'): ClaimRule {
  const { claim, requiredValue = '', expression, message } = rule;
  if (claim !== undefined) {
    if (expression !== undefined || message !== undefined)
      throw invalid(at, "Invalid value: claim and expression can't both be set");
    if (typeof requiredValue !== 'string') throw invalid(`${at}.requiredValue`, 'must be a string');
    return { claim, requiredValue };
  }
  if (expression === undefined) throw invalid(`${at}.expression`, 'Required value');
  if (requiredValue !== '')
    throw invalid(`${at}.requiredValue`, 'Invalid value: may not be specified when expression is set');
  return { program: compile(expression, `${at}.expression`, variable, 'bool'), message: message ?? '' };
}

function compile(expression: string, at: string, variable: string, type?: string): CelProgram {
  try {
    if (variable === 'user') return compileCondition(expression, variable, 'V1UserInfo');
    return compileCel(celEnvironment([variable]), expression, type);
  } catch (error) {
    if (!(error instanceof CelError)) throw error;
    throw invalidValue(at, expression, error.message);
  }
}

/** A username expression may use `claims.email` only if some expression also uses `claims.email_verified`. */
function requireVerifiedEmail(
  at: string,
  { mappings, claimRules }: { readonly mappings: ClaimMappings; readonly claimRules: readonly ClaimRule[] },
): void {
  const { username, extra } = mappings;
  if (!('program' in username) || !/\bclaims\s*\.\??email\b/u.test(username.program.expression)) return;
  const rules = claimRules.flatMap((rule) => ('program' in rule ? [rule.program] : []));
  const programs = [username.program, ...extra.map(({ program }) => program), ...rules];
  if (programs.some(({ expression }) => /\bclaims\.\??email_verified\b/u.test(expression))) return;
  throw invalid(
    `${at}.username.expression`,
    'Invalid value: claims.email_verified must be used in claimMappings.username.expression or claimMappings.extra[*].valueExpression or claimValidationRules[*].expression when claims.email is used in claimMappings.username.expression',
  );
}
