import {
  equalJson,
  fieldInvalid,
  isExtendedResource,
  isQualifiedName,
  type FieldError,
  type UnstructuredObject,
  type Unvalidated,
} from '@naru/api';
import type { Strategy } from '../../strategy.ts';
import { specOf } from '../spec-of.ts';
import { boundedList, validateConfiguration, validateSelectors } from './device-rules.ts';

type ClassSpec = Unvalidated<'V1DeviceClassSpec'>;

function validateClass(object: UnstructuredObject, old?: UnstructuredObject): FieldError[] {
  const { selectors, config, extendedResourceName: name } = specOf<ClassSpec>(object);
  // Stored selectors stay valid, even if new ones are checked more strictly.
  const areStored = old !== undefined && equalJson(selectors, specOf<ClassSpec>(old).selectors);
  const isValidName = name === undefined || (isExtendedResource(name) && isQualifiedName(name).length === 0);
  return [
    ...validateSelectors('spec.selectors', areStored ? [] : selectors),
    ...boundedList('spec.config', config, {}, validateConfiguration),
    ...(isValidName ? [] : [fieldInvalid('spec.extendedResourceName', name, 'must be a valid extended resource name')]),
  ];
}

export const deviceClassStrategy: Strategy = {
  validate: (object) => validateClass(object),
  validateUpdate: validateClass,
};
