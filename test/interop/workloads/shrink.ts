import type { Script } from './script.ts';

const ROUNDS_MAX = 4;

type Simplification = (script: Script) => Script;

const omit = <T extends object>(object: T, key: string): T =>
  Object.fromEntries(Object.entries(object).filter(([each]) => each !== key)) as T;

function simplificationsOf({ steps, spec, ...rest }: Script): readonly Simplification[] {
  const options = omit(rest, 'kind');
  return [
    ...steps.map((step) => (script: Script) => ({ ...script, steps: script.steps.filter((each) => each !== step) })),
    ...Object.keys(options).map((key) => (script: Script) => omit(script, key)),
    ...Object.keys(spec).map((key) => (script: Script) => ({ ...script, spec: omit(script.spec, key) })),
  ];
}

/**
 * Removes the steps and settings that a failure does not need. A run mostly waits, so each round tries all removals at once, and then
 * all prefixes of those that kept the failure.
 */
export async function shrink(failing: Script, fails: (script: Script) => Promise<boolean>): Promise<Script> {
  let script = failing;
  for (let round = 0; round < ROUNDS_MAX; round++) {
    const start = script;
    const all = simplificationsOf(start);
    const alone = await Promise.all(all.map(async (simplify) => await fails(simplify(start))));
    const harmless = all.filter((_, i) => alone[i]);
    const combined = harmless.map((_, i) => harmless.slice(0, i + 1).reduce((each, simplify) => simplify(each), start));
    const together = await Promise.all(combined.map(async (each, i) => i === 0 || (await fails(each))));
    script = combined.findLast((_, i) => together[i]) ?? start;
    if (script === (combined.at(-1) ?? start)) break;
  }
  return script;
}
