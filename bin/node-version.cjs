const { engines } = require('../package.json');

/** Whether this Node is as new as package.json asks: `>=MAJOR.MINOR`. */
exports.runsBundles = () => {
  const [major, minor] = engines.node.slice('>='.length).split('.').map(Number);
  const [ownMajor, ownMinor] = process.versions.node.split('.').map(Number);
  return ownMajor > major || (ownMajor === major && ownMinor >= minor);
};
