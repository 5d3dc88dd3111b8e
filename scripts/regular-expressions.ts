// Finds regular expressions whose matching time grows faster than their input. V8 backtracks, so one long string can
// then block a component's only thread.
import { globSync, readFileSync } from 'node:fs';
import { stripTypeScriptTypes } from 'node:module';
import { join } from 'node:path';
import { parse, type AnyNode, type TemplateLiteral } from 'acorn';
import { full } from 'acorn-walk';
import { backtrackingOf } from './backtracking.ts';

/** Exempts the expressions on the next line, and says why they are safe. */
const exemption = /^\s*\/\/ Safe regex: \S/u;

/** A file's `const` initializers by name; undefined for a name that is also bound elsewhere in the file. */
type Constants = ReadonlyMap<string, AnyNode | undefined>;

/** The value of a string expression, or undefined if it depends on more than the file's constants. */
function evaluate(node: AnyNode | undefined, constants: Constants): string | undefined {
  const concat = (parts: readonly (string | null | undefined)[]): string | undefined =>
    parts.every((part) => typeof part === 'string') ? parts.join('') : undefined;
  const template = ({ quasis, expressions }: TemplateLiteral, form: 'raw' | 'cooked'): string | undefined =>
    concat(quasis.flatMap(({ value, tail }, i) => [value[form], tail ? '' : evaluate(expressions[i], constants)]));
  switch (node?.type) {
    case 'Literal':
      return node.regex?.pattern ?? String(node.value);
    case 'Identifier':
      return evaluate(constants.get(node.name), constants);
    case 'TemplateLiteral':
      return template(node, 'cooked');
    case 'TaggedTemplateExpression':
      return node.tag.type === 'MemberExpression' && isNamed(node.tag.object, 'String')
        ? template(node.quasi, 'raw')
        : undefined;
    default:
      return undefined;
  }
}

const isNamed = (node: AnyNode, name: string): boolean => node.type === 'Identifier' && node.name === name;

interface Expression {
  readonly offset: number;
  readonly source: string | undefined;
  readonly flags: string | undefined;
}

function expressionsOf(text: string): Expression[] {
  const nodes: AnyNode[] = [];
  const constants = new Map<string, AnyNode | undefined>();
  const bindings = new Map<string, number>();
  full(parse(stripTypeScriptTypes(text), { ecmaVersion: 'latest', sourceType: 'module' }), (node, _, role) => {
    nodes.push(node);
    if (node.type === 'VariableDeclarator' && node.id.type === 'Identifier')
      constants.set(node.id.name, node.init ?? undefined);
    // A declaration, a parameter or the target of an assignment.
    if (node.type === 'Identifier' && role === 'VariablePattern')
      bindings.set(node.name, (bindings.get(node.name) ?? 0) + 1);
  });
  for (const [name, count] of bindings) if (count > 1) constants.delete(name);
  return nodes.flatMap((node): Expression[] => {
    const offset = node.start;
    if (node.type === 'Literal' && node.regex !== undefined)
      return [{ offset, source: node.regex.pattern, flags: node.regex.flags }];
    if ((node.type !== 'NewExpression' && node.type !== 'CallExpression') || !isNamed(node.callee, 'RegExp')) return [];
    const [source, flags] = node.arguments;
    return [
      { offset, source: evaluate(source, constants), flags: flags === undefined ? '' : evaluate(flags, constants) },
    ];
  });
}

function problemOf({ source, flags }: Expression): string | undefined {
  if (source === undefined || flags === undefined)
    return 'cannot be checked: build it from constants of this file, use re2js, or add "// Safe regex: REASON" above it';
  const cause = backtrackingOf({ source, flags });
  return cause && `can take superlinear time: ${cause}`;
}

/** Spares most files the parser: a literal that repeats anything has a quantifier between two slashes of one line. */
function mayHaveLoop(line: string): boolean {
  const code = line.replace(/^\s*\/(?:\/.*|\*.*?\*\/)/u, '');
  return code.includes('RegExp(') || /\/.*(?:[*+]|,\}).*\//u.test(code);
}

/** Returns one line for each offending expression in the packages' sources. */
export function checkRegularExpressions(root: string): string[] {
  return globSync('packages/*/src/**/*.ts', { cwd: root })
    .toSorted()
    .flatMap((file) => {
      const text = readFileSync(join(root, file), 'utf8');
      if (!text.split('\n').some(mayHaveLoop)) return [];
      return expressionsOf(text).flatMap((expression) => {
        const problem = problemOf(expression);
        if (problem === undefined) return [];
        const lines = text.slice(0, expression.offset).split('\n');
        return exemption.test(lines.at(-2) ?? '') ? [] : [`${file}:${lines.length}: regular expression ${problem}`];
      });
    });
}
