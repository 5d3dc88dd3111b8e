#!/usr/bin/env node
// The naru command. A checkout first installs and generates what is missing; an installed package runs its bundle.
import { existsSync, readFileSync } from 'node:fs';
import { runsBundles } from './node-version.cjs';

const bootstrap = new URL('../scripts/bootstrap.mjs', import.meta.url);
if (existsSync(bootstrap)) {
  const { runInCheckout } = await import(bootstrap.href);
  await runInCheckout('packages/naru/src/main.ts', process.argv.slice(2));
} else if (runsBundles()) await import('../dist/naru.mjs');
else {
  const { node } = JSON.parse(readFileSync(new URL('../package.json', import.meta.url), 'utf8')).engines;
  process.stderr.write(`naru: requires Node ${node}, but found ${process.versions.node}\n`);
  process.exitCode = 1;
}
