// Makes a fresh clone run on any Node >= 20: downloads a newer Node if this one cannot run the given TypeScript file, installs the
// locked dependencies and generates the schemas if they are missing or out of date, and then runs the file.
//
//   node scripts/bootstrap.mjs FILE.ts [ARGUMENT…]

import { createHash } from 'node:crypto';
import { existsSync, readdirSync, readFileSync, realpathSync, writeFileSync } from 'node:fs';
import { delimiter, dirname, join } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { outdatedNode } from '../bin/requirements.cjs';
import { runChild, runStep, say } from './bootstrap/child.mjs';
import { fetchedNode, fetchNode, NODE_MAJOR } from './bootstrap/fetch-node.mjs';
import { withLock } from './bootstrap/lock.mjs';

const root = dirname(dirname(fileURLToPath(import.meta.url)));
const GENERATOR = 'scripts/generate.ts';
const CLI = 'packages/naru/src/main.ts';

/** Why this Node cannot run `file`, or undefined if it can. */
function whyUnsuitable(file) {
  const own = `Node ${process.versions.node}`;
  const buildsOrRunsBundles =
    [GENERATOR, 'scripts/bundle.ts'].includes(file) || (file === CLI && process.env.NARU_FROM_SOURCE !== '1');
  if (buildsOrRunsBundles ? outdatedNode() !== undefined : parseInt(process.versions.node) < NODE_MAJOR)
    return `${own} is too old for this command`;
  return process.features.typescript ? undefined : `this ${own} has no TypeScript support`;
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

async function install() {
  say('installing dependencies (npm ci)…');
  // Without scripts: `prepare` makes the package, which nobody asked for.
  const options = ['--ignore-scripts', '--no-audit', '--no-fund', '--loglevel=error'];
  // These override the settings that an enclosing npm command passes on.
  const overrides = ['--include=dev', '--no-dry-run', '--no-global'];
  await runStep('npm', ['ci', ...options, ...overrides], { cwd: root });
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

const stamp = join(root, 'packages', 'component', 'generated', '.digest');
const API_DATA = 'packages/api/data';
const apiData = () =>
  readdirSync(join(root, API_DATA), { recursive: true })
    .filter((file) => /\.(?:json|yaml)$/u.test(file))
    .toSorted((a, b) => (a < b ? -1 : 1))
    .map((file) => join(API_DATA, file));
const generatorDigest = () => digestOf('package-lock.json', ...addSources(GENERATOR, new Set()), ...apiData());

function isGenerated() {
  const hasSchemas = existsSync(join(root, 'packages', 'api', 'generated', 'schemas.json'));
  return hasSchemas && existsSync(stamp) && readFileSync(stamp, 'utf8') === generatorDigest();
}

async function generate(node) {
  say('generating API and configuration schemas…');
  const digest = generatorDigest();
  await runStep(node, [join(root, GENERATOR)], { cwd: root });
  writeFileSync(stamp, digest);
}

/** Takes the lock only if there is work, so that a user who cannot write to a prepared checkout can run it. */
async function ensure(isDone, action) {
  if (isDone()) return;
  await withLock(root, async () => {
    if (!isDone()) await action();
  });
}

/** The command's bundle, if it is up to date and wanted. */
async function freshBundle() {
  const bundler = await import('../dist/internal/bundler.mjs').catch(() => undefined);
  return bundler?.hasFreshBundles(root) && !bundler.isSourceRequested() ? bundler.bundleOf(root, 'naru') : undefined;
}

const run = async (node, argv) => (await runChild(node, argv, { stdio: 'inherit' })).status;

/** Runs the naru command, without a second process if this Node will do. */
async function runCli(node, args) {
  process.env.NODE_COMPILE_CACHE ??= join(root, '.cache', 'compile');
  const entry = (await freshBundle()) ?? join(root, CLI);
  if (node !== process.execPath) return await run(node, [entry, ...args]);
  process.argv = [node, entry, ...args];
  await import(pathToFileURL(entry).href);
  return undefined;
}

/** @returns the exit status; undefined if the file runs in this process */
async function prepareAndRun(file, args) {
  const { npm_command: command, npm_lifecycle_event: event } = process.env;
  const reason = whyUnsuitable(file);
  const node = reason === undefined ? process.execPath : fetchedNode(root);
  // `npx naru` first runs `prepare` with its output hidden. The user must see where a download comes from.
  if (command === 'exec' && event === 'prepare' && (!existsSync(node) || (await freshBundle()) !== undefined)) return 0;
  await ensure(
    () => existsSync(node),
    async () => {
      say(reason);
      await fetchNode(root);
    },
  );
  await ensure(isInstalled, install);
  if (file !== GENERATOR) await ensure(isGenerated, async () => await generate(node));
  if (file === CLI) return await runCli(node, args);
  // The tools in node_modules/.bin find Node on the PATH.
  if (reason !== undefined) process.env.PATH = [dirname(node), process.env.PATH].join(delimiter);
  return await run(node, [join(root, file), ...args]);
}

/** Prepares the checkout, runs `file` (relative to the root), and takes over its exit status. */
export async function runInCheckout(file, args) {
  const status = await prepareAndRun(file, args).catch((error) => {
    say(error.message);
    return 1;
  });
  if (status !== undefined) process.exitCode = status;
}

if (process.argv[1] !== undefined && realpathSync(process.argv[1]) === fileURLToPath(import.meta.url)) {
  const [file, ...args] = process.argv.slice(2);
  if (file === undefined) {
    process.stderr.write('usage: node scripts/bootstrap.mjs FILE.ts [ARGUMENT…]\n');
    process.exit(2);
  }
  await runInCheckout(file, args);
}
