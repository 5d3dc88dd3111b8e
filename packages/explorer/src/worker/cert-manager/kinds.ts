/** The kinds of cert-manager.io/v1 that naru serves in the absence of cert-manager, with the fields that it reads. */
import {
  customResourceDefinitions,
  defineResource,
  type CustomResourceDefinition,
  type KubeObject,
  type Resource,
} from '@naru/api';

export const GROUP = 'cert-manager.io';

export interface Condition {
  readonly type: string;
  readonly status: 'True' | 'False';
  readonly reason: string;
  readonly message: string;
  readonly observedGeneration?: number;
  readonly lastTransitionTime?: string;
}

export interface Issuer extends KubeObject {
  readonly spec?: { readonly selfSigned?: object; readonly ca?: { readonly secretName?: string } };
  readonly status?: { readonly conditions?: readonly Condition[] };
}

export interface Certificate extends KubeObject {
  readonly spec?: {
    readonly secretName?: string;
    readonly secretTemplate?: Partial<Record<'labels' | 'annotations', Record<string, string>>>;
    readonly issuerRef?: { readonly name?: string; readonly kind?: string; readonly group?: string };
    readonly commonName?: string;
    readonly subject?: { readonly organizations?: string[]; readonly organizationalUnits?: string[] };
    readonly dnsNames?: readonly string[];
    readonly ipAddresses?: readonly string[];
    readonly uris?: readonly string[];
    readonly emailAddresses?: readonly string[];
    readonly isCA?: boolean;
    readonly usages?: readonly string[];
  };
  readonly status?: Issuer['status'];
}

const define = <T extends KubeObject>(kind: string, scope: { readonly namespaced: boolean }): Resource<T> =>
  defineResource<T>({ group: GROUP, resource: `${kind.toLowerCase()}s`, kind, model: kind, ...scope });

export const certificates = define<Certificate>('Certificate', { namespaced: true });
export const issuers = define<Issuer>('Issuer', { namespaced: true });
export const clusterIssuers = define<Issuer>('ClusterIssuer', { namespaced: false });

/** It marks naru's CRDs. Any way of installing cert-manager's own replaces the schema, but not every way removes a label. */
const DESCRIPTION = "Served by naru's test cluster in the absence of cert-manager.";

export const isProvided = ({ spec }: CustomResourceDefinition): boolean =>
  spec.versions[0]?.schema?.openAPIV3Schema?.description === DESCRIPTION;

export const definitionNameOf = ({ resource }: Resource): string => `${resource}.${GROUP}`;

export function definitionOf(resource: Resource): KubeObject {
  const { kind, singular, namespaced } = resource;
  const openAPIV3Schema = { description: DESCRIPTION, type: 'object', 'x-kubernetes-preserve-unknown-fields': true };
  const definition = {
    apiVersion: `${customResourceDefinitions.group}/v1`,
    kind: customResourceDefinitions.kind,
    metadata: { name: definitionNameOf(resource) },
    spec: {
      group: GROUP,
      names: { kind, singular, plural: resource.resource },
      scope: namespaced ? 'Namespaced' : 'Cluster',
      versions: [
        { name: 'v1', served: true, storage: true, schema: { openAPIV3Schema }, subresources: { status: {} } },
      ],
    },
  };
  return definition;
}
