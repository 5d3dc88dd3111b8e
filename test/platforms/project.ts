/** A user's project with the portable checks. This module also runs on macOS and Windows, before any dependency is installed. */
import { cp, readFile, writeFile } from 'node:fs/promises';
import { stripTypeScriptTypes } from 'node:module';
import { join } from 'node:path';
import example from '../../examples/operator/package.json' with { type: 'json' };
import { codeOf } from '../e2e/manual.ts';

export const root = join(import.meta.dirname, '..', '..');

/** Files for `node --test`. */
export const testFiles = {
  testingGuide: 'web.test.mjs',
  portable: 'checks.mjs',
  exploreGuide: 'faults.test.mjs',
} as const;

/** @returns the project's directory, in `parent`. Its name has a space, as many a home directory does. */
export async function writeProject(parent: string): Promise<string> {
  const project = join(parent, 'my project');
  for (const name of ['src', 'crds', 'ferry.yaml', 'rbac.yaml'])
    await cp(join(root, 'examples', 'operator', name), join(project, name), { recursive: true });
  // Debian's Node cannot run TypeScript.
  const portable = async (name: string): Promise<string> =>
    stripTypeScriptTypes(await readFile(join(import.meta.dirname, 'portable', name), 'utf8'));
  const files = {
    'package.json': JSON.stringify({ name: 'project', type: 'module', dependencies: example.dependencies }),
    'operator.mjs': await portable('operator.ts'),
    [testFiles.portable]: await portable('checks.ts'),
    [testFiles.testingGuide]: await codeOf('docs/guides/testing.md', 'js'),
    [testFiles.exploreGuide]: await codeOf('docs/guides/explore.md', 'js'),
  };
  for (const [name, text] of Object.entries(files)) await writeFile(join(project, name), text);
  return project;
}
