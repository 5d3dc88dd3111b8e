// `naru explore` injects faults into the updates that it generates from a sample.
import t from '@naru/testkit/tap';
import { exploreSample } from '../system/boats.ts';

await t.test('faults are tried at the updates', async (t) => {
  const { code, stdout } = await exploreSample(t, 'marks-update-first', '--target=Boat', '--budget=failures=1');
  t.equal(code, 1);
  t.notMatch(stdout, /without any fault/u);
  t.match(
    stdout,
    /^Failed: stopped after patching Boat\/one.*\n.* after step \d \((?:increase|switch|remove|decrease|restore) spec\./mu,
  );
});

await t.test('a crash at a valid update is a failure that names the field', async (t) => {
  t.match(await exploreSample(t, 'crashes-without-note'), {
    code: 1,
    stdout: /^FAIL samples .*\n {2}at the update "remove spec\.note of Boat\/one", the operator crashed: /u,
  });
});
