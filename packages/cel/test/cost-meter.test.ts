import { celEnvironment, compileCel, toCel } from '@naru/cel';
import t from '@naru/testkit/tap';

function costOf(expression: string, self: unknown): number {
  const program = compileCel(celEnvironment(['self']), expression);
  program.evaluate({ self: toCel(self) });
  return program.cost;
}

await t.test('findAll costs the same as find, or one unit per match if that is more', async (t) => {
  const text = `${'a'.repeat(99)}b`;
  t.equal(costOf("self.findAll('b')", text), costOf("self.find('b')", text));
  t.equal(costOf("self.findAll('a')", text), costOf('self', text) + 99);
});

await t.test('traversing a list costs one unit per scalar, whatever its index', async (t) => {
  t.equal(costOf('self.isSorted()', [1, 2, 3]), costOf('self', []) + 3);
});
