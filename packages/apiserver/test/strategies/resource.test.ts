import { formatFieldError } from '@naru/api';
import t from '@naru/testkit/tap';
import { validateClaimSpec } from '../../src/registry/strategies/resource/claim-spec.ts';
import { validateRequestPolicy } from '../../src/registry/strategies/resource/device-capacity.ts';
import { validateBindingConditions, validatePoolName } from '../../src/registry/strategies/resource/device-rules.ts';
import { checkErrors, create, spec, type Json } from './strategy-fixture.ts';

const claim = (...requests: readonly Json[]): Json => ({ spec: { devices: { requests } } });
const gpu = { deviceClassName: 'gpu.example.com' };

await t.test('a device request defaults to exactly one device', (t) => {
  const { object, errors } = create('ResourceClaim', claim({ name: 'a', exactly: gpu }));
  t.same(errors, []);
  t.same(spec(object), claim({ name: 'a', exactly: { ...gpu, allocationMode: 'ExactCount', count: 1 } })['spec']);
  t.end();
});

await t.test('device requests need unique names, and one of exactly and firstAvailable', (t) => {
  checkErrors(t, [
    [
      'ResourceClaim',
      claim({ name: 'a', exactly: gpu }, { name: 'a', exactly: gpu }),
      ['spec.devices.requests[1]: Duplicate value: "a"'],
    ],
    [
      'ResourceClaim',
      claim({ name: 'a' }),
      ['spec.devices.requests[0]: Required value: exactly one of `exactly` or `firstAvailable` is required'],
    ],
  ]);
  t.end();
});

await t.test('a ResourceSlice must select its nodes', (t) => {
  checkErrors(t, [
    [
      'ResourceSlice',
      { spec: { driver: 'd', pool: { name: 'p', resourceSliceCount: 1 }, devices: [] } },
      [
        'spec: Required value: exactly one of `nodeName`, `nodeSelector`, `allNodes`, `perDeviceNodeSelection` is required',
      ],
    ],
  ]);
  t.end();
});

await t.test("a device's node selector has only one term", async (t) => {
  const term = { matchExpressions: [{ key: 'a', operator: 'Exists' }] };
  const devices = [{ name: 'a', nodeSelector: { nodeSelectorTerms: [term, term] } }];
  const slice = { driver: 'd', pool: { name: 'p', resourceSliceCount: 1 }, perDeviceNodeSelection: true, devices };
  t.match(create('ResourceSlice', { spec: slice }).errors, [
    /^spec\.devices\[0\]\.nodeSelector\..* exactly one node selector term$/u,
  ]);
});

await t.test('a constraint needs a matchAttribute or a distinctAttribute, with a domain', async (t) => {
  const errorsOf = (constraint: object): string[] =>
    validateClaimSpec({ devices: { constraints: [constraint] } }, 'spec').map(formatFieldError);
  const at = 'spec.devices.constraints[0]';
  t.same(errorsOf({}), [`${at}.matchAttribute: Required value`]);
  for (const field of ['matchAttribute', 'distinctAttribute']) {
    t.same(errorsOf({ [field]: 'example.com/numa' }), [], field);
    t.same(errorsOf({ [field]: 'numa' }), [`${at}.${field}: Invalid value: "numa": must include a domain`]);
  }
});

await t.test('a pool name is required, and consists of DNS subdomains separated by slashes', async (t) => {
  const errorsOf = (name: string): string[] => validatePoolName('pool', name).map(formatFieldError);
  t.same(errorsOf('example.com/a'), []);
  t.same(errorsOf(''), ['pool: Required value']);
  t.match(errorsOf('a/B'), [/^pool: Invalid value: "B": a lowercase RFC 1123 subdomain/u]);
});

await t.test("a capacity's request policy needs a default that is one of its valid amounts", async (t) => {
  const cases: readonly (readonly [policy: object, ...errors: RegExp[]])[] = [
    [{}],
    [{ default: '2', validValues: ['2', '4'] }],
    [{ default: '4', validRange: { min: '2', max: '8', step: '2' } }],
    [{ validValues: ['2'] }, /^p\.default: Required value: required when validValues is defined$/u],
    [{ validRange: { min: '2' } }, /^p\.default: Required value: required when validRange is defined$/u],
    [{ default: '2', validValues: ['2'], validRange: { min: '2' } }, /^p: Forbidden: exactly one policy/u],
    [{ default: '3', validValues: ['2', '4'] }, /default value is not valid according to the requestPolicy$/u],
    [{ default: '2', validValues: ['4', '2'] }, /^p\.validValues\[1\]: .* sorted in ascending order$/u],
    [{ default: '2', validValues: ['2', '9'] }, /^p\.validValues\[1\]: .* larger than capacity value: 8$/u],
    [{ default: '1', validRange: { min: '-1' } }, /^p\.validRange\.min: .* greater than or equal to 0$/u],
    [{ default: '1', validRange: { min: '1', step: '-1' } }, /^p\.validRange\.step: .* greater than zero$/u],
    [{ default: '1', validRange: { min: '2' } }, /default is less than min: 2$/u],
    [{ default: '5', validRange: { min: '2', max: '4' } }, /default is more than max: 4$/u],
    [{ default: '3', validRange: { min: '2', step: '2' } }, /not a multiple of a given step \(2\) from \(2\)$/u],
  ];
  for (const [requestPolicy, ...errors] of cases)
    t.match(
      validateRequestPolicy('p', { value: '8', requestPolicy }).map(formatFieldError),
      errors,
      JSON.stringify(requestPolicy),
    );
});

await t.test('binding conditions and binding failure conditions must be set together, and not overlap', async (t) => {
  const errorsOf = (device: object): string[] => validateBindingConditions('d', device).map(formatFieldError);
  t.same(errorsOf({ bindingConditions: ['a'], bindingFailureConditions: ['b'] }), []);
  t.match(errorsOf({ bindingConditions: ['a'] }), [
    /^d\.bindingFailureConditions: .* required to use bindingConditions$/u,
  ]);
  t.match(errorsOf({ bindingFailureConditions: ['a'] }), [/^d\.bindingConditions: .* required to use bindingFailure/u]);
  t.match(errorsOf({ bindingConditions: ['a'], bindingFailureConditions: ['a'] }), [/must not overlap/u]);
});
