// The package's entry point. It is outside dist/, so that it can report a missing build.
const { missingBuild, otherRuntime } = require('./requirements.cjs');

const problem = otherRuntime() ?? missingBuild();
if (problem !== undefined) throw new Error(`naru: ${problem}`);
module.exports = require('../dist/index.cjs');
