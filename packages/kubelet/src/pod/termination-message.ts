import { chmodSync, closeSync, fstatSync, mkdirSync, openSync, readSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { attempt, type Container } from '@naru/api';
import { LOG_LINE_BYTES_MAX, parseLogEntry } from '../log/cri-log.ts';
import type { ContainerStatus, Mount } from '../runtime-service.ts';

/** Upstream's size limits for a termination message, and for the log tail that is its fallback. */
const MESSAGE_BYTES_MAX = 4096;
const LOG_BYTES_MAX = 2048;
const LOG_LINES_MAX = 80;
/** How much of the log to read for the tail. It allows for a truncated first entry and for each entry's prefix. */
const LOG_READ_BYTES = LOG_LINE_BYTES_MAX + LOG_BYTES_MAX + LOG_LINES_MAX * 64;
const DEFAULT_PATH = '/dev/termination-log';

function messageFile(podDir: string, name: string, attempt: number): string {
  return join(podDir, 'containers', name, `${attempt}.termination-log`);
}

/** Creates an empty termination message file, and returns its mount at the container's terminationMessagePath. */
export function terminationMessageMount(podDir: string, container: Container, attempt: number): Mount {
  const hostPath = messageFile(podDir, container.name, attempt);
  mkdirSync(dirname(hostPath), { recursive: true });
  writeFileSync(hostPath, '');
  // The container may run as any user. chmod is not subject to the kubelet's umask.
  chmodSync(hostPath, 0o666);
  return { containerPath: container.terminationMessagePath ?? DEFAULT_PATH, hostPath, readonly: false };
}

/** Reads an exited container's termination message, or its log tail with FallbackToLogsOnError; undefined if there is none. */
export function readTerminationMessage(
  podDir: string,
  container: Container,
  status: ContainerStatus,
): string | undefined {
  const left = readEnd(messageFile(podDir, container.name, status.metadata.attempt), MESSAGE_BYTES_MAX);
  if (left !== undefined && left !== '') return left;
  if (container.terminationMessagePolicy !== 'FallbackToLogsOnError' || status.exitCode === 0) return undefined;
  const lines = (readEnd(status.logPath, LOG_READ_BYTES) ?? '')
    .split('\n')
    .map((line) => parseLogEntry(Buffer.from(line)))
    .filter((entry) => entry !== undefined)
    .slice(-LOG_LINES_MAX);
  const text = lines.map(({ content, partial }) => `${content.toString()}${partial ? '' : '\n'}`).join('');
  return text === '' ? undefined : text.slice(-LOG_BYTES_MAX);
}

function readEnd(path: string, bytesMax: number): string | undefined {
  const fd = attempt(() => openSync(path, 'r'));
  if (fd === undefined) return undefined;
  try {
    const { size } = fstatSync(fd);
    const buffer = Buffer.alloc(Math.min(size, bytesMax));
    readSync(fd, buffer, 0, buffer.length, size - buffer.length);
    return buffer.toString('utf8');
  } finally {
    closeSync(fd);
  }
}
