import {
  fieldInvalid,
  fieldRequired,
  formatCidr,
  maskedCidr,
  parseCidr,
  type FieldError,
  type UnstructuredObject,
} from '@naru/api';
import { cidr, immutable } from '@naru/api/rules';
import type { Strategy } from '../../strategy.ts';

function validateServiceCidr(object: UnstructuredObject): FieldError[] {
  const { cidrs = [] } = (object['spec'] ?? {}) as { cidrs?: string[] };
  const path = 'spec.cidrs';
  if (cidrs.length === 0) return [fieldRequired(path, 'at least one CIDR required')];
  if (cidrs.length > 2) return [fieldInvalid(path, cidrs, 'may only hold up to 2 values')];
  const parsed = cidrs.map(parseCidr);
  const errors = cidrs.flatMap((text, i) => {
    const each = parsed[i];
    if (each === undefined) return cidr(`${path}[${i}]`, text);
    const [canonical, network] = [formatCidr(each), formatCidr(maskedCidr(each))];
    if (canonical !== network)
      return [fieldInvalid(`${path}[${i}]`, text, 'must not have bits set beyond the prefix length')];
    return text === canonical
      ? []
      : [fieldInvalid(`${path}[${i}]`, text, `must be in canonical form (${JSON.stringify(canonical)})`)];
  });
  if (parsed.length === 2 && parsed[0]?.family === parsed[1]?.family)
    errors.push(
      fieldInvalid(
        path,
        cidrs,
        'may specify no more than one IP for each IP family, i.e 192.168.0.0/24 and 2001:db8::/64',
      ),
    );
  return errors;
}

export const serviceCidrStrategy: Strategy = {
  emptyStatus: {},
  resetFields: { status: ['metadata', 'spec'] },
  validate: validateServiceCidr,
  validateUpdate(object, old) {
    const cidrsOf = ({ spec }: UnstructuredObject): readonly string[] =>
      (spec as { cidrs?: string[] } | undefined)?.cidrs ?? [];
    const [now, before] = [cidrsOf(object), cidrsOf(old)];
    // A single-stack ServiceCIDR may be upgraded to dual-stack by appending a CIDR.
    const isUpgrade = before.length === 1 && now.length === 2 && now[0] === before[0];
    if (isUpgrade) return validateServiceCidr(object);
    return now.length === before.length
      ? now.flatMap((each, i) => immutable(`spec.cidrs[${i}]`, each, before[i]))
      : immutable('spec.cidrs', now, before);
  },
};
