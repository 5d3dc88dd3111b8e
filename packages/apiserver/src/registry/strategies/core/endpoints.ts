import { fieldRequired, type Endpoints, type FieldError, type UnstructuredObject } from '@naru/api';
import { dnsLabel, dnsSubdomain, endpointAddress, labelName, oneOf, portNumber } from '@naru/api/rules';
import type { Strategy } from '../../strategy.ts';
import { setEndpointsDefaults } from './defaults.ts';
import { protocols } from '../networking/protocols.ts';

function validateEndpoints(object: UnstructuredObject): FieldError[] {
  return ((object as unknown as Endpoints).subsets ?? []).flatMap((subset, i) => {
    const path = `subsets[${i}]`;
    const { addresses = [], notReadyAddresses = [], ports = [] } = subset;
    const errors: FieldError[] = [];
    if (addresses.length === 0 && notReadyAddresses.length === 0)
      errors.push(fieldRequired(path, 'must specify `addresses` or `notReadyAddresses`'));
    for (const [field, list] of [['addresses', addresses] as const, ['notReadyAddresses', notReadyAddresses] as const])
      for (const [j, { ip, hostname = '', nodeName }] of list.entries()) {
        const at = `${path}.${field}[${j}]`;
        errors.push(...endpointAddress(`${at}.ip`, ip ?? ''));
        if (hostname !== '') errors.push(...dnsLabel(`${at}.hostname`, hostname));
        if (nodeName !== undefined) errors.push(...dnsSubdomain(`${at}.nodeName`, nodeName));
      }
    for (const [j, { name = '', port, protocol, appProtocol }] of ports.entries()) {
      const at = `${path}.ports[${j}]`;
      if (name === '') {
        if (ports.length > 1) errors.push(fieldRequired(`${at}.name`));
      } else errors.push(...dnsLabel(`${at}.name`, name));
      errors.push(...portNumber(`${at}.port`, port ?? 0), ...oneOf(`${at}.protocol`, protocol, protocols));
      if (appProtocol !== undefined) errors.push(...labelName(`${at}.appProtocol`, appProtocol));
    }
    return errors;
  });
}

export const endpointsStrategy: Strategy = {
  applyDefaults: setEndpointsDefaults,
  validate: validateEndpoints,
  allowCreateOnUpdate: true,
};
