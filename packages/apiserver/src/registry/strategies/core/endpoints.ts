import { fieldRequired, pushAll, type Endpoints, type FieldError } from '@naru/api';
import { dnsLabel, dnsSubdomain, eachOf, endpointAddress, labelName, oneOf, portNumber } from '@naru/api/rules';
import type { Strategy } from '../../strategy.ts';
import { setEndpointsDefaults } from './defaults.ts';
import { protocols } from '../networking/protocols.ts';
import { ipWarnings } from '../warnings.ts';

function validateEndpoints(object: Endpoints): FieldError[] {
  return eachOf('subsets', object.subsets, (path, subset) => {
    const { addresses = [], notReadyAddresses = [], ports = [] } = subset;
    const errors: FieldError[] = [];
    if (addresses.length === 0 && notReadyAddresses.length === 0)
      errors.push(fieldRequired(path, 'must specify `addresses` or `notReadyAddresses`'));
    for (const [field, list] of [['addresses', addresses] as const, ['notReadyAddresses', notReadyAddresses] as const])
      for (const [j, { ip, hostname = '', nodeName }] of list.entries()) {
        const at = `${path}.${field}[${j}]`;
        pushAll(errors, endpointAddress(`${at}.ip`, ip ?? ''));
        if (hostname !== '') pushAll(errors, dnsLabel(`${at}.hostname`, hostname));
        if (nodeName !== undefined) pushAll(errors, dnsSubdomain(`${at}.nodeName`, nodeName));
      }
    for (const [j, { name = '', port, protocol, appProtocol }] of ports.entries()) {
      const at = `${path}.ports[${j}]`;
      if (name === '') {
        if (ports.length > 1) errors.push(fieldRequired(`${at}.name`));
      } else pushAll(errors, dnsLabel(`${at}.name`, name));
      pushAll(errors, [...portNumber(`${at}.port`, port ?? 0), ...oneOf(`${at}.protocol`, protocol, protocols)]);
      if (appProtocol !== undefined) pushAll(errors, labelName(`${at}.appProtocol`, appProtocol));
    }
    return errors;
  });
}

export const endpointsStrategy: Strategy<Endpoints> = {
  applyDefaults: setEndpointsDefaults,
  validate: validateEndpoints,
  allowCreateOnUpdate: true,
  warnings: ({ metadata, subsets }) =>
    metadata.labels?.['endpoints.kubernetes.io/managed-by'] === 'endpoint-controller'
      ? []
      : eachOf('subsets', subsets, (path, subset) =>
          (['addresses', 'notReadyAddresses'] as const).flatMap((field) =>
            eachOf(`${path}.${field}`, subset[field], (at, { ip }) => ipWarnings(`${at}.ip`, ip)),
          ),
        ),
};
