// The worker's entry point in a checkout. Runs the bundle if it is up to date, and the sources otherwise, which load much more slowly.
import { pathToFileURL } from 'node:url';
import { bundleOf, hasFreshBundles, isSourceRequested } from '@naru/bundler';
import { root } from '../base/installation.ts';

const isBundled = !isSourceRequested() && hasFreshBundles(root);
await import(isBundled ? pathToFileURL(bundleOf(root, 'cluster-worker')).href : './cluster-worker.ts');
