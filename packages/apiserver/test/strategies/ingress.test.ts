import t from '@naru/testkit/tap';
import { checkErrors } from './strategy-fixture.ts';

await t.test('an Ingress path must be absolute, but may be empty if its type is ImplementationSpecific', async (t) => {
  const backend = { service: { name: 's', port: { number: 80 } } };
  const cases: readonly (readonly [pathType: string, path: string, problem?: string])[] = [
    ['ImplementationSpecific', ''],
    ['ImplementationSpecific', '/a//b/..'],
    ['ImplementationSpecific', 'a', 'must be an absolute path'],
    ['Prefix', '', 'must be an absolute path'],
    ['Prefix', '/a//b', "must not contain '//'"],
    ['Exact', '/a/..', "cannot end with '/..'"],
  ];
  checkErrors(
    t,
    cases.map(([pathType, path, problem]) => [
      'Ingress',
      { spec: { rules: [{ http: { paths: [{ pathType, path, backend }] } }] } },
      problem === undefined ? [] : [`spec.rules[0].http.paths[0].path: Invalid value: "${path}": ${problem}`],
    ]),
  );
});
