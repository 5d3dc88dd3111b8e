import type { HealthProbe } from '../../health/health-probe.ts';
import { nativeIngressOf } from '../../host/ingress-proxy.ts';
import type { ControlPlane } from '../../machine/machine.ts';

const HOSTS_PER_LINE_MAX = 10;
const hostMetric = /^naru_ingress_host_native\{listener="([^"\n]*)",host="([^"\n]*)",reason="([^"\n]*)"\} (\d)$/gmu;

/** The lines of `naru status` that say which hosts nginx or HAProxy forwards itself. */
export async function describeIngress(
  controlPlane: ControlPlane,
  probe: Pick<HealthProbe, 'fetch'>,
): Promise<readonly string[]> {
  const ingress = nativeIngressOf(controlPlane);
  const metrics =
    ingress && (await probe.fetch(new URL('/metrics', ingress.spec.healthUrl).href).catch(() => undefined));
  if (ingress === undefined || metrics === undefined) return [];
  const rows = Array.from(metrics.text.matchAll(hostMetric), ([, listener, host, reason, value]) => ({
    listener,
    host,
    state: `${value === '1' ? 'native' : 'through the built-in proxy'}${reason === '' ? '' : ` (${reason})`}`,
  }));
  const byHost = Map.groupBy(rows, ({ host }) => host);
  const lines = Array.from(
    Map.groupBy(rows, ({ state }) => state),
    ([state, own]) => {
      const differs = (host: string | undefined): boolean =>
        byHost.get(host)?.some((each) => each.state !== state) === true;
      const hosts = [...new Set(own.map(({ host, listener }) => (differs(host) ? `${host} on ${listener}` : host)))];
      const more = hosts.length > HOSTS_PER_LINE_MAX ? ` and ${hosts.length - HOSTS_PER_LINE_MAX} more` : '';
      return `  ${state}: ${hosts.slice(0, HOSTS_PER_LINE_MAX).join(', ')}${more}`;
    },
  );
  return [`ingress proxy: ${ingress.name}`, ...lines.sort()];
}
