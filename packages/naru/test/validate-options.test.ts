import t from '@naru/testkit/tap';
import { compactConflict } from '../src/spec/validate-options.ts';
import { resolveOptions } from '../src/state/saved-options.ts';

await t.test('a cluster with a machine list or several API servers cannot be compact', async (t) => {
  const options = await resolveOptions(t.testdir(), { compact: true });
  const self = { name: 'a', address: '127.0.0.1', server: 'https://127.0.0.1:6443', members: [] };
  t.equal(
    compactConflict({ ...options, machines: { self, others: [] } }),
    'a control plane that is open to other machines',
  );
  t.equal(compactConflict({ ...options, apiservers: 2 }), '2 API servers (--apiservers)');
});
