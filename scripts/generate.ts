// Makes what is generated and therefore not committed: packages/api/generated, the schemas, types, protobuf messages and descriptions of
// the built-in kinds, from packages/api/data; and packages/component/generated, the validators of configuration files. Run by
// scripts/bootstrap.mjs when its inputs changed.
import { mkdirSync, renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { compileDescriptions } from './api/descriptions.ts';
import { readFacts } from './api/facts.ts';
import { compileMessages } from './api/protobuf.ts';
import { compileSchemas } from './api/schemas.ts';
import { enabledGatesOf, readSupport } from './api/support.ts';
import { compileTypes } from './api/typescript.ts';
import { compileValidators } from './generate-validators.ts';

/** Files are renamed into place: another process may be reading the old ones. */
function writeGenerated(packageName: string, files: Readonly<Record<string, string>>): void {
  const dir = join(import.meta.dirname, '..', 'packages', packageName, 'generated');
  mkdirSync(dir, { recursive: true });
  for (const [file, content] of Object.entries(files)) {
    const temporary = join(dir, `.${file}.${process.pid}`);
    writeFileSync(temporary, content);
    renameSync(temporary, join(dir, file));
  }
}

const facts = readFacts();
const schemas = compileSchemas(facts, enabledGatesOf(readSupport()));
writeGenerated('api', {
  'schemas.json': JSON.stringify(schemas),
  'docs.json': JSON.stringify(compileDescriptions(schemas)),
  'messages.json': JSON.stringify(compileMessages(facts)),
  'models.ts': compileTypes(schemas),
});
writeGenerated('component', compileValidators());
