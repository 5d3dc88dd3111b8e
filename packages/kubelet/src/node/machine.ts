import { createHash } from 'node:crypto';
import { statfsSync } from 'node:fs';
import { arch, cpus, freemem, hostname, release, totalmem } from 'node:os';
import { fileSystemSize, isInUserNamespace, readOrEmpty } from '@naru/node';
import type { Observation, Observations } from '../plan/eviction.ts';
import type { Machine } from '../plan/node-status.ts';

const architectures: Readonly<Record<string, string>> = { x64: 'amd64', ia32: '386' };

const readText = (path: string): string => readOrEmpty(path).trim();

export function readMachine(rootDir: string): Machine {
  const osImage = /^PRETTY_NAME="?([^"\n]*)/mu.exec(readText('/etc/os-release'))?.[1] ?? 'Linux';
  const machineID = readText('/etc/machine-id') || createHash('md5').update(hostname()).digest('hex');
  return {
    cpu: cpus().length,
    memoryBytes: totalmem(),
    ephemeralStorageBytes: fileSystemSize(statfsSync(rootDir)).capacityBytes,
    architecture: architectures[arch()] ?? arch(),
    kernelVersion: release(),
    osImage,
    machineID,
    systemUUID: readText('/sys/class/dmi/id/product_uuid') || machineID,
    bootID: readText('/proc/sys/kernel/random/boot_id'),
    isInUserNamespace: isInUserNamespace(),
  };
}

/** Measures the eviction signals. `imageDir` is the runtime's image directory. */
export function observeMachine(rootDir: string, imageDir: string | undefined): Observations {
  const available = /^MemAvailable:\s+(\d+) kB/mu.exec(readText('/proc/meminfo'))?.[1];
  const pids = Number(readText('/proc/sys/kernel/pid_max') || 32_768);
  const running = Number(readText('/proc/loadavg').split(' ')[3]?.split('/')[1] ?? 0);
  const disk = (dir: string): readonly [Observation, Observation | undefined] => {
    const stats = statfsSync(dir);
    const { availableBytes, capacityBytes } = fileSystemSize(stats);
    // Some file systems report no inode count.
    return [
      { available: availableBytes, capacity: capacityBytes },
      stats.files === 0 ? undefined : { available: stats.ffree, capacity: stats.files },
    ];
  };
  const [node, inodes] = disk(rootDir);
  const [images, imageInodes] = imageDir === undefined ? [] : disk(imageDir);
  const all = {
    'memory.available': {
      available: available === undefined ? freemem() : Number(available) * 1024,
      capacity: totalmem(),
    },
    'nodefs.available': node,
    'nodefs.inodesFree': inodes,
    'imagefs.available': images,
    'imagefs.inodesFree': imageInodes,
    'pid.available': { available: pids - running, capacity: pids },
  };
  return Object.fromEntries(Object.entries(all).filter(([, each]) => each !== undefined));
}
