import { fieldInvalid, isExtendedResource, isQualifiedName, type Unvalidated } from '@naru/api';
import type { Strategy } from '../../strategy.ts';
import { specOf } from '../spec-of.ts';
import { boundedList, validateConfiguration, validateSelectors } from './device-rules.ts';

type ClassSpec = Unvalidated<'V1DeviceClassSpec'>;

export const deviceClassStrategy: Strategy = {
  validate(object) {
    const { selectors, config, extendedResourceName: name } = specOf<ClassSpec>(object);
    const isValidName = name === undefined || (isExtendedResource(name) && isQualifiedName(name).length === 0);
    return [
      ...validateSelectors('spec.selectors', selectors),
      ...boundedList('spec.config', config, {}, validateConfiguration),
      ...(isValidName
        ? []
        : [fieldInvalid('spec.extendedResourceName', name, 'must be a valid extended resource name')]),
    ];
  },
};
