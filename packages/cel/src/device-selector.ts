/** The CEL selectors of dynamic resource allocation (k8s.io/dynamic-resource-allocation/cel). */
import type { Environment } from '@marcbachmann/cel-js';
import { parseQuantity, type Model } from '@naru/api';
import type { CelNode } from './cel-ast.ts';
import { celEnvironment } from './cel-environment.ts';
import { CelError, compileCel, type CelProgram } from './cel-program.ts';
import { toCel } from './cel-values.ts';
import { PER_CALL_COST_MAX } from './cost-model.ts';
import { RuleOverloads } from './rule-overloads.ts';
import { RuleTypeError } from './rule-type-check.ts';
import { bool, dyn, formatType, string, typeOf, type RuleType } from './rule-type.ts';
import { literalProblem } from './schema-rule-errors.ts';
import { Semver } from './semver-functions.ts';
import { scalarType, textOf, type SizedType } from './sized-type.ts';

const upTo = (max: number) => ({ min: 0, max });
const attribute: SizedType = { kind: 'dyn', size: upTo(64) };
const mapOf = (keyMax: number, items: SizedType): SizedType => ({
  kind: 'map',
  size: upTo(32),
  keys: textOf(upTo(keyMax)),
  items,
});
const byDomainType = (value: RuleType): RuleType => typeOf('map', string, typeOf('map', string, value));

/** The type of each field of `device`, and its size bounds. */
const fields = new Map<string, readonly [RuleType, SizedType]>([
  ['driver', [string, textOf(upTo(63))]],
  ['allowMultipleAllocations', [bool, scalarType]],
  ['attributes', [byDomainType(dyn), mapOf(63, { ...mapOf(32, attribute), fields: { get: () => attribute } })]],
  ['capacity', [byDomainType(typeOf('kubernetes.Quantity')), mapOf(63, mapOf(32, scalarType))]],
]);
const deviceType: RuleType = { ...typeOf('kubernetes.DRADevice'), field: (name) => fields.get(name)?.[0] };
const deviceSize: SizedType = { kind: 'object', size: upTo(0), fields: { get: (name) => fields.get(name)?.[1] } };

let environment: Environment | undefined;

/** @throws CelError if the expression is invalid. */
export function compileDeviceSelector(expression: string): CelProgram {
  return compileCel((environment ??= celEnvironment(['device'])), expression, 'bool');
}

/** Whether a new selector's worst-case cost is within the limit. @throws CelError if its types are wrong */
export function isAffordableSelector(selector: CelProgram): boolean {
  const types = new Map<CelNode, RuleType>();
  const variables = new Map([['device', deviceType]]);
  try {
    const result = selector.inferType({ variables, overloads: new RuleOverloads(), literalProblem, types });
    if (result.name !== 'bool' && result.name !== 'dyn')
      throw new CelError(`must evaluate to bool or the unknown type, not ${formatType(result)}`);
  } catch (error) {
    throw error instanceof RuleTypeError ? new CelError(error.message) : error;
  }
  return selector.estimate(new Map([['device', deviceSize]]), types) <= PER_CALL_COST_MAX;
}

/**
 * Groups attributes or capacities by the domain of their names, which is the driver's by default. Looking up any other domain
 * gives an empty map.
 */
function byDomain<T>(
  driver: string,
  values: Record<string, T> = {},
  convert: (value: T) => unknown,
): Map<string, unknown> {
  const domains = new Map<string, Map<string, unknown>>();
  const get = (domain: string) => domains.get(domain) ?? new Map<string, unknown>();
  for (const [name, value] of Object.entries(values)) {
    const slash = name.indexOf('/');
    const domain = slash < 0 ? driver : name.slice(0, slash);
    domains.set(domain, get(domain).set(name.slice(slash + 1), convert(value)));
  }
  // cel-js does not accept a subclass of Map.
  return Object.assign(new Map(domains), { get });
}

/** @throws CelError if the evaluation fails or its result is not a boolean. */
export function deviceMatches(selector: CelProgram, driver: string, device: Model<'V1Device'>): boolean {
  const result = selector.evaluate({
    device: {
      driver,
      allowMultipleAllocations: device.allowMultipleAllocations === true,
      attributes: byDomain(driver, device.attributes, (attribute) =>
        attribute.version === undefined ? toCel(Object.values(attribute)[0]) : new Semver(attribute.version),
      ),
      capacity: byDomain(driver, device.capacity, ({ value }) => parseQuantity(value)),
    },
  });
  if (typeof result !== 'boolean') throw new CelError('CEL result could not be converted to bool');
  return result;
}
