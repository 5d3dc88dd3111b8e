import { join } from 'node:path';
import t from '@naru/testkit/tap';
import { readSandboxAddresses, recordSandboxAddress } from '../src/index.ts';

await t.test('a pod keeps only its latest addresses, and an address belongs to one pod', (t) => {
  const stateFile = join(t.testdir({ 'state.sandboxes': '{"damaged' }), 'state');
  t.equal(readSandboxAddresses(stateFile).size, 0);
  recordSandboxAddress(stateFile, 'a', '10.0.0.9', 'fd00::1');
  recordSandboxAddress(stateFile, 'b', '10.0.0.2');
  recordSandboxAddress(stateFile, 'b', '10.0.0.3');
  recordSandboxAddress(stateFile, 'c', '10.0.0.1', 'fd00::1');
  t.strictSame(Object.fromEntries(readSandboxAddresses(stateFile)), { b: ['10.0.0.3'], c: ['10.0.0.1', 'fd00::1'] });
  t.end();
});

await t.test('the oldest of more than 256 entries is dropped', (t) => {
  const full = Object.fromEntries(Array.from({ length: 256 }, (_, i) => [`pod-${i}`, `10.0.0.${i}`]));
  const stateFile = join(t.testdir({ 'state.sandboxes': JSON.stringify(full) }), 'state');
  recordSandboxAddress(stateFile, 'new', '10.0.1.1');
  t.same([...readSandboxAddresses(stateFile).keys()], [...Object.keys(full).slice(1), 'new']);
  t.end();
});
