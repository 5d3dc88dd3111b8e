/** Finds the directories of tests, and tells their formats apart. */
import { accessSync, constants, lstatSync } from 'node:fs';
import { basename, relative } from 'node:path';
import { chainsawFileIn } from '../chainsaw/load-test.ts';
import { parseFileName } from '../kuttl/load-test.ts';
import { entriesOf, isDirectory, subdirectoriesOf } from '../test-files/paths.ts';
import type { Problems } from '../test-files/problems.ts';

/** Dependencies and hidden directories, except such as `.chainsaw-test`. */
const NOT_SEARCHED = /^(?:node_modules$|vendor$|\.(?!chainsaw))/u;

const isStep = (path: string): boolean => parseFileName(path)?.index !== undefined;
const hasStepFiles = (dir: string): boolean => entriesOf(dir).some((each) => isStep(each) && !isDirectory(each));
export const isChainsawTest = (dir: string): boolean => chainsawFileIn(dir) !== undefined;

/** A container may have left a directory of another user among the tests. */
function isReadable(dir: string, problems: Problems): boolean {
  try {
    accessSync(dir, constants.R_OK | constants.X_OK);
    return true;
  } catch {
    problems.warn(dir, 'not searching it for tests, since it cannot be read');
    return false;
  }
}

/** A link is listed but not entered, since it may lead in a circle. */
const directoriesBelow = (dir: string, problems: Problems): string[] =>
  entriesOf(dir)
    .filter((each) => !NOT_SEARCHED.test(basename(each)) && isDirectory(each) && isReadable(each, problems))
    .flatMap((each) => [each, ...(lstatSync(each).isSymbolicLink() ? [] : directoriesBelow(each, problems))]);

/** A numbered subdirectory is a step, unless it has numbered entries itself, as a test of a suite does. */
function hasStepDirectories(dir: string): boolean {
  return entriesOf(dir).some(isStep) && !subdirectoriesOf(dir).some((each) => entriesOf(each).some(isStep));
}

function findKuttlTests(path: string, problems: Problems): string[] {
  const isTest = !isDirectory(path) || hasStepFiles(path) || hasStepDirectories(path);
  return (isTest ? [path] : subdirectoriesOf(path)).filter((each) => {
    if (isDirectory(each) && entriesOf(each).some(isStep)) return true;
    problems.warn(each, 'ignoring it, since it has no steps');
    return false;
  });
}

/** kuttl's tests are the directory or its children, and Chainsaw's are at any depth. */
export function findTests(path: string, problems: Problems): string[] {
  const all = isDirectory(path) ? [path, ...directoriesBelow(path, problems)] : [];
  const chainsaw = all.filter(isChainsawTest);
  if (chainsaw.length === 0) return findKuttlTests(path, problems);
  const near = new Set(isChainsawTest(path) ? [] : [path, ...subdirectoriesOf(path)]);
  return all.filter((each) => {
    if (isChainsawTest(each)) return true;
    const isParent = chainsaw.some((test) => !relative(each, test).startsWith('..'));
    if (near.has(each) && (isParent ? hasStepFiles(each) : entriesOf(each).some(isStep))) return true;
    if (hasStepFiles(each))
      problems.warn(each, 'not running its numbered files as a test, since it has no chainsaw-test.yaml');
    return false;
  });
}
