/** The strategies of ResourceClaim and ResourceClaimTemplate. */
import { equalJson, fieldInvalid, type FieldError, type UnstructuredObject, type Unvalidated } from '@naru/api';
import { immutableMessage, validateTemplateMetadata } from '@naru/api/rules';
import { keepAllButStatus } from '../reset-fields.ts';
import type { Strategy } from '../../strategy.ts';
import { specOf, statusOf } from '../spec-of.ts';
import { setClaimDefaults, setTolerationDefaults, validateClaimSpec, type ClaimSpec } from './claim-spec.ts';
import { dropDeallocatedDevices, validateClaimStatus, type ClaimStatus } from './claim-status.ts';

function validateSpecUnchanged(object: UnstructuredObject, old: UnstructuredObject): FieldError[] {
  return equalJson(object['spec'], old['spec']) ? [] : [fieldInvalid('spec', object['spec'], immutableMessage)];
}

export const resourceClaimStrategy: Strategy = {
  emptyStatus: {},
  applyDefaults(object) {
    setClaimDefaults((object['spec'] ??= {}));
    for (const { tolerations } of statusOf<ClaimStatus>(object).allocation?.devices?.results ?? [])
      setTolerationDefaults(tolerations);
  },
  validate: (object) => validateClaimSpec(specOf<ClaimSpec>(object), 'spec'),
  validateUpdate: validateSpecUnchanged,
  resetFields: { status: ['metadata', 'spec'] },
  prepareForStatusUpdate(object, old) {
    keepAllButStatus(object, old, resourceClaimStrategy);
    dropDeallocatedDevices(object, old);
  },
  validateStatusUpdate: validateClaimStatus,
};

type TemplateSpec = Unvalidated<'V1ResourceClaimTemplateSpec'>;

export const resourceClaimTemplateStrategy: Strategy = {
  applyDefaults(object) {
    const spec = (object['spec'] ??= {}) as TemplateSpec;
    spec.metadata ??= {};
    setClaimDefaults((spec.spec ??= {}));
  },
  validate(object) {
    const { metadata, spec = {} } = specOf<TemplateSpec>(object);
    return [...validateTemplateMetadata('spec.metadata', metadata), ...validateClaimSpec(spec, 'spec.spec')];
  },
  validateUpdate: validateSpecUnchanged,
};
