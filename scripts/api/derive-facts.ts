/** Derives the facts from the Go modules of one Kubernetes version. */
import { existsSync, globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { isKind, namesIn, type Facts, type TypeFacts } from './facts.ts';
import { customTypes } from './field-types.ts';
import { packageNameOf, parsePackage } from './parse-go.ts';

export const modules = ['api', 'apimachinery', 'apiextensions-apiserver'];

/** Alpha and beta packages are read too, because a stable kind may use their types. */
const packagePatterns = [
  'api/*/v*',
  'apimachinery/pkg/apis/meta/v*',
  'apimachinery/pkg/types',
  'apiextensions-apiserver/pkg/apis/apiextensions/v1',
];

function typesIn(dir: string): Facts {
  const missing = modules.filter((each) => !existsSync(join(dir, each)));
  if (missing.length > 0) throw new Error(`${dir} lacks the Go modules ${missing.join(', ')}`);
  const packages = globSync(packagePatterns, { cwd: dir }).filter((each) => !each.includes('testdata'));
  const sourcesOf = (path: string): string[] =>
    globSync('*.go', { cwd: join(dir, path) })
      .filter((each) => !/_test\.go$|generated/u.test(each))
      .toSorted()
      .map((file) => readFileSync(join(dir, path, file), 'utf8'));
  const core = sourcesOf('api/core/v1');
  return Object.assign(
    {},
    ...packages.map((path) => parsePackage(packageNameOf(path), sourcesOf(path), core)),
  ) as Facts;
}

const isStable = (name: string): boolean => /\.v\d+\.\w+$/u.test(name);

/** The stable kinds, and the types that they use. `dir` holds the `modules`, as a GOPATH's `src/k8s.io` does. */
export function deriveFacts(dir: string): Facts {
  const types = typesIn(dir);
  const facts: Record<string, TypeFacts> = {};
  const names = new Set(Object.keys(types).filter((name) => isStable(name) && isKind(types[name] ?? {})));
  for (const name of names) {
    if (Object.hasOwn(customTypes, name)) continue;
    const found = types[name];
    if (found === undefined) throw new Error(`no declaration of ${name}`);
    facts[name] = found;
    for (const { type = '' } of [found, ...Object.values(found.fields ?? {})])
      for (const used of namesIn(type)) names.add(used);
  }
  return facts;
}
