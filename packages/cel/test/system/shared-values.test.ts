import t from '@naru/testkit/tap';
import { celEnvironment, CelLimitError, compileCel, PER_CALL_COST_MAX, toCel } from '@naru/cel';

await t.test(
  'comparing a list of two billion numbers that is made of shared references stops at the cost limit',
  (t) => {
    const doublings = Array.from({ length: 20 }, (_, i) => `cel.bind(l${i + 1}, [l${i}, l${i}], `).join('');
    const program = compileCel(celEnvironment(['n']), `cel.bind(l0, n, ${doublings}l20 == l20${')'.repeat(21)}`);
    const n = toCel(Array.from({ length: 2000 }, (_, i) => i));
    t.throws(() => program.evaluate({ n }), CelLimitError);
    t.ok(program.cost - PER_CALL_COST_MAX <= 25_000_000, `it stopped at a cost of ${program.cost}`);
    t.end();
  },
);
