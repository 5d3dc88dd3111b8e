const naru = require('naru');
const { checkValues } = require('../check-values.cjs');

test("values belong to the test's realm, under fake timers", async () => {
  jest.useFakeTimers({ now: 0 });
  await checkValues(naru, expect);
}, 300_000);
