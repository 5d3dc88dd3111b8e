import {
  equalJson,
  fieldInvalid,
  fieldRequired,
  isDns1123Subdomain,
  parseIp,
  pushAll,
  semanticDeepEqual,
  type EndpointSlice,
  type FieldError,
} from '@naru/api';
import {
  canonicalIpAddress,
  dnsLabel,
  dnsSubdomain,
  duplicates,
  eachOf,
  endpointAddress,
  immutable,
  invalidAll,
  ipAddress,
  labelName,
  labelValue,
  maxItems,
  oneOf,
  tooMany,
  unique,
} from '@naru/api/rules';
import type { Strategy } from '../../strategy.ts';
import { setEndpointSliceDefaults } from '../core/defaults.ts';
import { protocols } from '../networking/protocols.ts';

const ENDPOINTS_PER_SLICE_MAX = 1000;

const PORTS_PER_SLICE_MAX = 20_000;

const HINTS_MAX = 8;

const ADDRESSES_PER_ENDPOINT_MAX = 100;

function validateEndpointSlice(object: EndpointSlice): FieldError[] {
  const { addressType, endpoints = [], ports = [] } = object;
  const errors = oneOf('addressType', addressType, ['FQDN', 'IPv4', 'IPv6']);
  if (endpoints.length > ENDPOINTS_PER_SLICE_MAX)
    errors.push(tooMany('endpoints', endpoints.length, ENDPOINTS_PER_SLICE_MAX));
  for (const [i, { addresses = [], hostname, nodeName, hints }] of endpoints.entries()) {
    const path = `endpoints[${i}]`;
    if (addresses.length === 0) errors.push(fieldRequired(`${path}.addresses`, 'must contain at least 1 address'));
    else if (addresses.length > ADDRESSES_PER_ENDPOINT_MAX)
      errors.push(tooMany(`${path}.addresses`, addresses.length, ADDRESSES_PER_ENDPOINT_MAX));
    for (const [j, each] of addresses.entries())
      pushAll(errors, sliceAddress(`${path}.addresses[${j}]`, each, addressType));
    if (hostname !== undefined) pushAll(errors, dnsLabel(`${path}.hostname`, hostname));
    if (nodeName !== undefined) pushAll(errors, dnsSubdomain(`${path}.nodeName`, nodeName));
    if (hints !== undefined)
      pushAll(errors, [
        ...validateHints(`${path}.hints.forZones`, hints.forZones, labelValue),
        ...validateHints(`${path}.hints.forNodes`, hints.forNodes, dnsSubdomain),
      ]);
  }
  if (ports.length > PORTS_PER_SLICE_MAX) errors.push(tooMany('ports', ports.length, PORTS_PER_SLICE_MAX));
  const names = new Set<string>();
  for (const [i, { name = '', protocol, appProtocol }] of ports.entries()) {
    const path = `ports[${i}]`;
    if (appProtocol !== undefined) pushAll(errors, labelName(`${path}.appProtocol`, appProtocol));
    if (name !== '') pushAll(errors, dnsLabel(`${path}.name`, name));
    pushAll(errors, unique(`${path}.name`, name, names));
    pushAll(errors, oneOf(`${path}.protocol`, protocol, protocols));
  }
  return errors;
}

function validateHints(
  path: string,
  hints: readonly { readonly name?: string }[] | undefined,
  validateName: (path: string, name: string) => FieldError[],
): FieldError[] {
  const names = hints?.map(({ name = '' }) => name);
  return [
    ...maxItems(path, names, HINTS_MAX),
    ...duplicates(path, names, '.name'),
    ...eachOf(path, names, (at, name) => validateName(`${at}.name`, name)),
  ];
}

function sliceAddress(path: string, text: string, type: string | undefined): FieldError[] {
  switch (type) {
    case 'IPv4':
      return familyErrors(path, text, 4);
    case 'IPv6':
      return familyErrors(path, text, 6);
    case 'FQDN':
      return invalidAll(path, text, isDns1123Subdomain(text.replace(/\.$/u, '')));
    default:
      return [];
  }
}

function familyErrors(path: string, text: string, family: 4 | 6): FieldError[] {
  const errors = family === 6 ? canonicalIpAddress(path, text) : ipAddress(path, text);
  if (errors.length > 0) return errors;
  if (parseIp(text)?.family === family) return endpointAddress(path, text);
  return [fieldInvalid(path.replace(/\[\d+\]$/u, ''), text, `must be an IPv${family} address`)];
}

/** `deprecatedTopology` could be written only through the removed v1beta1 API. */
function dropTopology(object: EndpointSlice): void {
  for (const endpoint of object.endpoints ?? []) delete endpoint.deprecatedTopology;
}

export const endpointSliceStrategy: Strategy<EndpointSlice> = {
  prepareForCreate: dropTopology,
  prepareForUpdate(object, old) {
    // As upstream, the dropped field still counts as a change.
    if (!equalJson(object.endpoints, old.endpoints)) object.metadata.generation = (old.metadata.generation ?? 0) + 1;
    dropTopology(object);
  },
  applyDefaults: setEndpointSliceDefaults,
  // Label changes also increment the generation, because labels associate the slice with its Service.
  specChanged({ metadata, ...slice }, { metadata: before, ...old }) {
    return !equalJson(slice, old) || !semanticDeepEqual(metadata.labels, before.labels);
  },
  validate: validateEndpointSlice,
  validateUpdate: (object, old) => [
    ...validateEndpointSlice(object),
    ...immutable('addressType', object.addressType, old.addressType),
  ],
  // Validation already requires the canonical form of an address.
  warnings: ({ addressType }, old) =>
    addressType === 'FQDN' && old === undefined ? ['spec.addressType: FQDN endpoints are deprecated'] : [],
};
