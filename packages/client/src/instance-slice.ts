/** EndpointSlices that point a Service at one instance of a component. Each instance has its own, because their ports may differ. */
import {
  equalJson,
  familyOf,
  namespaceOf,
  parseIp,
  wellKnownLabels,
  type EndpointSlice,
  type Service,
} from '@naru/api';

const INSTANCE_ANNOTATION = 'naru.dev/instance';

export interface InstanceSliceOptions {
  readonly service: Pick<Service, 'metadata'>;
  /** The start of the slice's name. Default: the Service's name. */
  readonly namePrefix?: string;
  /** The managed-by label, which keeps the cluster's EndpointSlice controllers away. */
  readonly managedBy: string;
  readonly labels?: Readonly<Record<string, string>>;
  readonly instance: { readonly id: string; readonly address: string };
  /** The instance's address in the other IP family, if this slice is for that one. */
  readonly secondaryAddress?: string | undefined;
  /** The node that has the instance's address, if any. */
  readonly nodeName?: string | undefined;
  readonly ports: NonNullable<EndpointSlice['ports']>;
}

/** An IPv6 address is spelled out in hexadecimal, because its short form may end with a colon. */
export function sliceSuffixOf(address: string): string {
  const ip = address.includes(':') ? parseIp(address) : undefined;
  return `-${ip?.number.toString(16).padStart(32, '0') ?? address.replaceAll('.', '-')}`;
}

/** The name depends on the address, so that a restarted instance takes over the slice. */
export function newInstanceSlice(options: InstanceSliceOptions): EndpointSlice {
  const { service, managedBy, labels, instance, secondaryAddress, nodeName, ports } = options;
  const address = secondaryAddress ?? instance.address;
  const infix = secondaryAddress === undefined ? '' : `-${familyOf(address).toLowerCase()}`;
  const { name = '' } = service.metadata;
  return {
    apiVersion: 'discovery.k8s.io/v1',
    kind: 'EndpointSlice',
    metadata: {
      name: (options.namePrefix ?? name) + infix + sliceSuffixOf(instance.address),
      namespace: namespaceOf(service),
      labels: { ...labels, [wellKnownLabels.serviceName]: name, [wellKnownLabels.endpointSliceManagedBy]: managedBy },
      annotations: { [INSTANCE_ANNOTATION]: instance.id },
    },
    addressType: familyOf(address),
    endpoints: [{ addresses: [address], conditions: { ready: true }, ...(nodeName !== undefined && { nodeName }) }],
    ports,
  };
}

/** The ID of the instance that wrote a slice last. */
export const instanceOf = (slice: EndpointSlice): string | undefined =>
  slice.metadata.annotations?.[INSTANCE_ANNOTATION];

/** `slice` with the content of `wanted`, keeping other labels and annotations; undefined if it has that content already. */
export function updatedSlice(slice: EndpointSlice, wanted: EndpointSlice): EndpointSlice | undefined {
  const labels = { ...slice.metadata.labels, ...wanted.metadata.labels };
  const annotations = { ...slice.metadata.annotations, ...wanted.metadata.annotations };
  const updated = { ...slice, ...wanted, metadata: { ...slice.metadata, labels, annotations } };
  return equalJson(updated, slice) ? undefined : updated;
}
