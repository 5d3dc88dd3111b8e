/**
 * The third-party code that the bundles leave out. Each omission has a measured gain (decision 0001), and fails the build of a source
 * that would need the missing code.
 */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { BuildOptions, Plugin } from 'esbuild';

/** The exports of undici that work without the modules that are left out. */
const UNDICI_EXPORTS = 'Agent, Client, Dispatcher, Pool, buildConnector, errors, interceptors, request';

/** Leaves out undici's `fetch`, WebSocket and mocks. Sources import a module that has only the remaining exports. */
const undiciCore: Plugin = {
  name: 'undici-core',
  setup: ({ onResolve, onLoad }) => {
    onResolve({ filter: /^undici$/, namespace: 'file' }, ({ kind, resolveDir }) =>
      kind === 'import-statement'
        ? { path: 'undici', namespace: 'omissions.ts', pluginData: resolveDir }
        : { errors: [{ text: 'the bundles lack parts of undici, so it needs a static import of names' }] },
    );
    onLoad({ filter: /./, namespace: 'omissions.ts' }, ({ pluginData }) => ({
      contents: `export { ${UNDICI_EXPORTS} } from 'undici';`,
      resolveDir: pluginData as string,
    }));
    onResolve({ filter: /^\.\/lib\/(?:web|mock)\// }, ({ path, importer }) =>
      importer.endsWith(join('undici', 'index.js')) ? { path, namespace: 'omitted' } : undefined,
    );
    // undici's entry point instantiates this class.
    onLoad({ filter: /./, namespace: 'omitted' }, () => ({ contents: 'exports.CacheStorage = class {};' }));
  },
};

/** Leaves out fastify's schema compilers, which it loads only for a server that has no others. */
const fastifyWithoutSchemas: Plugin = {
  name: 'fastify-without-schemas',
  setup: ({ onResolve, onLoad }) => {
    onResolve({ filter: /^fastify$/ }, async ({ importer }) =>
      (await readFile(importer, 'utf8')).includes('schemaController: withoutSchemas')
        ? undefined
        : { errors: [{ text: 'the bundles lack schema compilers, so pass `schemaController: withoutSchemas`' }] },
    );
    // Not external: a checkout would then find them in its node_modules, and only the package would fail.
    onResolve({ filter: /^@fastify\/(?:ajv|fast-json-stringify)-compiler$/ }, ({ path }) => ({
      path,
      namespace: 'missing',
    }));
    onLoad({ filter: /./, namespace: 'missing' }, ({ path }) => ({
      contents: `throw new Error('the bundles lack ${path}');`,
    }));
  },
};

export const omissions = {
  plugins: [undiciCore, fastifyWithoutSchemas],
  // Otherwise a missing member of `import * as undici` is only a warning.
  logOverride: { 'import-is-undefined': 'error' },
} satisfies BuildOptions;
