export function formatDuration(ms: number): string {
  if (ms < 1000) return `${Math.round(ms)} ms`;
  if (ms < 120_000) return `${Number((ms / 1000).toFixed(ms < 10_000 ? 2 : 1))} s`;
  return `${Math.round(ms / 60_000)} min`;
}

export const formatOffset = (ms: number): string =>
  Math.round(ms) === 0 ? '0' : `${ms < 0 ? '−' : '+'}${formatDuration(Math.abs(ms))}`;

export const formatClock = (ms: number): string => new Date(ms).toLocaleTimeString('en-GB');

export const formatPreciseClock = (ms: number): string =>
  `${formatClock(ms)}.${String(Math.floor(ms) % 1000).padStart(3, '0')}`;

export const formatCount = (count: number): string => count.toLocaleString('en');

export function formatBytes(bytes: number): string {
  const mebibytes = bytes / 2 ** 20;
  return mebibytes < 1024 ? `${Math.round(mebibytes)} MiB` : `${(mebibytes / 1024).toFixed(1)} GiB`;
}

export const percent = (share: number): string => `${(100 * Math.min(1, Math.max(0, share))).toFixed(3)}%`;
