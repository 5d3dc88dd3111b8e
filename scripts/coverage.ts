// `npm test -- --coverage`: V8 records which code each Node process ran, and c8 merges the records.
import { execFileSync } from 'node:child_process';
import { existsSync, rmSync } from 'node:fs';
import { join } from 'node:path';

const root = join(import.meta.dirname, '..');
const reportDir = join(root, '.cache', 'coverage');
const recordsDir = join(root, '.cache', `coverage-records-${process.pid}`);

/** Makes the processes that start from now on record their coverage. */
export function startCoverage(): void {
  process.env['NODE_V8_COVERAGE'] = recordsDir;
  // Code that runs from a bundle or from the compile cache would not be counted, or not precisely.
  process.env['NARU_FROM_SOURCE'] = '1';
  process.env['NODE_DISABLE_COMPILE_CACHE'] = '1';
}

/** Prints the coverage of the packages among `areas`, or of all packages if a test of another area ran. */
export function reportCoverage(areas: readonly string[]): void {
  delete process.env['NODE_V8_COVERAGE'];
  const packages = new Set(areas.map((area) => (existsSync(join(root, 'packages', area)) ? area : '*')));
  const flags = [
    ...[...packages].map((name) => `--include=packages/${name}/src/**`),
    `--temp-directory=${recordsDir}`,
    `--reports-dir=${reportDir}`,
    '--all',
    '--merge-async',
    '--skip-full',
    '--reporter=text',
    '--reporter=html',
  ];
  rmSync(reportDir, { recursive: true, force: true });
  const c8 = join(root, 'node_modules', '.bin', 'c8');
  execFileSync(process.execPath, [c8, 'report', ...flags], { cwd: root, stdio: 'inherit' });
  rmSync(recordsDir, { recursive: true });
  process.stdout.write('coverage report: .cache/coverage/index.html\n');
}
