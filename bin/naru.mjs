#!/usr/bin/env node
// The naru command. A checkout runs its sources with the pinned Node, whatever Node this is, and installs and generates first
// what is missing; an installed package runs its bundle with this one.
import { existsSync, readFileSync } from 'node:fs';

const read = (file) => readFileSync(new URL(file, import.meta.url), 'utf8');

/** Whether this Node is as new as package.json asks: `>=MAJOR.MINOR`. */
function isNewEnough(range) {
  const [major, minor] = range.slice('>='.length).split('.').map(Number);
  const [ownMajor, ownMinor] = process.versions.node.split('.').map(Number);
  return ownMajor > major || (ownMajor === major && ownMinor >= minor);
}

const bootstrap = new URL('../scripts/bootstrap.mjs', import.meta.url);
if (existsSync(bootstrap)) {
  const { runPinned } = await import(bootstrap.href);
  runPinned('packages/naru/src/main.ts', process.argv.slice(2));
} else {
  const { node } = JSON.parse(read('../package.json')).engines;
  if (isNewEnough(node)) await import('../dist/naru.mjs');
  else {
    process.stderr.write(`naru: requires Node ${node}, but found ${process.versions.node}\n`);
    process.exitCode = 1;
  }
}
