import { booleanParameter, integerParameter } from '@naru/api';

/** The query of GET /containerLogs: `PodLogOptions` as upstream's kubelet reads them. */
export interface LogQuery {
  readonly follow: boolean;
  readonly previous: boolean;
  readonly timestamps: boolean;
  readonly tailLines: number | undefined;
  readonly sinceMs: number | undefined;
  readonly limitBytes: number | undefined;
}

/** Parses the query, or returns an error message. */
export function parseLogQuery(query: URLSearchParams, nowMs: number): LogQuery | string {
  try {
    return read(query, nowMs);
  } catch (error) {
    return (error as Error).message;
  }
}

function read(query: URLSearchParams, nowMs: number): LogQuery | string {
  const tailLines = query.get('tailLines') === 'all' ? undefined : integerParameter(query, 'tailLines');
  const limitBytes = integerParameter(query, 'limitBytes');
  const sinceSeconds = integerParameter(query, 'sinceSeconds');
  if (tailLines !== undefined && tailLines < 0) return 'tailLines: must be greater than or equal to 0';
  if (limitBytes !== undefined && limitBytes < 1) return 'limitBytes: must be greater than 0';
  if (sinceSeconds !== undefined && sinceSeconds < 1) return 'sinceSeconds: must be greater than 0';
  const sinceTime = query.get('sinceTime') ?? '';
  const sinceTimeMs = sinceTime === '' ? undefined : Date.parse(sinceTime);
  if (Number.isNaN(sinceTimeMs)) return 'sinceTime must be an RFC 3339 timestamp';
  if (sinceTimeMs !== undefined && sinceSeconds !== undefined)
    return 'at most one of sinceTime or sinceSeconds may be specified';
  return {
    follow: booleanParameter(query, 'follow') ?? false,
    previous: booleanParameter(query, 'previous') ?? false,
    timestamps: booleanParameter(query, 'timestamps') ?? false,
    tailLines,
    limitBytes,
    sinceMs: sinceTimeMs ?? (sinceSeconds === undefined ? undefined : nowMs - sinceSeconds * 1000),
  };
}
