import { createRequire } from 'node:module';
import type * as Yaml from 'yaml';

let library: typeof Yaml | undefined;

/** The `yaml` package, loaded at first use: most processes never read or write YAML. */
export function yamlLibrary(): typeof Yaml {
  return (library ??= createRequire(import.meta.url)('#yaml') as typeof Yaml);
}
