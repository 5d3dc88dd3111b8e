/** The single-path subset of kubectl's JSONPath, for printer columns, selectable fields and scale paths of custom resources. */
import { isJsonObject } from './json.ts';

type Step =
  | { readonly type: 'field'; readonly name: string }
  | { readonly type: 'index'; readonly index: number }
  | { readonly type: 'slice'; readonly start: number; readonly end: number | undefined; readonly step: number }
  | { readonly type: 'all' }
  /** Matches the results of all the paths. */
  | { readonly type: 'union'; readonly paths: readonly JsonPath[] }
  /** Recursive descent (`..`): matches the value and every non-empty list or object nested in it. */
  | { readonly type: 'recursive' }
  | { readonly type: 'filter'; readonly path: JsonPath; readonly operator: string; readonly operand: Operand };

type Operand = { readonly value: unknown } | { readonly path: JsonPath };

export interface JsonPath {
  readonly steps: readonly Step[];
}

export class JsonPathError extends Error {}

const field = /^\.((?:\\.|[^.[\]\\])+)/u;
const quoted = /^\[(?:'((?:\\.|[^'\\])*)'|"((?:\\.|[^"\\])*)")\]/u;
const index = /^\[(-?\d+)\]/u;
const slice = /^\[(-?\d*):(-?\d*)(?::(\d*))?\]/u;
const union = /^\[((?:'(?:\\.|[^'\\])*'|-?\d+)(?:\s*,\s*(?:'(?:\\.|[^'\\])*'|-?\d+))+)\]/u;
/** Leaves the second dot of `..name` to the field. */
const recursive = /^\.(?:\.(?=\[|$)|(?=\.[^.]))/u;
const wildcard = /^(?:\[\*\]|\.\*)/u;
const filter =
  /^\[\?\(\s*@((?:[^=!<>\s()[\\]|\\.|\[[^\]]*\])*)\s*(?:(==|!=|<=|>=|<|>)\s*("(?:\\.|[^"\\])*"|'(?:\\.|[^'\\])*'|[^\s)]+)\s*)?\)\]/u;

/** Parses `.spec.list[0].name`, `['a']`, `[*]`, `[-1:]`, `['a','b']`, `..name`, `[?(@.type=="Ready")]`. @throws JsonPathError. */
export function parseJsonPath(text: string): JsonPath {
  const steps: Step[] = [];
  let rest = text.replace(/^\{(.*)\}$/u, '$1').replace(/^\$/u, '');
  const take = (match: RegExpExecArray, step: Step): void => {
    steps.push(step);
    rest = rest.slice(match[0].length);
  };
  if (rest === '.') return { steps };
  while (rest !== '') {
    let match: RegExpExecArray | null;
    if ((match = recursive.exec(rest)) !== null) {
      take(match, { type: 'recursive' });
      if (rest === '') throw new JsonPathError(`expected a field after .. in path ${JSON.stringify(text)}`);
    } else if ((match = wildcard.exec(rest)) !== null) take(match, { type: 'all' });
    else if ((match = field.exec(rest)) !== null) take(match, { type: 'field', name: unescape(match[1] ?? '') });
    else if ((match = index.exec(rest)) !== null) take(match, { type: 'index', index: Number(match[1]) });
    else if ((match = slice.exec(rest)) !== null) take(match, sliceOf(match, text));
    else if ((match = union.exec(rest)) !== null) {
      const parts = match[1]?.match(/'(?:\\.|[^'\\])*'?|-?\d+/gu) ?? [];
      take(match, { type: 'union', paths: parts.map((part) => parseJsonPath(`[${part}]`)) });
    } else if ((match = quoted.exec(rest)) !== null)
      take(match, { type: 'field', name: unescape(match[1] ?? match[2] ?? '') });
    else if ((match = filter.exec(rest)) !== null) {
      const [, path = '', operator = '', value = ''] = match;
      take(match, { type: 'filter', path: parseJsonPath(path), operator, operand: operandOf(value) });
    } else throw new JsonPathError(`unexpected ${JSON.stringify(rest)} in path ${JSON.stringify(text)}`);
  }
  return { steps };
}

function sliceOf([, start = '', end = '', step = '']: RegExpExecArray, text: string): Step {
  if (step !== '' && Number(step) === 0) throw new JsonPathError(`step must be > 0 in path ${JSON.stringify(text)}`);
  return {
    type: 'slice',
    start: Number(start),
    end: end === '' ? undefined : Number(end),
    step: step === '' ? 1 : Number(step),
  };
}

const operandOf = (text: string): Operand =>
  text.startsWith('@') ? { path: parseJsonPath(text.slice(1)) } : { value: literal(text) };

const unescape = (text: string): string => text.replaceAll(/\\(.)/gu, '$1');

function literal(text: string): unknown {
  if (/^['"]/u.test(text)) return unescape(text.slice(1, -1));
  if (text === 'true' || text === 'false') return text === 'true';
  return text === '' || Number.isNaN(Number(text)) ? text : Number(text);
}

/** Returns every value that the path matches, in document order. */
export function findJsonPath(root: unknown, path: JsonPath): unknown[] {
  let found: unknown[] = [root];
  for (const step of path.steps) found = found.flatMap((each) => apply(each, step));
  return found;
}

function apply(value: unknown, step: Step): unknown[] {
  switch (step.type) {
    case 'field':
      return isJsonObject(value) && Object.hasOwn(value, step.name) ? [value[step.name]] : [];
    case 'index': {
      const each: unknown = Array.isArray(value) ? value.at(step.index) : undefined;
      return each === undefined ? [] : [each];
    }
    case 'slice':
      return Array.isArray(value) ? value.slice(step.start, step.end).filter((_each, i) => i % step.step === 0) : [];
    case 'all':
      return elementsOf(value);
    case 'union':
      return step.paths.flatMap((path) => findJsonPath(value, path));
    case 'recursive':
      return containersOf(value);
    case 'filter':
      return elementsOf(value).filter((each) => {
        const right = 'path' in step.operand ? findJsonPath(each, step.operand.path)[0] : step.operand.value;
        return passes(findJsonPath(each, step.path)[0], step.operator, right);
      });
    default:
      return step satisfies never;
  }
}

/** The value and all its descendants that are non-empty lists or objects. */
function containersOf(value: unknown): unknown[] {
  const elements = elementsOf(value);
  return elements.length === 0 ? [] : [value, ...elements.flatMap(containersOf)];
}

function elementsOf(value: unknown): unknown[] {
  if (Array.isArray(value)) return value as unknown[];
  return isJsonObject(value) ? Object.values(value) : [];
}

function passes(left: unknown, operator: string, right: unknown): boolean {
  if (left === undefined) return false;
  const less = (left as number) < (right as number);
  switch (operator) {
    case '':
      return true;
    case '==':
      return left === right;
    case '!=':
      return left !== right;
    case '<':
      return less;
    case '<=':
      return less || left === right;
    case '>':
      return (left as number) > (right as number);
    default:
      return !less;
  }
}

/** Sets the value at a path of plain fields, in place, creating intermediate objects as needed. */
export function setAtJsonPath(root: Record<string, unknown>, path: JsonPath, value: unknown): void {
  let at = root;
  for (const [i, step] of path.steps.entries()) {
    if (step.type !== 'field') return;
    if (i === path.steps.length - 1) at[step.name] = value;
    else {
      const next = at[step.name];
      at = isJsonObject(next) ? next : (at[step.name] = {});
    }
  }
}
