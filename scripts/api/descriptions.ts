/**
 * The descriptions that `kubectl explain` shows. The facts hold none of upstream's text, so they come from the declarations of
 * @kubernetes/client-node. A field that is newer than that package has none.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { SchemaDocs, Schemas } from '../../packages/api/src/schema.ts';

const modelsDir = join(
  import.meta.dirname,
  '..',
  '..',
  'node_modules',
  '@kubernetes',
  'client-node',
  'dist',
  'gen',
  'models',
);

const decode = (comment: string): string =>
  comment
    .replaceAll(/^\s*\* ?/gmu, '')
    .replaceAll('*_/', '*/')
    .replaceAll(/\\(['"\\])/gu, '$1')
    .trim();

/** client-node changes the punctuation and case of some names: `_default`, `x_kubernetes_list_type`. */
const plain = (name: string): string => name.replaceAll(/[$_-]/gu, '').toLowerCase();

function descriptionsIn(file: string, fields: readonly string[]): Record<string, string> {
  const declaration = readFileSync(join(modelsDir, file), 'utf8');
  const comments = declaration.matchAll(
    /\/\*\*\n((?:(?!\*\/)[\s\S])*?)\*\/\n(?:export declare class | {4}'([^']+)')/gu,
  );
  const byName = new Map(comments.map(([, text = '', name = '']) => [plain(name), decode(text)]));
  return Object.fromEntries(
    ['', ...fields].flatMap((name) => {
      const text = byName.get(plain(name)) ?? '';
      return text === '' ? [] : [[name, text]];
    }),
  );
}

export function compileDescriptions(schemas: Schemas): SchemaDocs {
  const files = readdirSync(modelsDir).toSorted();
  return Object.fromEntries(
    Object.entries(schemas).map(([model, { fields }]) => {
      // A kind that has just become stable is still there as a beta.
      const file =
        files.find((each) => each === `${model}.d.ts`) ??
        files.findLast((each) => each.replace(/beta\d+/u, '') === `${model}.d.ts`);
      return [model, file === undefined ? {} : descriptionsIn(file, Object.keys(fields))];
    }),
  );
}
