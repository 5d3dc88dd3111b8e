/** The calls behind `runOperator()`. An operator is known by the ID of its callback, and a fault by its index. */
import assert from 'node:assert/strict';
import { until } from '@naru/component/poll';
import { ClusterError, type Fault, type RunOperatorOptions } from '@naru/testing-core';
import { checkOptions, record, type Callback } from '@naru/testing-core/calls';
import { timeoutMsOf, timeoutRule } from '@naru/testing-core/worker';
import type { OperatorControl, StandInSpec } from '../../launcher.ts';
import type { ExplorerContext } from '../context.ts';
import { checkFault, describeCall, describeFault, isError, watchedNamespaces } from './fault.ts';
import type { ArmedFault } from './injector.ts';
import { Operator } from './operator.ts';
import { checkDeployment, openPrograms } from './programs.ts';

const CALLS_SHOWN = 10;

type Options = Omit<RunOperatorOptions, 'operator'>;

export const operatorRules = { identity: record, timeout: timeoutRule };

function operatorOf({ operators }: ExplorerContext, id: number): Operator {
  const operator = operators.get(id)?.operator;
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
    specs: readonly StandInSpec[],
  ): Promise<string[]> {
    checkOptions(options, operatorRules);
    const opened = await openPrograms(context, options, specs, 'runOperator');
    const { programs } = opened;
    const operator = new Operator({ context, programs, control, timeoutMs: timeoutMsOf(options.timeout) });
    context.operators.set(control.callbackId, { operator, opened });
    operator.restart();
    await operator.ready();
    return opened.warnings();
  },

  async restartOperator(context: ExplorerContext, id: number): Promise<void> {
    const operator = operatorOf(context, id);
    operator.restart();
    await operator.ready();
  },

  async stopOperator({ operators }: ExplorerContext, id: number): Promise<void> {
    const { operator, opened } = operators.get(id) ?? {};
    operators.delete(id);
    await using _ = opened;
    await operator?.[Symbol.asyncDispose]();
  },

  async injectFault(context: ExplorerContext, id: number, fault: Fault): Promise<number> {
    checkFault(fault, 'inject');
    const { injector, options } = operatorOf(context, id);
    checkDeployment(fault, options.programs);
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

  /** @returns those after the first `count` calls, and the number of all calls */
  failedRequests(context: ExplorerContext, id: number, count: number): { requests: string[]; count: number } {
    const { calls } = operatorOf(context, id).injector;
    return { requests: calls.slice(count).filter(isError).map(describeCall), count: calls.length };
  },

  releaseFault: (context: ExplorerContext, id: number, index: number): void =>
    faultOf(operatorOf(context, id), index).release(),
};
