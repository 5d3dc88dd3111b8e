import t from '@naru/testkit/tap';
import { compileDeviceSelector, deviceMatches, isAffordableSelector } from '../src/index.ts';

const own = 'device.attributes["a.com"]';
const check = (expression: string): boolean => isAffordableSelector(compileDeviceSelector(expression));

await t.test('selectors are accepted and refused as by kube-apiserver 1.34', (t) => {
  for (const expression of [
    `${own}.x`,
    `${own}.n.lowerAscii().matches("^.*a100.*$")`,
    `cel.bind(d, ${own}, d.n.contains("a"))`,
    'device.capacity["a.com"].m.compareTo(quantity("1Gi")) >= 0',
    'device.attributes.all(a, device.attributes.all(b, device.attributes.all(c, true)))',
  ])
    t.ok(check(expression), expression);
  for (const expression of [
    `${own}.?n.orValue("").matches("a")`,
    'device.attributes.all(a, device.attributes.all(b, device.attributes.all(c, device.attributes.all(d, true))))',
  ])
    t.notOk(check(expression), expression);
  t.throws(() => check('device.drivr == "a"'), /undefined field 'drivr'/u);
  t.throws(() => check('device.driver'), /must evaluate to bool or the unknown type, not string/u);
  t.throws(() => check('device.capacity["a.com"].m > 1'), /no matching overload/u);
  t.end();
});

await t.test('a selector that does not evaluate to a boolean fails', (t) => {
  const device = { name: 'd', attributes: { x: { string: 'yes' } } };
  t.throws(() => deviceMatches(compileDeviceSelector(`${own}.x`), 'a.com', device), /could not be converted to bool/u);
  t.end();
});
