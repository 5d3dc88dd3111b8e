/** The valid objects that the field walk starts from: the samples of the request corpus, and variants of them. */
import { apiVersionOf, builtInResources, type Resource } from '@naru/api';
import { workloadSamples } from '../differential/kind-samples.ts';
import { newerSamples } from '../differential/newer-samples.ts';
import { policySamples } from '../differential/policy-samples.ts';
import { promotedSamples } from '../differential/promoted-samples.ts';
import type { Json } from '../differential/request.ts';
import { variants, type Variant } from './variants-data.ts';

export interface Subject {
  /** As `Service` or `Service/LoadBalancer`. */
  readonly title: string;
  readonly resource: Resource;
  readonly object: Json;
  readonly status: Json;
  readonly isWanted: (path: string) => boolean;
}

/** Pod specs are walked in full only under Pod, CRD schemas not at all, and metadata only under ConfigMap. */
const skipped = [
  /^(apiVersion|kind)$/u,
  /template\.spec\.(?!(restartPolicy|activeDeadlineSeconds|ephemeralContainers|hostNetwork|serviceAccount)$)/u,
  /openAPIV3Schema\./u,
  /\.metadata\.(?!(name|namespace|labels|annotations|finalizers)$)/u,
  /inlineVolumeSpec\.(?!csi)\w+\./u,
  // A dry run skips the storage layer, which is where upstream handles the last two.
  /^metadata\.(managedFields|namespace|resourceVersion|selfLink)$/u,
];

function subjectOf(variant: Variant): Subject {
  const { kind, apiVersion, title, only, name = 'one', status = {} } = variant;
  const resource = builtInResources.find((each) => each.kind === kind && apiVersionOf(each) === apiVersion);
  if (resource === undefined) throw new Error(`${apiVersion} has no kind ${kind}`);
  const isWanted = (path: string): boolean =>
    !skipped.some((each) => each.test(path)) &&
    (kind === 'ConfigMap' || !/^metadata\.(?!name$)/u.test(path)) &&
    (only?.some((each) => each.startsWith(path) || path.startsWith(each)) ?? true);
  return {
    title: title === undefined ? kind : `${kind}/${title}`,
    resource,
    object: { apiVersion: apiVersionOf(resource), kind, metadata: { name }, ...variant.object },
    status,
    isWanted,
  };
}

const samples = [...workloadSamples, ...policySamples, ...newerSamples, ...promotedSamples].filter(
  ({ kind }) => !variants.some((each) => each.kind === kind && each.title === undefined),
);

export const subjects: readonly Subject[] = [
  ...samples.map((each): Variant => {
    const isAmbiguous = samples.filter(({ kind }) => kind === each.kind).length > 1;
    return isAmbiguous ? { ...each, title: each.apiVersion } : each;
  }),
  ...variants,
].map(subjectOf);
