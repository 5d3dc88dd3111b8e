/** Whether the bundles in `dist` are those of the current sources. */
import { readFileSync, statSync } from 'node:fs';
import { readFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { commitOf } from './commit.ts';
import { replaceFile } from './dist-files.ts';
import { distDirOf, outputsOf } from './programs.ts';

/** The modification time of each input file of the bundles, by path relative to the root. */
type Inputs = Readonly<Record<string, number>>;

const inputsOf = (root: string): string => join(distDirOf(root), 'inputs.json');
const commitFileOf = (root: string): string => join(distDirOf(root), 'commit.txt');

function changedMs(file: string): number | undefined {
  return statSync(file, { throwIfNoEntry: false })?.mtimeMs;
}

const readInputs = (root: string): Inputs => JSON.parse(readFileSync(inputsOf(root), 'utf8')) as Inputs;

/** The files that the bundles were built from, relative to `root`. @throws Error if there are no bundles */
export const bundledFilesOf = (root: string): readonly string[] => Object.keys(readInputs(root));

/** Whether the checkout at `root` has bundles and none of their input files has changed since the build. */
export function hasFreshBundles(root: string): boolean {
  let inputs: Inputs;
  try {
    inputs = readInputs(root);
  } catch {
    return false;
  }
  return (
    Object.entries(inputs).every(([file, ms]) => changedMs(join(root, file)) === ms) &&
    outputsOf(root).every((file) => changedMs(file) !== undefined)
  );
}

/** Marks the bundles as outdated if they name another commit than the checkout's. A commit alone changes no input file. */
export async function expireBundlesOfOtherCommit(root: string): Promise<void> {
  const bundled = await readFile(commitFileOf(root), 'utf8').catch(() => undefined);
  if (bundled !== (await commitOf(root))) await rm(inputsOf(root), { force: true });
}

/** Records the commit and the input files of a finished build. */
export async function recordBuild(
  root: string,
  {
    commit,
    inputs,
    startedMs,
  }: { readonly commit: string; readonly inputs: ReadonlySet<string>; readonly startedMs: number },
): Promise<void> {
  const times = [...inputs].map((file) => [file, changedMs(join(root, file))] as const);
  await replaceFile(commitFileOf(root), commit);
  // An input that changed during the build may be missing from the bundles, so do not mark them as fresh.
  if (times.every(([, ms = 0]) => ms < startedMs))
    await replaceFile(inputsOf(root), JSON.stringify(Object.fromEntries(times)));
}
