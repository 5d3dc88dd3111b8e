import type { FlowSchema, Model, PriorityLevelConfiguration } from '@naru/api';
import type { TableConvertor } from '../strategy.ts';
import { ageColumn, column, nameColumn, tableOf } from './column.ts';

const queuingOf = ({ spec }: PriorityLevelConfiguration): Model<'V1QueuingConfiguration'> =>
  spec?.limited?.limitResponse?.queuing ?? {};

export const priorityLevelConfigurationTable: TableConvertor = tableOf<PriorityLevelConfiguration>([
  nameColumn(),
  column('Type', ({ spec }) => spec?.type ?? ''),
  column('NominalConcurrencyShares', ({ spec }) => spec?.limited?.nominalConcurrencyShares ?? '<none>'),
  column('Queues', (level) => queuingOf(level).queues ?? '<none>'),
  column('HandSize', (level) => queuingOf(level).handSize ?? '<none>'),
  column('QueueLengthLimit', (level) => queuingOf(level).queueLengthLimit ?? '<none>'),
  ageColumn(),
]);

export const flowSchemaTable: TableConvertor = tableOf<FlowSchema>([
  nameColumn(),
  column('PriorityLevel', ({ spec }) => spec?.priorityLevelConfiguration?.name ?? ''),
  column('MatchingPrecedence', ({ spec }) => spec?.matchingPrecedence ?? 0),
  column('DistinguisherMethod', ({ spec }) => spec?.distinguisherMethod?.type ?? '<none>'),
  ageColumn(),
  column(
    'MissingPL',
    ({ status }) => (status?.conditions ?? []).find(({ type }) => type === 'Dangling')?.status ?? '?',
  ),
]);
