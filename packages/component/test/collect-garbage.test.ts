import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import t from '@naru/testkit/tap';

// V8 ignores options of `gc` that it does not know, so only the effect shows that they still work.
await t.test('collectGarbage shrinks the young generation, which an ordinary collection leaves large', async (t) => {
  const script = `import { getHeapSpaceStatistics } from 'node:v8';
    import { collectGarbage } from '${new URL('../src/process/collect-garbage.ts', import.meta.url).href}';
    const size = () => getHeapSpaceStatistics().find((each) => each.space_name === 'new_space').space_size;
    let kept = Array.from({ length: 1_000_000 }, (_, i) => ({ i }));
    kept = undefined;
    const before = size();
    collectGarbage();
    console.log(JSON.stringify([before, size()]));`;
  const { stdout } = await promisify(execFile)(process.execPath, ['--input-type=module', '-e', script]);
  const [before, after] = JSON.parse(stdout) as [number, number];
  t.ok(after <= before / 4, `from ${before} to ${after} bytes`);
});
