/** The Kubernetes CEL environment: the standard library plus the extensions of k8s.io/apiserver/pkg/cel/library. */
import { getOrInsert } from '@naru/api';
import { Environment } from '@marcbachmann/cel-js';
import { registerAuthorizerFunctions } from './authorizer-functions.ts';
import { registerConversions } from './conversions.ts';
import { registerFolds } from './folds.ts';
import { registerListFunctions } from './list-functions.ts';
import { registerNetworkFunctions } from './network-functions.ts';
import { registerOptionalFunctions } from './optional-functions.ts';
import { registerQuantityFunctions } from './quantity-functions.ts';
import { registerSemverFunctions } from './semver-functions.ts';
import { registerStringFunctions } from './string-functions.ts';

/** Parser limits on the size and nesting depth of an expression. */
const limits = { maxAstNodes: 10_000, maxDepth: 100, maxListElements: 1000, maxMapEntries: 1000, maxCallArguments: 32 };

/** Types that can be compared with null, like protobuf messages. */
export const objectTypes = [
  'google.protobuf.Duration',
  'google.protobuf.Timestamp',
  'kubernetes.NamedFormat',
  'kubernetes.Quantity',
  'kubernetes.Semver',
  'kubernetes.URL',
  'net.CIDR',
  'net.IP',
];

let base: Environment | undefined;

function baseEnvironment(): Environment {
  if (base !== undefined) return base;
  const made = new Environment({
    unlistedVariablesAreDyn: false,
    homogeneousAggregateLiterals: false,
    enableOptionalTypes: true,
    limits,
  });
  registerListFunctions(made);
  registerStringFunctions(made);
  registerQuantityFunctions(made);
  registerNetworkFunctions(made);
  registerAuthorizerFunctions(made);
  registerConversions(made);
  registerFolds(made);
  registerOptionalFunctions(made);
  registerSemverFunctions(made);
  for (const type of objectTypes) made.registerOperator(`${type} == null`, () => false);
  base = made;
  return made;
}

/** Returns an environment that declares the given variables. All are `dyn`, except `authorizer`. */
export function celEnvironment(variables: readonly string[]): Environment {
  const environment = baseEnvironment().clone();
  for (const name of variables)
    environment.registerVariable(name, name === 'authorizer' ? 'kubernetes.authorization.Authorizer' : 'dyn');
  return environment;
}

const shared = new Map<string, Environment>();

/**
 * A cached `celEnvironment` for a constant list of variables. The caller must not register anything in it. The first use of an
 * environment costs more than compiling a typical expression.
 */
export function sharedEnvironment(variables: readonly string[]): Environment {
  const key = variables.join();
  return getOrInsert(shared, key, () => celEnvironment(variables));
}
