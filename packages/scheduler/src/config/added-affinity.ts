import { isQualifiedName, isValidLabelValue, type NodeSelectorTerm } from '@naru/api';
import type { ValueOf } from '@naru/component/configuration';
import type { PluginOptions } from '../plugins/default-plugins.ts';
import { checkField, configError } from './config-error.ts';
import type { addedAffinity, nodeSelectorTerm } from './config-schema.ts';

function readTerm(term: ValueOf<typeof nodeSelectorTerm>, path: string): NodeSelectorTerm {
  const matchExpressions = (term.matchExpressions ?? []).map(({ key, operator, values = [] }, i) => {
    const at = `${path}.matchExpressions[${i}]`;
    checkField(`${at}.key`, isQualifiedName(key));
    checkField(`${at}.values`, values.flatMap(isValidLabelValue));
    if ((operator === 'In' || operator === 'NotIn') && values.length === 0)
      throw configError(`${at}.values`, `must not be empty for operator ${operator}`);
    if ((operator === 'Exists' || operator === 'DoesNotExist') && values.length > 0)
      throw configError(`${at}.values`, `must be empty for operator ${operator}`);
    if ((operator === 'Gt' || operator === 'Lt') && !/^\d+$/u.test(values.join(',')))
      throw configError(`${at}.values`, `must be one integer for operator ${operator}`);
    return { key, operator, values: [...values] };
  });
  const matchFields = (term.matchFields ?? []).map(({ key, operator, values = [] }, i) => {
    if (values.length !== 1) throw configError(`${path}.matchFields[${i}].values`, 'must have one element');
    return { key, operator, values: [...values] };
  });
  return { matchExpressions, matchFields };
}

/** Validates the `addedAffinity` argument of NodeAffinity. @throws UsageError that names the field */
export function readAddedAffinity(
  affinity: ValueOf<typeof addedAffinity>,
  path: string,
): NonNullable<PluginOptions['addedAffinity']> {
  const {
    requiredDuringSchedulingIgnoredDuringExecution: required,
    preferredDuringSchedulingIgnoredDuringExecution: preferred = [],
  } = affinity;
  const nodeSelectorTerms = (required?.nodeSelectorTerms ?? []).map((term, i) =>
    readTerm(term, `${path}.requiredDuringSchedulingIgnoredDuringExecution.nodeSelectorTerms[${i}]`),
  );
  return {
    ...(required === undefined ? {} : { requiredDuringSchedulingIgnoredDuringExecution: { nodeSelectorTerms } }),
    preferredDuringSchedulingIgnoredDuringExecution: preferred.map(({ weight = 0, preference = {} }, i) => ({
      weight,
      preference: readTerm(preference, `${path}.preferredDuringSchedulingIgnoredDuringExecution[${i}].preference`),
    })),
  };
}
