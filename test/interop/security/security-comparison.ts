/** Security settings: naru's API server must refuse the configurations that kube-apiserver 1.34 refuses, and enforce the others alike. */
import type { Comparison } from '../comparison.ts';
import { upstreamSetup } from '../differential/apiserver-under-test.ts';
import { admissionScenarios } from './admission-scenarios.ts';
import { auditScenarios } from './audit-scenarios.ts';
import { authenticationScenarios } from './authentication-scenarios.ts';
import { authorizationScenarios } from './authorization-scenarios.ts';
import { encryptionScenarios } from './encryption-scenarios.ts';
import { runScenario, type Results, type Scenario } from './scenario.ts';
import { transportScenarios } from './transport-scenarios.ts';

export const securityComparison: Comparison<Scenario, Results> = {
  name: 'security',
  setup: upstreamSetup,
  requests: [
    ...transportScenarios,
    ...encryptionScenarios,
    ...auditScenarios,
    ...authenticationScenarios,
    ...authorizationScenarios,
    ...admissionScenarios,
  ],
  async observe(side, scenarios, log) {
    const results: Results[] = [];
    for (const scenario of scenarios) {
      log(scenario.name);
      results.push(await runScenario(side, scenario));
    }
    return results;
  },
  check(t, exchanges) {
    for (const { request, ours, upstream } of exchanges) {
      // Otherwise a mistake in a scenario would make both servers refuse it.
      t.equal(upstream['starts'], 'run' in request, `${request.name}: upstream starts only if there are cases`);
      for (const name of Object.keys(upstream)) t.strictSame(ours[name], upstream[name], `${request.name}: ${name}`);
    }
  },
};
