import { formatLabelSelector, type CronJob, type Job } from '@naru/api';
import type { TableConvertor } from '../strategy.ts';
import { containerImages, containerNames, orNone } from './cells.ts';
import { ageColumn, column, nameColumn, tableOf, wide } from './column.ts';
import { ageOf, Elapsed, humanDuration } from './duration.ts';
import { integer, containers } from './workload-cells.ts';

function jobStatus({ metadata, status }: Job): string {
  const has = (type: string): boolean =>
    (status?.conditions ?? []).some((each) => each.type === type && each.status === 'True');
  if (has('Complete')) return 'Complete';
  if (has('Failed')) return 'Failed';
  if (metadata.deletionTimestamp !== undefined) return 'Terminating';
  for (const type of ['Suspended', 'FailureTarget', 'SuccessCriteriaMet']) {
    if (has(type)) return type;
  }
  return 'Running';
}

function jobCompletions({ spec, status }: Job): string {
  const succeeded = status?.succeeded ?? 0;
  if (spec?.completions !== undefined) return `${succeeded}/${spec.completions}`;
  const parallelism = spec?.parallelism ?? 0;
  return parallelism > 1 ? `${succeeded}/1 of ${parallelism}` : `${succeeded}/1`;
}

function jobDuration({ status }: Job): Elapsed | string {
  if (status?.startTime === undefined) return '';
  const start = Date.parse(status.startTime);
  return status.completionTime === undefined
    ? new Elapsed(start)
    : humanDuration(Date.parse(status.completionTime) - start);
}

export const jobTable: TableConvertor = tableOf<Job>([
  nameColumn(),
  column('Status', jobStatus),
  column('Completions', jobCompletions),
  column('Duration', jobDuration),
  ageColumn(),
  ...containers<Job>(),
  wide('Selector', ({ spec }) => formatLabelSelector(spec?.selector)),
]);

export const cronJobTable: TableConvertor = tableOf<CronJob>([
  nameColumn(),
  column('Schedule', ({ spec }) => spec?.schedule ?? ''),
  column('Timezone', ({ spec }) => orNone(spec?.timeZone)),
  column('Suspend', ({ spec }) => (spec?.suspend === true ? 'True' : 'False'), { type: 'boolean' }),
  integer('Active', ({ status }) => status?.active?.length),
  column('Last Schedule', ({ status }) =>
    status?.lastScheduleTime === undefined ? '<none>' : ageOf(status.lastScheduleTime),
  ),
  ageColumn(),
  wide('Containers', ({ spec }) => containerNames(spec?.jobTemplate?.spec?.template?.spec)),
  wide('Images', ({ spec }) => containerImages(spec?.jobTemplate?.spec?.template?.spec)),
  wide('Selector', ({ spec }) => formatLabelSelector(spec?.jobTemplate?.spec?.selector)),
]);
