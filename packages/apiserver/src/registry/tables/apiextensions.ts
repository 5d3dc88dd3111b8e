import { isConditionTrue, type CustomResourceDefinition } from '@naru/api';
import type { TableConvertor } from '../strategy.ts';
import { column, nameColumn, tableOf, wide } from './column.ts';
import { createdAt } from './created-at.ts';

export const customResourceDefinitionTable: TableConvertor = tableOf<CustomResourceDefinition>([
  nameColumn(),
  column('Scope', ({ spec }) => spec?.scope),
  column('Versions', ({ spec }) =>
    (spec?.versions ?? [])
      .filter(({ served }) => served)
      .map(({ name, storage }) => (storage ? `${name}(storage)` : name))
      .toSorted()
      .join(','),
  ),
  createdAt(),
  wide('Group', ({ spec }) => spec?.group),
  wide('Kind', ({ spec }) => spec?.names?.kind),
  wide('ShortNames', ({ spec }) => spec?.names?.shortNames?.join(',') ?? ''),
  column('Established', ({ status }) => isConditionTrue(status?.conditions, 'Established'), {
    type: 'boolean',
    priority: 1,
  }),
]);
