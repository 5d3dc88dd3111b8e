// `node scripts/test-loader.ts FILE…` runs test files one after another in one process, so that tap and the sources under test load
// once. Each file becomes a subtest, which it receives when it imports `@naru/testkit/tap`.
import { registerHooks } from 'node:module';
import { resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import root, { type Test } from '@naru/testkit/tap';

const SLOT = 'naru.currentTestFile';
const slots = globalThis as Record<symbol, Test>;
const tapUrl = import.meta.resolve('@naru/testkit/tap');
let fileCount = 0;

registerHooks({
  resolve: (specifier, context, next) => {
    const resolved = next(specifier, context);
    if (resolved.url !== tapUrl || context.parentURL?.startsWith('data:') === true) return resolved;
    // Modules are cached by URL, so each file needs its own.
    const source = `export * from ${JSON.stringify(tapUrl)}; export default globalThis[Symbol.for('${SLOT}')]; // ${fileCount}`;
    return { url: `data:text/javascript,${encodeURIComponent(source)}`, shortCircuit: true };
  },
});

for (const file of process.argv.slice(2))
  await root.test(file, async (t) => {
    fileCount++;
    slots[Symbol.for(SLOT)] = t;
    // By default the name includes every argument of the process, which is too long for a file name.
    // Two processes may run the same file at once, as those for nginx and HAProxy do.
    t.testdirName = resolve('.tap', 'fixtures', `${file.replaceAll('/', '-')}-${process.pid}`);
    await import(pathToFileURL(file).href);
  });
