/** Records the kubelet_runtime_operations_* metrics. */
import type { KubeletMetrics } from '../kubelet-metrics.ts';
import type { RuntimeService } from '../runtime-service.ts';

/** Upstream's `operation_type` is the CRI method in snake case, such as `run_podsandbox`. */
function operationTypeOf(method: string): string {
  const words = method.replace('PodSandbox', 'Podsandbox').split(/(?=[A-Z])/u);
  return words.join('_').toLowerCase().replace('update_container_resources', 'update_container');
}

export async function measureCall<T>(
  metrics: KubeletMetrics | undefined,
  method: string,
  call: () => Promise<T>,
): Promise<T> {
  const labels = { operation_type: operationTypeOf(method) };
  const end = metrics?.startTimer('runtimeOperation');
  try {
    return await call();
  } catch (error) {
    metrics?.count('runtimeErrors', labels);
    throw error;
  } finally {
    metrics?.count('runtimeOperations', labels);
    end?.(labels);
  }
}

/** Measures the calls to a runtime inside the kubelet's process. Those to a CRI runtime are measured by its client. */
export function measuredRuntime(runtime: RuntimeService, metrics: KubeletMetrics | undefined): RuntimeService {
  return new Proxy(runtime, {
    get(target, name) {
      const member: unknown = Reflect.get(target, name);
      if (typeof member !== 'function') return member;
      const call = (...args: unknown[]): unknown => Reflect.apply(member, target, args);
      if (typeof name === 'symbol' || name === 'onContainerEvent' || name === 'limitLogs') return call;
      return async (...args: unknown[]) => await measureCall(metrics, name, async () => await call(...args));
    },
  });
}
