import type { HorizontalPodAutoscaler, Model } from '@naru/api';
import type { TableConvertor } from '../strategy.ts';
import { ageColumn, column, nameColumn, tableOf } from './column.ts';

type Metric = Model<'V2MetricSpec'> | Model<'V2MetricStatus'>;
type Target = Model<'V2MetricValueStatus'>;

const METRICS_SHOWN_MAX = 2;

function metricBody(metric: Metric | undefined): { name?: string; target?: Target; current?: Target } {
  return metric?.resource ?? metric?.containerResource ?? metric?.pods ?? metric?.object ?? metric?.external ?? {};
}

function formatTarget(target: Target | undefined): string {
  if (target?.averageUtilization !== undefined) return `${target.averageUtilization}%`;
  if (target?.averageValue !== undefined) return target.averageValue;
  return target?.value ?? '<unknown>';
}

function hpaTargets({ spec, status }: HorizontalPodAutoscaler): string {
  const metrics = spec?.metrics ?? [];
  if (metrics.length === 0) return '<none>';
  const list = metrics.map((metric, i) => {
    const { name, target } = metricBody(metric);
    const { current } = metricBody(status?.currentMetrics?.[i]);
    const average = target?.averageValue !== undefined && metric.type !== 'Resource' ? ' (avg)' : '';
    const prefix = name === undefined ? '' : `${name}: `;
    return `${prefix}${formatTarget(current)}/${formatTarget(target)}${average}`;
  });
  const shown = list.slice(0, METRICS_SHOWN_MAX).join(', ');
  return list.length > METRICS_SHOWN_MAX ? `${shown} + ${list.length - METRICS_SHOWN_MAX} more...` : shown;
}

export const hpaTable: TableConvertor = tableOf<HorizontalPodAutoscaler>([
  nameColumn(),
  column('Reference', ({ spec }) => `${spec?.scaleTargetRef?.kind ?? ''}/${spec?.scaleTargetRef?.name ?? ''}`),
  column('Targets', hpaTargets),
  column('MinPods', ({ spec }) => String(spec?.minReplicas ?? '<unset>')),
  column('MaxPods', ({ spec }) => spec?.maxReplicas ?? 0),
  column('Replicas', ({ status }) => status?.currentReplicas ?? 0),
  ageColumn(),
]);
