// Preloaded for `npm pack` under Wine, which has no junctions and shows Linux's links to the workspaces as directories. Node would
// take their sources for files in node_modules, and refuse to strip the types.
import { realpathSync } from 'node:fs';
import { registerHooks } from 'node:module';
import { pathToFileURL } from 'node:url';

registerHooks({
  resolve(specifier, context, next) {
    const found = next(specifier, context);
    return specifier.startsWith('@naru/')
      ? { url: pathToFileURL(realpathSync.native(new URL(found.url))).href }
      : found;
  },
});
