import { fieldForbidden, fieldInvalid, fieldRequired, pushAll, type FieldError } from '@naru/api';
import { eachOf, labelName, quantityAt, unique, validateContainerResourceName } from '@naru/api/rules';
import type { Strategy } from '../../strategy.ts';
import { setLimitRangeDefaults } from './defaults.ts';
import { specOf } from '../spec-of.ts';

type Resources = Record<string, string>;

interface LimitItem {
  type?: string;
  min?: Resources;
  max?: Resources;
  default?: Resources;
  defaultRequest?: Resources;
  maxLimitRequestRatio?: Resources;
}

const limitTypes = ['Container', 'PersistentVolumeClaim', 'Pod'];

export const limitRangeStrategy: Strategy = {
  applyDefaults: setLimitRangeDefaults,
  // A LimitRange without a name is named after its UID.
  prepareForCreate({ metadata }) {
    if ((metadata.name ?? '') === '' && metadata.uid !== undefined) metadata.name = metadata.uid;
  },
  validate(object) {
    const { limits = [] } = specOf<{ limits: LimitItem[] }>(object);
    const types = new Set<string>();
    return eachOf('spec.limits', limits, (path, limit) => {
      const type = limit.type ?? '';
      const errors: FieldError[] = labelName(`${path}.type`, type);
      if (errors.length === 0 && !type.includes('/') && !limitTypes.includes(type))
        errors.push(fieldInvalid(`${path}.type`, type, 'must be a standard limit type or fully qualified'));
      pushAll(errors, unique(`${path}.type`, type, types));
      if (type === 'Pod')
        for (const field of ['default', 'defaultRequest'] as const)
          if (limit[field] !== undefined)
            errors.push(fieldForbidden(`${path}.${field}`, "may not be specified when `type` is 'Pod'"));
      if (type === 'Container' || type === 'Pod')
        for (const field of ['min', 'max', 'default', 'defaultRequest', 'maxLimitRequestRatio'] as const)
          for (const name of Object.keys(limit[field] ?? {}))
            pushAll(errors, validateContainerResourceName(`${path}.${field}[${name}]`, name));
      if (type === 'PersistentVolumeClaim' && (limit.min ?? limit.max)?.['storage'] === undefined)
        errors.push(
          fieldRequired(
            `${path}.limits`,
            'either minimum or maximum storage value is required, but neither was provided',
          ),
        );
      return [...errors, ...validateLimitOrder(path, limit), ...validateRatios(path, limit)];
    });
  },
  allowCreateOnUpdate: true,
};

type Bound = 'min' | 'defaultRequest' | 'default' | 'max';

/** Pairs of bounds that must satisfy `low <= high`. A violation is reported at the field `at`. */
const limitOrder: readonly { readonly low: Bound; readonly high: Bound; readonly at: Bound }[] = [
  { low: 'min', high: 'max', at: 'min' },
  { low: 'min', high: 'defaultRequest', at: 'defaultRequest' },
  { low: 'defaultRequest', high: 'max', at: 'defaultRequest' },
  { low: 'defaultRequest', high: 'default', at: 'defaultRequest' },
  { low: 'min', high: 'default', at: 'default' },
  { low: 'default', high: 'max', at: 'default' },
];

const limitWords: Readonly<Record<Bound, string>> = {
  min: 'min value',
  defaultRequest: 'default request value',
  default: 'default value',
  max: 'max value',
};

function validateLimitOrder(path: string, limit: LimitItem): FieldError[] {
  const bounds: readonly Bound[] = ['max', 'min', 'default', 'defaultRequest'];
  const names = new Set(bounds.flatMap((bound) => Object.keys(limit[bound] ?? {})));
  const errors: FieldError[] = [];
  for (const name of names)
    for (const { low, high, at } of limitOrder) {
      const [lower, upper] = [limit[low]?.[name], limit[high]?.[name]];
      if (lower === undefined || upper === undefined) continue;
      const [a, b] = [
        quantityAt(`${path}.${low}[${name}]`, lower, errors),
        quantityAt(`${path}.${high}[${name}]`, upper, errors),
      ];
      if (a === undefined || b === undefined || a.compare(b) <= 0) continue;
      const more = low === 'defaultRequest' && high === 'default' ? 'default limit value' : limitWords[high];
      // For an invalid `default`, upstream reports the violated bound as the value.
      const shown = at === 'default' ? (low === 'default' ? upper : lower) : (limit[at]?.[name] ?? lower);
      errors.push(
        fieldInvalid(`${path}.${at}[${name}]`, shown, `${limitWords[low]} ${lower} is greater than ${more} ${upper}`),
      );
    }
  return errors;
}

/** `maxLimitRequestRatio` must be at least 1 and at most max/min. */
function validateRatios(path: string, { min = {}, max = {}, maxLimitRequestRatio = {} }: LimitItem): FieldError[] {
  const errors: FieldError[] = [];
  for (const [name, text] of Object.entries(maxLimitRequestRatio)) {
    const at = `${path}.maxLimitRequestRatio[${name}]`;
    const ratio = quantityAt(at, text, errors);
    if (ratio === undefined) continue;
    const shown = ratio.toString();
    if (ratio.toNumber() < 1) errors.push(fieldInvalid(at, shown, `ratio ${shown} is less than 1`));
    const [low, high] = [min[name], max[name]];
    if (low === undefined || high === undefined) continue;
    const [least, most] = [quantityAt(at, low, []), quantityAt(at, high, [])];
    if (least === undefined || most === undefined) continue;
    const bound = most.toNumber() / least.toNumber();
    if (ratio.toNumber() > bound)
      errors.push(fieldInvalid(at, shown, `ratio ${shown} is greater than max/min = ${bound.toFixed(6)}`));
  }
  return errors;
}
