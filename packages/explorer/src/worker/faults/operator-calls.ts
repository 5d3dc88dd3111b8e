/** The calls behind `runOperator()`. An operator is known by the ID of its callback, and a fault by its index. */
import assert from 'node:assert/strict';
import { until } from '@naru/component/poll';
import { admin } from '@naru/embedded';
import { ClusterError, type Fault, type RunOperatorOptions } from '@naru/testing-core';
import { checkOptions, record, type Callback } from '@naru/testing-core/calls';
import { embeddedOf, timeoutMsOf, timeoutRule, userOf } from '@naru/testing-core/worker';
import type { OperatorControl, StandInSpec } from '../../launcher.ts';
import type { ExplorerContext } from '../context.ts';
import { StandIn } from '../stand-in/stand-in.ts';
import { checkFault, describeCall, describeFault, watchedNamespaces } from './fault.ts';
import type { ArmedFault } from './injector.ts';
import { Operator } from './operator.ts';
import { Proxy } from './proxy.ts';

const CALLS_SHOWN = 10;

type Options = Omit<RunOperatorOptions, 'operator'>;

export const operatorRules = { identity: record, timeout: timeoutRule };

/** What all starts of an operator share. */
interface Connection extends AsyncDisposable {
  readonly proxy: Proxy;
  readonly standIn: StandIn | undefined;
}

/** @throws ClusterError */
export async function connectOperator(
  context: ExplorerContext,
  options: Options & { readonly standIn: StandInSpec | undefined },
  method: string,
): Promise<Connection> {
  const cluster = embeddedOf(context.backend, method);
  await using stack = new AsyncDisposableStack();
  const standIn = stack.use(
    options.standIn &&
      (await StandIn.open({ context, cluster, spec: options.standIn, timeoutMs: timeoutMsOf(options.timeout) })),
  );
  const identity = options.identity ?? standIn?.identity;
  const proxy = stack.use(await Proxy.create(cluster, identity === undefined ? admin : userOf(identity)));
  const open = stack.move();
  return { proxy, standIn, [Symbol.asyncDispose]: async () => await open.disposeAsync() };
}

function operatorOf({ operators }: ExplorerContext, id: number): Operator {
  const operator = operators.get(id);
  if (operator === undefined) throw new ClusterError('the operator has been stopped');
  return operator;
}

const faultOf = ({ injector }: Operator, index: number): ArmedFault =>
  injector.faults[index] ?? assert.fail('no such fault');

export const operatorCalls = {
  /** @returns the warnings */
  async runOperator(
    context: ExplorerContext,
    control: Callback<OperatorControl>,
    options: Options,
    spec: StandInSpec | undefined,
  ): Promise<string[]> {
    checkOptions(options, operatorRules);
    const { proxy, standIn } = await connectOperator(context, { ...options, standIn: spec }, 'runOperator');
    const operator = new Operator({ context, proxy, standIn, control, timeoutMs: timeoutMsOf(options.timeout) });
    context.operators.set(control.callbackId, operator);
    operator.restart();
    await operator.ready();
    return [...(standIn?.warnings ?? [])];
  },

  async restartOperator(context: ExplorerContext, id: number): Promise<void> {
    const operator = operatorOf(context, id);
    operator.restart();
    await operator.ready();
  },

  async stopOperator({ operators }: ExplorerContext, id: number): Promise<void> {
    const operator = operators.get(id);
    operators.delete(id);
    using _ = operator?.options.proxy;
    await using _standIn = operator?.options.standIn;
    await operator?.[Symbol.asyncDispose]();
  },

  async injectFault(context: ExplorerContext, id: number, fault: Fault): Promise<number> {
    checkFault(fault, 'inject');
    const { injector } = operatorOf(context, id);
    const [name, ...rest] = fault.target?.split('/') ?? [];
    const target = name === undefined ? undefined : [(await context.discovery.byName(name)).kind, ...rest].join('/');
    const armed = injector.arm({ ...fault, target });
    return injector.faults.indexOf(armed);
  },

  async faultTriggered(context: ExplorerContext, id: number, index: number): Promise<string> {
    const operator = operatorOf(context, id);
    const armed = faultOf(operator, index);
    const { timeoutMs } = operator.options;
    await until(() => armed.hasHappened || armed.isReleased || !context.operators.has(id), timeoutMs);
    await operatorOf(context, id).ready();
    if (armed.hasHappened) return describeFault(armed.fault, armed.trigger);
    if (armed.isReleased) throw new ClusterError('the fault was released before it happened');
    const calls = operator.injector.calls.slice(-CALLS_SHOWN).map(describeCall);
    throw new ClusterError(
      [`the fault did not happen within ${timeoutMs} ms; the last requests:`, ...calls].join('\n  '),
    );
  },

  watchedNamespaces: (context: ExplorerContext, id: number): string[] | undefined =>
    watchedNamespaces(operatorOf(context, id).injector.calls),

  releaseFault: (context: ExplorerContext, id: number, index: number): void =>
    faultOf(operatorOf(context, id), index).release(),
};
