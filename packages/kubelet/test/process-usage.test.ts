import assert from 'node:assert/strict';
import fs from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import t from '@naru/testkit/tap';
import { readProcessStat } from '@naru/node/processes';
import { ProcessUsage } from '../src/runtime/process/process-usage.ts';

await t.test("a process pod's memory is right on a kernel with 16 KiB pages", async (t) => {
  const own = readProcessStat(process.pid) ?? assert.fail();
  const files: Readonly<Record<string, string>> = {
    [`/proc/${own.pid}/stat`]: fs.readFileSync('/proc/self/stat', 'latin1'),
    [`/proc/${own.pid}/statm`]: '900 96 32 1 0 100 0\n',
    [`/proc/${own.pid}/status`]: 'VmRSS:\t    1536 kB\nRssAnon:\t    1024 kB\nRssFile:\t     512 kB\n',
  };
  const { readdirSync, readFileSync } = fs;
  let usage;
  try {
    Object.assign(fs, { readdirSync: () => [String(own.pid)], readFileSync: (path: string) => files[path] });
    syncBuiltinESMExports();
    usage = new ProcessUsage().read(new Map([['a', { ...own, pid: own.session }]]));
  } finally {
    Object.assign(fs, { readdirSync, readFileSync });
    syncBuiltinESMExports();
  }
  t.equal(usage.get('a')?.workingSetBytes, 2 ** 20);
});
