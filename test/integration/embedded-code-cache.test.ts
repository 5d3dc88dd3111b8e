import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import t from '@naru/testkit/tap';
import { machineLimits } from '../../scripts/machine-limits.ts';

const run = promisify(execFile);
const source = join(import.meta.dirname, '..', '..', 'packages', 'component', 'src', 'process', 'run-bundle.ts');

const skip = !process.features.cached_builtins && machineLimits.codeCache;
await t.test("the networking modules come from Node's embedded code cache", { skip }, async (t) => {
  const body = `require('node:https'); require('node:http2');
    const { compiledWithCache } = require('internal/test/binding').internalBinding('builtins').getCacheUsage();
    console.log([...compiledWithCache].join(' '));`;
  const dir = t.testdir({
    internal: { 'usage.cjs': `(function (require) { ${body} })` },
    'usage.mjs': `import { runBundle } from '${source}';\nrunBundle('usage', '', import.meta);`,
  });
  const { stdout } = await run(process.execPath, ['--expose-internals', join(dir, 'usage.mjs')], { env: {} });
  for (const name of ['tls', 'https', 'http2']) t.ok(stdout.trim().split(' ').includes(name), name);
});
