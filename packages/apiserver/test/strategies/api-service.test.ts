import { formatFieldError } from '@naru/api';
import t from '@naru/testkit/tap';
import { apiServiceStrategy } from '../../src/registry/strategies/apiregistration/api-service.ts';
import { objectOf } from './strategy-fixture.ts';

await t.test('an APIService needs a complete Service reference, and TLS settings only if it has one', async (t) => {
  const service = { namespace: 'ns', name: 's' };
  const cases: readonly (readonly [fields: object, ...errors: string[]])[] = [
    [{}],
    [{ service, insecureSkipTLSVerify: true }],
    [{ service: { name: 's' } }, 'spec.service.namespace: Required value'],
    [{ service: { namespace: 'ns' } }, 'spec.service.name: Required value'],
    [
      { service: { ...service, port: 0 } },
      'spec.service.port: Invalid value: 0: port is not valid: must be between 1 and 65535, inclusive',
    ],
    [
      { service, caBundle: 'YWJj', insecureSkipTLSVerify: true },
      'spec.insecureSkipTLSVerify: Invalid value: true: may not be true if caBundle is present',
    ],
    [{ caBundle: 'YWJj' }, 'spec.caBundle: Invalid value: "3 bytes": local APIServices may not have a caBundle'],
  ];
  for (const [fields, ...errors] of cases) {
    const object = objectOf('APIService', {
      metadata: { name: 'v1.example.com' },
      spec: { group: 'example.com', version: 'v1', groupPriorityMinimum: 1, versionPriority: 1, ...fields },
    });
    t.same(apiServiceStrategy.validate?.(object).map(formatFieldError), errors, JSON.stringify(fields));
  }
});
