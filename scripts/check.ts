// `npm run check [-- DIRECTORY…]`: checks format, lint, types, boundaries, links and regular expressions in parallel.
// It exits 1 if any check fails. With directories, it reports only the problems in them.
import { spawn } from 'node:child_process';
import { join } from 'node:path';
import { checkBoundaries } from './boundaries.ts';
import { checkLinks } from './links.ts';
import { checkRegularExpressions } from './regular-expressions.ts';

// Node warns that `stripTypeScriptTypes` is experimental.
process.removeAllListeners('warning');

const root = join(import.meta.dirname, '..');
/** A tool's script. Those in node_modules/.bin cannot be spawned on Windows. */
const bin = (name: string, from = name): string => join(root, 'node_modules', from, 'bin', name);

const dirs = process.argv.slice(2).map((dir) => dir.replace(/\/$/u, ''));

/** Keeps of a tool's output the lines about the chosen directories. */
function inDirs(lines: readonly string[]): string[] {
  if (dirs.length === 0) return [...lines];
  return lines.filter((line) => dirs.some((dir) => line.startsWith(`${dir}/`)));
}

interface Outcome {
  readonly name: string;
  readonly ok: boolean;
  readonly output: string;
  readonly seconds: number;
}

async function run(name: string, script: string, args: readonly string[]): Promise<Outcome> {
  const start = performance.now();
  const child = spawn(process.execPath, [script, ...args], { cwd: root, stdio: ['ignore', 'pipe', 'pipe'] });
  let output = '';
  for (const stream of [child.stdout, child.stderr])
    stream.setEncoding('utf8').on('data', (text: string) => (output += text));
  const code = await new Promise<number | null>((resolve, reject) => {
    child.on('error', reject);
    child.on('close', resolve);
  });
  return { name, ok: code === 0, output, seconds: (performance.now() - start) / 1000 };
}

async function types(name: string, project: string): Promise<Outcome> {
  const outcome = await run(name, bin('tsc', 'typescript'), [
    '-p',
    project,
    '--pretty',
    'false',
    // Only what changed since the last time is checked anew.
    '--incremental',
    '--tsBuildInfoFile',
    `.cache/${name}.tsbuildinfo`,
  ]);
  if (outcome.ok || dirs.length === 0) return outcome;
  const output = inDirs(outcome.output.split('\n'));
  return { ...outcome, ok: output.length === 0, output: output.join('\n') };
}

async function rules(name: string, check: () => readonly string[] | Promise<readonly string[]>): Promise<Outcome> {
  const start = performance.now();
  const problems = inDirs(await check());
  const seconds = (performance.now() - start) / 1000;
  return { name, ok: problems.length === 0, output: problems.join('\n'), seconds };
}

const checks = [
  run('format', bin('oxfmt'), ['--check', ...dirs]),
  run('lint', bin('oxlint'), ['--type-aware', '--quiet', ...dirs]),
  types('types', 'tsconfig.json'),
  // The dashboard's page has the browser's globals instead of Node's.
  types('page-types', 'packages/dashboard/page/tsconfig.json'),
  rules('boundaries', async () => await checkBoundaries(root)),
  rules('links', () => checkLinks(root)),
  rules('regular-expressions', () => checkRegularExpressions(root)),
];
for (const check of checks)
  void check.then(({ name, ok, output, seconds }) => {
    process.stdout.write(`${ok ? 'ok    ' : 'FAILED'} ${name} (${seconds.toFixed(1)} s)\n`);
    if (!ok) process.stdout.write(`${output.trimEnd()}\n`);
  });
process.exitCode = (await Promise.all(checks)).every(({ ok }) => ok) ? 0 : 1;
