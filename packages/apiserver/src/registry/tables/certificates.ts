import type { ClusterTrustBundle, PodCertificateRequest } from '@naru/api';
import type { TableConvertor } from '../strategy.ts';
import { column, nameColumn, tableOf } from './column.ts';
import { formatLabels } from './cells.ts';

export const clusterTrustBundleTable: TableConvertor = tableOf<ClusterTrustBundle>([
  nameColumn(),
  column('SignerName', ({ spec }) => spec?.signerName ?? '<none>'),
]);

export const podCertificateRequestTable: TableConvertor = tableOf<PodCertificateRequest>([
  nameColumn(),
  column('PodName', ({ spec }) => spec?.podName),
  column('ServiceAccountName', ({ spec }) => spec?.serviceAccountName),
  column('NodeName', ({ spec }) => spec?.nodeName),
  column('SignerName', ({ spec }) => spec?.signerName),
  column('State', ({ status }) => status?.conditions?.[0]?.type ?? 'Pending'),
  column('UnverifiedUserAnnotations', ({ spec }) => formatLabels(spec?.unverifiedUserAnnotations)),
]);
