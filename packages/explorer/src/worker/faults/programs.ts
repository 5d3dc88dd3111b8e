/** Prepares what all starts of an operator share: for each of its commands, a stand-in and a proxy. */
import { admin } from '@naru/embedded';
import { ClusterError, type Fault, type RunOperatorOptions } from '@naru/testing-core';
import { embeddedOf, timeoutMsOf, userOf } from '@naru/testing-core/worker';
import { hollowWebhookWarnings } from '../../hollow-webhooks.ts';
import type { StandInSpec } from '../../launcher.ts';
import type { ExplorerContext } from '../context.ts';
import { StandIn } from '../stand-in/stand-in.ts';
import { prefixOf } from './fault.ts';
import type { Program } from './operator-process.ts';
import type { OperatorOptions } from './operator.ts';
import { Proxy } from './proxy.ts';

export interface Programs extends AsyncDisposable, Pick<OperatorOptions, 'programs'> {
  /** The webhooks that no command serves. They are among the `warnings`. */
  readonly hollowWebhooks: readonly string[];
  /** What the operator lacks. Some are known only after its start. */
  warnings(): string[];
}

/** @throws ClusterError */
export async function openPrograms(
  context: ExplorerContext,
  options: Omit<RunOperatorOptions, 'operator'>,
  specs: readonly StandInSpec[],
  method: string,
): Promise<Programs> {
  const cluster = embeddedOf(context.backend, method);
  const timeoutMs = timeoutMsOf(options.timeout);
  await using stack = new AsyncDisposableStack();
  const standIns: StandIn[] = [];
  for (const spec of specs) standIns.push(stack.use(await StandIn.open({ context, cluster, spec, timeoutMs })));
  const hasUniqueNames = new Set(standIns.map(({ name }) => name)).size === standIns.length;
  const programOf = async (standIn: StandIn | undefined, index: number): Promise<Program> => {
    const identity = options.identity ?? standIn?.identity;
    const proxy = stack.use(await Proxy.create(cluster, identity === undefined ? admin : userOf(identity)));
    const name = hasUniqueNames ? standIn?.name : standIn?.key;
    return { index, proxy, standIn, deployment: standIns.length > 1 ? name : undefined };
  };
  const programs: [Program, ...Program[]] = [await programOf(standIns[0], 0)];
  for (const each of standIns.slice(1)) programs.push(await programOf(each, programs.length));
  const hollowWebhooks = await hollowWebhookWarnings(
    context.client,
    Array.from(context.standIns, ({ key }) => key),
  );
  const open = stack.move();
  return {
    programs,
    hollowWebhooks,
    warnings: () => [
      ...hollowWebhooks,
      ...programs.flatMap(
        ({ standIn, deployment }) => standIn?.warnings.map((each) => prefixOf(deployment) + each) ?? [],
      ),
    ],
    [Symbol.asyncDispose]: async () => await open.disposeAsync(),
  };
}

/** @throws ClusterError if the fault names a Deployment that the operator does not have */
export function checkDeployment({ deployment }: Fault, programs: Programs['programs']): void {
  const names = programs.flatMap((each) => each.deployment ?? []);
  if (deployment === undefined || names.includes(deployment)) return;
  const known = names.length === 0 ? 'only an operator with several has that option' : `use one of ${names.join(', ')}`;
  throw new ClusterError(`the fault is for the Deployment ${deployment}; ${known}`);
}
