// `naru explore` finds a bug that shows only at an update, from a sample alone.
import t, { containing } from '@naru/testkit/tap';
import { exploreSample } from './boats.ts';

await t.test('an update that differs from creating anew fails without any fault', async (t) => {
  const { code, stdout } = await exploreSample(t, 'keeps-size', '--budget=trials=1');
  t.equal(code, 1);
  t.match(
    stdout,
    containing(
      'the objects after step 4 (remove spec.note) differ from those after step 6 (create again, as changed)',
      '\n    ConfigMap/one:data.size is "1" instead of "2"\nFailed',
      'the objects after step 8 (restore spec.lit, spec.note) differ from those after step 1 (create)',
      '\n    ConfigMap/one:data.size is "2" instead of "1"\n0 of 1 trials failed',
    ),
  );
});
