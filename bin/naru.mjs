#!/usr/bin/env node
// The naru command. A checkout first installs and generates what is missing; an installed package runs its bundle.
import { existsSync } from 'node:fs';
import { missingBuild, otherRuntime, outdatedNode } from './requirements.cjs';

const bootstrap = new URL('../scripts/bootstrap.mjs', import.meta.url);
const isCheckout = existsSync(bootstrap);
const problem = otherRuntime() ?? (isCheckout ? undefined : (outdatedNode() ?? missingBuild()));
if (problem !== undefined) {
  process.stderr.write(`naru: ${problem}\n`);
  process.exitCode = 1;
} else if (isCheckout) {
  const { runInCheckout } = await import(bootstrap.href);
  await runInCheckout('packages/naru/src/main.ts', process.argv.slice(2));
} else await import('../dist/naru.mjs');
