import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import t from '@naru/testkit/tap';
import { parse } from 'yaml';
import { allTestFiles, selectFiles, suites } from '../test-suites.ts';

interface Workflow {
  readonly jobs: {
    readonly test: { readonly strategy: { readonly matrix: { readonly include: readonly { arguments: string }[] } } };
    readonly long: { readonly strategy: { readonly matrix: { readonly areas: readonly string[] } } };
  };
}

await t.test('the jobs of the hosted workflow run every test file', async (t) => {
  const file = join(import.meta.dirname, '..', '..', '.github', 'workflows', 'ci.yml');
  const { test, long } = (parse(readFileSync(file, 'utf8')) as Workflow).jobs;
  const commandLines = [
    ...test.strategy.matrix.include.map((each) => each.arguments),
    ...long.strategy.matrix.areas.map((areas) => `--long ${areas}`),
  ];
  const selected = commandLines.flatMap((line) => {
    const suite = suites.find((each) => line.startsWith(`--${each} `)) ?? 'default';
    const names = line.split(' ').filter((word) => word !== '' && !word.startsWith('--'));
    return selectFiles([suite], names).map(({ path }) => path);
  });
  t.same(
    [...new Set(selected)].toSorted(),
    allTestFiles().map(({ path }) => path),
  );
});
