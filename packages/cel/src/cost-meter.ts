/** Tracks the runtime cost of an evaluation and aborts it at the cost limit. */
import {
  callOf,
  type Fold,
  isAttribute,
  isLiteral,
  isNode,
  type CelNode,
  type Comprehension,
  type Evaluate,
} from './cel-ast.ts';
import {
  ACCESS_COST,
  APPEND_COST,
  callCost,
  charactersCost,
  COUNT_COST,
  foldCost,
  LIST_COST,
  loopCosts,
  MAP_COST,
} from './cost-model.ts';
import { floorCost, ValueOperand } from './value-operand.ts';

/** Charged per iteration of a loop whose condition is free upstream, so that every loop is bounded by the cost limit. */
const ROUND_COST = 1 / 16;

export class CostMeter {
  #limit = 0;
  #cost = 0;

  /** Resets the meter for a new evaluation. */
  start(limit: number): void {
    this.#limit = limit;
    this.#cost = 0;
  }

  get cost(): number {
    return Math.floor(this.#cost);
  }

  /** If true, the result must be discarded: `||`, `exists` and similar operators can swallow the cost limit error. */
  get isExceeded(): boolean {
    return this.#cost > this.#limit;
  }

  /** @throws Error on every call once the accumulated cost exceeds the limit. */
  charge(cost: number): void {
    this.#cost += cost;
    if (this.#cost > this.#limit) throw new Error('operation cancelled: actual cost limit exceeded');
  }
}

/** A cost budget shared by several evaluations. */
export class CostBudget {
  #remaining: number;

  constructor(limit: number) {
    this.#remaining = limit;
  }

  get remaining(): number {
    return this.#remaining;
  }

  /** Deducts `cost`. If it exceeds the remaining budget, empties the budget and returns false. */
  spend(cost: number): boolean {
    const isThere = cost <= this.#remaining;
    this.#remaining = isThere ? this.#remaining - cost : 0;
    return isThere;
  }
}

/** Instruments a type-checked expression so that evaluating it charges `meter`. */
export function attachMeter(root: CelNode, meter: CostMeter): void {
  new Attachment(meter).visit(root, { embedded: false });
}

class Attachment {
  readonly #meter: CostMeter;
  /** Prevents instrumenting a node twice: a macro expansion shares nodes with the macro's arguments. */
  readonly #seen = new Set<CelNode>();

  constructor(meter: CostMeter) {
    this.#meter = meter;
  }

  /** `embedded` marks an attribute nested in another, such as `i` in `list[i]`. The outer attribute pays for its access. */
  visit(node: CelNode, { embedded }: { readonly embedded: boolean }): void {
    if (this.#seen.has(node)) return;
    this.#seen.add(node);
    const { alternate, macro } = node.meta;
    if (alternate !== undefined) return this.visit(alternate, { embedded });
    if (macro !== undefined) return this.#visitMacro(node);
    if (isLiteral(node)) return undefined;
    switch (node.op) {
      case 'accuValue':
        return undefined;
      case 'id':
        return embedded ? undefined : this.#price(node, ACCESS_COST);
      case '.':
      case '.?':
      case '[]':
      case '[?]':
        return this.#visitAccess(node, embedded);
      case '?:': {
        const [condition, ...branches] = node.args as readonly [CelNode, CelNode, CelNode];
        this.#visitAll([condition]);
        for (const branch of branches) this.visit(branch, { embedded: true });
        return undefined;
      }
      case 'list':
        this.#visitAll(node.args as readonly CelNode[]);
        return this.#price(node, LIST_COST);
      case 'map':
        this.#visitAll((node.args as readonly (readonly CelNode[])[]).flat());
        return this.#price(node, MAP_COST);
      case 'comprehension':
        return this.#visitComprehension(node);
      case 'accuPush':
        this.#visitAll([node.args as CelNode]);
        return this.#price(node, APPEND_COST);
      case 'accuInc':
        return this.#price(node, COUNT_COST);
      default:
        return this.#visitCall(node);
    }
  }

  #visitAll(nodes: readonly CelNode[]): void {
    for (const node of nodes) this.visit(node, { embedded: false });
  }

  #visitAccess(node: CelNode, embedded: boolean): void {
    const [operand, key] = node.args as readonly [CelNode, unknown];
    const isOfAttribute = isAttribute(operand);
    this.visit(operand, { embedded: isOfAttribute && embedded });
    if (isNode(key)) this.visit(key, { embedded: isAttribute(key) });
    // An operand that is not an attribute, such as a call result, costs one extra access.
    this.#price(node, ACCESS_COST + (isOfAttribute || embedded ? 0 : ACCESS_COST));
  }

  #visitMacro(node: CelNode): void {
    const { macro } = node.meta;
    // The presence test itself is free; only its operand is charged.
    if (macro?.hasOperand !== undefined) return this.visit(macro.hasOperand, { embedded: false });
    if (macro?.fold !== undefined) return this.#visitFold(node, macro.fold);
    this.#visitAll(Object.values(macro ?? {}).filter((part) => isNode(part) && part !== node) as CelNode[]);
    if (macro?.bindCtx !== undefined) this.#price(node, LIST_COST);
    return undefined;
  }

