import { fieldInvalid } from '@naru/api';
import type { Strategy } from '../../strategy.ts';

/** The names of webhook configurations, policies and bindings that come from manifest files end with this. */
export const STATIC_SUFFIX = '.static.k8s.io';

const RESERVED = `names ending with "${STATIC_SUFFIX}" are reserved for static manifest-based configurations and cannot be managed via the API`;

/** Refuses to create an object with such a name. One that is already stored gets a warning. */
export function withReservedNames(strategy: Strategy): Strategy {
  return {
    ...strategy,
    validate(object, context) {
      const { name = '' } = object.metadata;
      const isReserved = context !== undefined && name.endsWith(STATIC_SUFFIX);
      return [
        ...(strategy.validate?.(object) ?? []),
        ...(isReserved ? [fieldInvalid('metadata.name', name, RESERVED)] : []),
      ];
    },
    warnings: ({ metadata }) => (metadata.name?.endsWith(STATIC_SUFFIX) === true ? [`metadata.name: ${RESERVED}`] : []),
  };
}
