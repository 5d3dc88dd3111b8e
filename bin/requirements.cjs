// The checks that must work before a bundle is loaded, or without one.
const { existsSync } = require('node:fs');
const { dirname, join } = require('node:path');
const { engines } = require('../package.json');

const root = dirname(__dirname);

/** An error message unless this Node is as new as package.json asks: `>=MAJOR.MINOR`. */
exports.outdatedNode = () => {
  const [major, minor] = engines.node.slice('>='.length).split('.').map(Number);
  const [ownMajor, ownMinor] = process.versions.node.split('.').map(Number);
  if (ownMajor > major || (ownMajor === major && ownMinor >= minor)) return undefined;
  return `requires Node ${engines.node}, but found ${process.versions.node}`;
};

/** An error message under Bun and Deno, which also report a Node version. */
exports.otherRuntime = () => {
  const name = ['Bun', 'Deno'].find((each) => each.toLowerCase() in process.versions);
  return name && `requires Node ${engines.node}, and does not run on ${name}`;
};

/** An error message if the package manager has skipped the `prepare` script of a git URL or a directory. */
exports.missingBuild = () =>
  existsSync(join(root, 'dist', 'index.cjs'))
    ? undefined
    : 'the package was installed without its build, because its `prepare` script did not run; ' +
      `install it again with scripts allowed, or from a tarball (see ${join(root, 'docs', 'installation.md')})`;