  #visitFold(node: CelNode, fold: Fold): void {
    this.#visitAll([fold.range, ...fold.bodies]);
    this.#price(node, foldCost(fold.name, 0).result);
    fold.onRound = (size) => this.#meter.charge(foldCost(fold.name, size).round);
  }

  #visitComprehension(node: CelNode): void {
    const loop = node.args as Comprehension;
    const cost = costOfLoop(loop);
    this.#visitAll([loop.iterable, loop.init, loop.step]);
    this.#price(node, cost.result);
    if (cost.step > 0) this.#price(loop.step, cost.step);
    const meter = this.#meter;
    const { condition } = loop;
    // Charge in the loop condition: an error thrown there aborts the loop, whereas one from the step can be swallowed.
    loop.condition = (accumulated) => {
      meter.charge(cost.condition === 0 ? ROUND_COST : cost.condition);
      return condition === undefined || condition(accumulated);
    };
  }

  #visitCall(node: CelNode): void {
    const call = callOf(node);
    if (call === undefined) return;
    this.#visitAll(call.operands);
    const { handle } = node;
    // `&&` and `||` have no handler and are free.
    if (handle === undefined) return;
    const meter = this.#meter;
    const { name, operands } = call;
    // Operators receive their operands as separate arguments. Functions receive one array, which starts with the namespace, if
    // any.
    const count = operands.length;
    const isFunction = node.op === 'call' || node.op === 'rcall';
    node.handle = (...args) => {
      const values = isFunction ? (args[0] as readonly unknown[]).slice(-count) : args.slice(0, count);
      const cost = costOfCall(name, count === 0 ? [] : values);
      meter.charge(cost);
      // cel-js tests membership by a lookup, which always succeeds in a device's maps of domains.
      const result = name === 'in' && values[1] instanceof Map ? values[1].has(values[0]) : handle(...args);
      // Charge at least one unit per match.
      if (name === 'findAll' && Array.isArray(result)) meter.charge(Math.max(0, result.length - cost));
      return result;
    };
  }

  /** Makes each evaluation of the node charge `cost`, in addition to the cost of its children. */
  #price(node: CelNode, cost: number): void {
    if (cost === 0) return;
    const meter = this.#meter;
    const { macro, evaluate } = node.meta;
    const ofMacro: Evaluate | undefined =
      macro && ((evaluator, _node, context) => macro.evaluate(evaluator, macro, context));
    const run = Object.hasOwn(node, 'evaluate') ? node.evaluate : (ofMacro ?? evaluate);
    node.evaluate = (evaluator, self, context) => {
      meter.charge(cost);
      return run(evaluator, self, context);
    };
  }
}

function costOfLoop({ kind, errorsAreFatal, init }: Comprehension): (typeof loopCosts)[keyof typeof loopCosts] {
  if (kind !== 'quantifier') return loopCosts.list;
  if (errorsAreFatal) return loopCosts.exists_one;
  return init.args === true ? loopCosts.all : loopCosts.exists;
}

function costOfCall(name: string, values: readonly unknown[]): number {
  const [first, second] = values;
  if (isPlain(first) && isPlain(second)) return ACCESS_COST;
  // Fast path: string comparison is by far the most common call.
  if (typeof first === 'string' && typeof second === 'string' && (name === '==' || name === '!='))
    return charactersCost(Math.min(first.length, second.length));
  const operands = values.map((value) => new ValueOperand(value));
  return Math.max(callCost(name, operands), floorCost(name, operands));
}

/** Whether the value is a number, a boolean or undefined. A call with only such operands costs 1. */
const isPlain = (value: unknown): boolean => typeof value !== 'string' && typeof value !== 'object';
