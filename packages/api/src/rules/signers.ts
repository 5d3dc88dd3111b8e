/** Signer names, and the projected volume sources that refer to signers. */
import { fieldInvalid, fieldRequired, type FieldError } from '../field-error.ts';
import type { Unvalidated } from '../object.ts';
import { isDns1123Label, isDns1123Subdomain } from '../validation.ts';
import { invalidAll, labelName, maxBytes, optionalOneOf, required } from './field-rules.ts';
import { localPath } from './file-paths.ts';
import { validateLabelSelector } from './label-selectors.ts';
import { validateAnnotations } from './metadata.ts';

const DOMAIN_BYTES_MAX = 253;
/** A domain, a slash, and a path that has room for a namespace and an object's name. */
const SIGNER_NAME_BYTES_MAX = DOMAIN_BYTES_MAX + 1 + (63 + 1 + 253);
const HOUR_SECONDS = 3600;

export const podCertificateKeyTypes = ['RSA3072', 'RSA4096', 'ECDSAP256', 'ECDSAP384', 'ECDSAP521', 'ED25519'] as const;

export function validateSignerName(path: string, name = ''): FieldError[] {
  if (name === '') return [fieldRequired(path)];
  const [domain = '', rest = '', ...more] = name.split('/');
  if (!name.includes('/') || more.length > 0)
    return [
      fieldInvalid(path, name, "must be a fully qualified domain and path of the form 'example.com/signer-name'"),
    ];
  const labels = (text: string, problemsOf: (label: string) => string[]): FieldError[] => {
    const bad = text.split('.').find((label) => problemsOf(label).length > 0);
    if (bad === undefined) return [];
    return problemsOf(bad).map((each) => fieldInvalid(path, text, `validating label ${JSON.stringify(bad)}: ${each}`));
  };
  return [
    ...maxBytes(path, domain, DOMAIN_BYTES_MAX),
    ...labels(domain, isDns1123Label),
    ...(domain.includes('.')
      ? []
      : [fieldInvalid(path, domain, 'should be a domain with at least two segments separated by dots')]),
    ...labels(rest, isDns1123Subdomain),
    ...maxBytes(path, name, SIGNER_NAME_BYTES_MAX),
  ];
}

/** The name of a signer's ClusterTrustBundle starts with the signer's name, as in `example.com:signer:bundle`. */
export function trustBundleNameProblems(name: string, signerName: string): string[] {
  if (signerName === '')
    return name.includes(':')
      ? ['ClusterTrustBundle without signer name must not have ":" in its name']
      : isDns1123Subdomain(name);
  const prefix = `${signerName.replaceAll('/', ':')}:`;
  return name.startsWith(prefix)
    ? isDns1123Subdomain(name.slice(prefix.length))
    : [`ClusterTrustBundle for signerName ${signerName} must be named with prefix ${prefix}`];
}

/** The range of a pod certificate's `maxExpirationSeconds`. Kubernetes' own signers issue for a day at most. */
export function certificateSecondsOf(signerName = ''): { readonly min: number; readonly max: number } {
  const isBuiltIn = `.${signerName.split('/')[0] ?? ''}`.endsWith('.kubernetes.io');
  return { min: HOUR_SECONDS, max: (isBuiltIn ? 1 : 91) * 24 * HOUR_SECONDS };
}

/** The keys must have a domain. */
export function validateUserAnnotations(
  path: string,
  annotations: Readonly<Record<string, string>> = {},
): FieldError[] {
  const keyErrors = Object.keys(annotations).flatMap((each) => {
    const key = each.toLowerCase();
    const errors = key === '' ? [fieldRequired(path)] : labelName(path, key);
    if (errors.length > 0 || key.includes('/')) return errors;
    return [fieldInvalid(path, key, 'must be a domain-prefixed key (such as "acme.io/foo")')];
  });
  return [...keyErrors, ...validateAnnotations(annotations, path).filter(({ type }) => type === 'FieldValueTooLong')];
}

function validateBundleChoice(path: string, source: Unvalidated<'V1ClusterTrustBundleProjection'>): FieldError[] {
  const { name, signerName, labelSelector } = source;
  if (name !== undefined && signerName !== undefined)
    return [fieldInvalid(path, source, 'only one of name and signerName may be used')];
  if (signerName !== undefined)
    return [
      ...required(`${path}.signerName`, signerName, 'must be a valid signer name'),
      ...validateSignerName(`${path}.signerName`, signerName),
      ...validateLabelSelector(`${path}.labelSelector`, labelSelector),
    ];
  if (name === undefined) return [fieldRequired(path, 'either name or signerName must be specified')];
  const problems = trustBundleNameProblems(name, name.split(':').slice(0, -1).join('/'));
  return [
    ...required(`${path}.name`, name, 'must be a valid object name'),
    ...invalidAll(
      `${path}.name`,
      name,
      problems.map((each) => `not a valid clustertrustbundlename: ${each}`),
    ),
    ...(labelSelector === undefined
      ? []
      : [fieldInvalid(`${path}.labelSelector`, labelSelector, 'labelSelector must be unset if name is specified')]),
  ];
}

export function validateTrustBundleProjection(
  path: string,
  source: Unvalidated<'V1ClusterTrustBundleProjection'>,
): FieldError[] {
  const file = source.path ?? '';
  return [...validateBundleChoice(path, source), ...required(`${path}.path`, file), ...localPath(`${path}.path`, file)];
}

export const podCertificateFiles = ['credentialBundlePath', 'keyPath', 'certificateChainPath'] as const;

export function validatePodCertificateProjection(
  path: string,
  source: Unvalidated<'V1PodCertificateProjection'>,
): FieldError[] {
  const { signerName, keyType = '', maxExpirationSeconds: seconds, userAnnotations } = source;
  const errors = [
    ...validateSignerName(`${path}.signerName`, signerName),
    ...validateUserAnnotations(`${path}.userAnnotations`, userAnnotations),
    ...optionalOneOf(`${path}.keyType`, keyType, podCertificateKeyTypes),
  ];
  const { min, max } = certificateSecondsOf(signerName);
  if (seconds !== undefined && (seconds < min || seconds > max)) {
    const bound = seconds < min ? `>= ${min}` : `<= ${max}`;
    errors.push(
      fieldInvalid(`${path}.maxExpirationSeconds`, seconds, `if provided, maxExpirationSeconds must be ${bound}`),
    );
  }
  const files = podCertificateFiles.filter((field) => source[field] !== undefined);
  if (files.length === 0)
    errors.push(fieldRequired(path, 'specify at least one of credentialBundlePath, keyPath, and certificateChainPath'));
  return [...errors, ...files.flatMap((field) => localPath(`${path}.${field}`, source[field] ?? ''))];
}
