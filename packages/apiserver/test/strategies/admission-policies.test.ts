import { formatFieldError, validatingAdmissionPolicyBindings } from '@naru/api';
import t from '@naru/testkit/tap';
import { strategyFor } from '../../src/registry/strategies/strategies.ts';
import { objectOf } from './strategy-fixture.ts';

await t.test("a binding's validationActions must be known and distinct, and not both Deny and Warn", async (t) => {
  const strategy = strategyFor(validatingAdmissionPolicyBindings);
  const cases: readonly (readonly [actions: string[], ...errors: RegExp[]])[] = [
    [['Deny', 'Audit']],
    [[], /^spec\.validationActions: Required value/u],
    [['deny'], /^spec\.validationActions\[0\]: Unsupported value: "deny"/u],
    [['Warn', 'Warn'], /^spec\.validationActions\[1\]: Duplicate value: "Warn"$/u],
    [['Deny', 'Warn'], /^spec\.validationActions: Invalid value: .* must not contain both Deny and Warn/u],
  ];
  for (const [validationActions, ...errors] of cases) {
    const binding = objectOf('ValidatingAdmissionPolicyBinding', { spec: { policyName: 'p', validationActions } });
    t.match(strategy.validate?.(binding).map(formatFieldError), errors, `[${validationActions.join()}]`);
  }
});
