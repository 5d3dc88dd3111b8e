// Makes a fresh clone run on any Node >= 20: installs the locked dependencies (the pinned Node among them) when they are
// missing or out of date, generates what is generated, and then runs the given TypeScript file with the pinned Node.
//
//   node scripts/bootstrap.mjs FILE.ts [ARGUMENT…]

import { execFileSync, execSync, spawn } from 'node:child_process';
import { existsSync, mkdirSync, readFileSync, realpathSync, writeFileSync } from 'node:fs';
import { createHash } from 'node:crypto';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';

const root = dirname(dirname(fileURLToPath(import.meta.url)));

/** The oldest Node that runs the sources as they are. */
const NODE_MAJOR = 24;

/** The Node that package-lock.json pins, or this one where no pinned build exists for the platform. */
export function pinnedNode() {
  const pinned = join(root, 'node_modules', `node-${process.platform}-${process.arch}`, 'bin', 'node');
  if (existsSync(pinned)) return pinned;
  if (parseInt(process.versions.node) < NODE_MAJOR)
    throw new Error(
      `a checkout requires Node ${NODE_MAJOR} or later on ${process.platform}, but found ${process.versions.node}`,
    );
  return process.execPath;
}

function digestOf(...files) {
  const hash = createHash('sha256');
  for (const file of files) hash.update(readFileSync(join(root, file)));
  return hash.digest('hex');
}

/** Whether node_modules holds what package-lock.json says; packages for other platforms may be missing. */
function isInstalled() {
  const hidden = join(root, 'node_modules', '.package-lock.json');
  if (!existsSync(hidden)) return false;
  const installed = JSON.parse(readFileSync(hidden, 'utf8')).packages;
  const locked = JSON.parse(readFileSync(join(root, 'package-lock.json'), 'utf8')).packages;
  return Object.entries(locked).every(([path, entry]) => {
    if (!path.startsWith('node_modules/')) return true;
    if (entry.link === true) return existsSync(join(root, path));
    const found = installed[path];
    return found === undefined ? entry.optional === true : found.version === entry.version;
  });
}

function install() {
  if (isInstalled()) return;
  process.stderr.write('naru: installing dependencies (npm ci)…\n');
  // Without scripts: `prepare` makes the package, which nobody asked for.
  const options = ['--ignore-scripts', '--no-audit', '--no-fund', '--loglevel=error'];
  // Through a shell, because npm is a batch file on Windows.
  execSync(`npm ci ${options.join(' ')}`, { cwd: root, stdio: ['ignore', 2, 2] });
}

/** Adds `file` and all that it imports by relative path, other than types, to `found`. */
function addSources(file, found) {
  if (found.has(file)) return found;
  found.add(file);
  const source = readFileSync(join(root, file), 'utf8');
  for (const [, path] of source.matchAll(/^import (?!type )[^']*'(\.[^']+)';/gmu))
    addSources(join(dirname(file), path), found);
  return found;
}

function generate() {
  const stamp = join(root, 'packages', 'component', 'generated', '.digest');
  const digest = digestOf(
    'package-lock.json',
    ...addSources(join('scripts', 'generate.ts'), new Set()),
    'packages/api/data/schema-facts.json',
    'packages/api/data/schema-supplement.json',
    'packages/api/data/zero-values.json',
  );
  const hasSchemas = existsSync(join(root, 'packages', 'api', 'generated', 'schemas.json'));
  if (hasSchemas && existsSync(stamp) && readFileSync(stamp, 'utf8') === digest) return;
  process.stderr.write('naru: generating API and configuration schemas…\n');
  execFileSync(pinnedNode(), [join(root, 'scripts', 'generate.ts')], { cwd: root, stdio: ['ignore', 2, 2] });
  mkdirSync(dirname(stamp), { recursive: true });
  writeFileSync(stamp, digest);
}

/** Prepares the clone and runs `file` (relative to the root) with the pinned Node; exits with its exit status. */
export function runPinned(file, args) {
  let node;
  try {
    install();
    node = pinnedNode();
    if (!file.endsWith('generate.ts')) generate();
  } catch (error) {
    process.stderr.write(`naru: ${error instanceof Error ? error.message : String(error)}\n`);
    process.exit(1);
  }
  const child = spawn(node, [join(root, file), ...args], { stdio: 'inherit' });
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, () => child.kill(signal));
  child.on('error', (error) => {
    process.stderr.write(`naru: ${error.message}\n`);
    process.exit(1);
  });
  child.on('exit', (code, signal) => process.exit(code ?? (signal === null ? 1 : 128)));
}

if (process.argv[1] !== undefined && realpathSync(process.argv[1]) === fileURLToPath(import.meta.url)) {
  const [file, ...args] = process.argv.slice(2);
  if (file === undefined) {
    process.stderr.write('usage: node scripts/bootstrap.mjs FILE.ts [ARGUMENT…]\n');
    process.exit(2);
  }
  runPinned(file, args);
}
