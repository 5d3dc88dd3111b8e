/**
 * Bundles each program into one file. Run from source, a process spends most of its startup reading hundreds of files. A bundle
 * starts in half the time, and needs only the dependencies in the root package.json.
 *
 * Sources locate run-time files through subpath imports, such as `import.meta.resolve('#api/generated/schemas.json')`. Each
 * package's package.json maps them for its sources, and the root package.json maps them for the bundles.
 */
export { commitOf } from './commit.ts';
export { restoreOwner } from './dist-files.ts';
export { bundledFilesOf, expireBundlesOfOtherCommit, hasFreshBundles } from './freshness.ts';
export { makeBundles } from './make-bundles.ts';
export { bundleOf, components, entryOf, pageDirOf } from './programs.ts';

/** Whether the user has asked a checkout to run its TypeScript sources instead of the bundles, for a debugger or for coverage. */
export const isSourceRequested = (): boolean => process.env['NARU_FROM_SOURCE'] === '1';
