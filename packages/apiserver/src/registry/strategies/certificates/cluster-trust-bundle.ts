import { fieldInvalid, type ClusterTrustBundle, type FieldError } from '@naru/api';
import { immutable, invalidAll, maxBytes, trustBundleNameProblems, validateSignerName } from '@naru/api/rules';
import { certificateIn, hasCaBit, pemBlocks } from '@naru/component';
import type { Strategy } from '../../strategy.ts';

const BUNDLE_BYTES_MAX = 1024 * 1024;

function bundleProblems(text: string): string[] {
  const blocks = pemBlocks(text);
  if (blocks.length === 0) return ['at least one trust anchor must be provided'];
  const problems = blocks.flatMap(({ type, hasHeaders, bytes }, i) => {
    if (type !== 'CERTIFICATE') return `entry ${i} has bad block type: ${type}`;
    if (hasHeaders) return `entry ${i} has PEM block headers`;
    const certificate = certificateIn(bytes);
    if (certificate === undefined) return `entry ${i} does not parse as X.509`;
    return hasCaBit(certificate) ? [] : `entry ${i} does not have the CA bit set`;
  });
  if (problems.length > 0) return problems;
  return [...Map.groupBy(blocks.keys(), (i) => blocks[i]?.bytes.toString('latin1')).values()]
    .filter((indices) => indices.length > 1)
    .map((indices) => `duplicate trust anchor (indices [${indices.join(' ')}])`);
}

function validateBundle({ spec }: ClusterTrustBundle): FieldError[] {
  const errors = maxBytes('spec.trustBundle', spec.trustBundle, BUNDLE_BYTES_MAX);
  if (errors.length > 0) return errors;
  return bundleProblems(spec.trustBundle).map((each) => fieldInvalid('spec.trustBundle', '<value omitted>', each));
}

function validateNames({ metadata: { name = '' }, spec: { signerName = '' } }: ClusterTrustBundle): FieldError[] {
  return [
    ...(name === '' ? [] : invalidAll('metadata.name', name, trustBundleNameProblems(name, signerName))),
    ...(signerName === '' ? [] : validateSignerName('spec.signerName', signerName)),
  ];
}

export const clusterTrustBundleStrategy: Strategy<ClusterTrustBundle> = {
  validate: (bundle) => [...validateNames(bundle), ...validateBundle(bundle)],
  validateUpdate: (bundle, old) => [
    ...validateNames(bundle),
    ...(bundle.spec.trustBundle === old.spec.trustBundle ? [] : validateBundle(bundle)),
    ...immutable('spec.signerName', bundle.spec.signerName ?? '', old.spec.signerName ?? ''),
  ],
  selectableFields: { 'spec.signerName': ({ spec }) => spec?.signerName ?? '' },
  allowUnconditionalUpdate: false,
};
