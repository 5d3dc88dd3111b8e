/** Compiles JMESPath with Chainsaw's functions and bindings. */
import { compile, TreeInterpreter, type JSONValue } from '@jmespath-community/jmespath';
import { isJsonObject } from '@naru/api';
import { messageOf } from '@naru/component/message-of';
import type { Bindings, Variables } from '../../steps/model.ts';
import { functionsOf } from './functions.ts';

type Node = ReturnType<typeof compile>;

export type Expression = (input: unknown, bindings: Bindings) => unknown;

/** Copies a node with each child replaced. */
function mapChildren(node: Node, map: (child: Node) => Node): Node {
  if (node.type === 'Literal') return node;
  const mapField = (value: unknown): unknown =>
    Array.isArray(value) ? value.map(mapField) : isJsonObject(value) ? map(value as unknown as Node) : value;
  return Object.fromEntries(Object.entries(node).map(([key, value]) => [key, mapField(value)])) as unknown as Node;
}

/** Puts the bindings in as literals. The library's own scopes lose them in `&expression`, and falsy ones in `let`. */
function substitute(node: Node, bindings: Bindings): Node {
  if (node.type === 'Variable') {
    const value = Object.hasOwn(bindings, node.name) ? bindings[node.name] : undefined;
    return value === undefined ? node : { type: 'Literal', value: value as JSONValue };
  }
  if (node.type !== 'LetExpression') return mapChildren(node, (child) => substitute(child, bindings));
  const inner = { ...bindings, ...Object.fromEntries(node.bindings.map(({ variable }) => [variable, undefined])) };
  return mapChildren(node, (child) => substitute(child, child === node.expression ? inner : bindings));
}

/** The library exports only an instance, whose functions are global. It also finds `constructor` and the like in every map. */
class Interpreter extends (TreeInterpreter.constructor as new () => typeof TreeInterpreter) {
  override visit(...[node, value]: Parameters<typeof TreeInterpreter.visit>): ReturnType<typeof TreeInterpreter.visit> {
    const isAbsent = node.type === 'Field' && isJsonObject(value) && !Object.hasOwn(value, node.name);
    return isAbsent ? null : super.visit(node, value);
  }

  /** `let` continues with another instance. */
  override withScope(...args: Parameters<typeof TreeInterpreter.withScope>): Interpreter {
    return Object.setPrototypeOf(super.withScope(...args), Interpreter.prototype) as Interpreter;
  }
}

export class JmesPath {
  readonly #interpreter = new Interpreter();
  readonly #functions: ReadonlySet<string>;

  constructor(env: Variables) {
    const { runtime } = this.#interpreter;
    const functions = functionsOf(env, (name, args) => runtime.callFunction(name, args as JSONValue[]));
    for (const [name, { parameters, call }] of Object.entries(functions))
      runtime.register(name, (args) => call(...(args as never[])) as JSONValue, parameters, { override: true });
    // Chainsaw has another function of that name.
    this.#functions = new Set(runtime.getRegistered().filter((name) => name !== 'items'));
  }

  /** @throws Error that names a syntax error or an unsupported function */
  compile(statement: string): Expression {
    const explain = <T>(verb: string, action: () => T): T => {
      try {
        return action();
      } catch (error) {
        throw new Error(`the expression (${statement}) ${verb}: ${messageOf(error)}`, { cause: error });
      }
    };
    const root = this.#check(explain('is invalid', () => compile(statement)));
    return (input, bindings) =>
      explain('failed', () => {
        // Both stand for the cluster, as arguments of the x_k8s functions.
        const all = { config: bindings['client'], ...bindings };
        return this.#interpreter.visit(substitute(root, all), (input ?? null) as JSONValue);
      });
  }

  #check(node: Node): Node {
    if (node.type === 'Function' && !this.#functions.has(node.name))
      throw new Error(`the function ${node.name} is not supported`);
    return mapChildren(node, (child) => this.#check(child));
  }
}
