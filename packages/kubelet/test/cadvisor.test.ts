import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import t, { type Test } from '@naru/testkit/tap';
import { VirtualClock } from '@naru/testkit';
import { cadvisorMetrics } from '../src/plan/cadvisor-metrics.ts';
import { sampleCgroups } from '../src/runtime/cri/cgroup-samples.ts';
import { CgroupStats } from '../src/runtime/cri/cgroup-stats.ts';
import { newPod, NOW, ready, runtime } from './plan/fixtures.ts';

type Files = Readonly<Record<string, string>>;

/** The same container under both versions. */
const v1: Files = {
  'cpuacct.usage': '2500000000',
  'cpuacct.stat': 'user 200\nsystem 50',
  'cpu.cfs_quota_us': '10000',
  'cpu.cfs_period_us': '100000',
  'cpu.shares': '2',
  'cpu.stat': 'nr_periods 30\nnr_throttled 20\nthrottled_time 1500000000',
  'memory.usage_in_bytes': '900',
  'memory.max_usage_in_bytes': '950',
  'memory.limit_in_bytes': '9223372036854771712',
  'memory.failcnt': '4',
  'memory.oom_control': 'oom_kill_disable 0\noom_kill 1',
  'memory.stat': 'rss 1\ntotal_cache 300\ntotal_rss_huge 2\ntotal_rss 500\ntotal_swap 7\ntotal_inactive_file 100',
  'blkio.throttle.io_serviced_recursive': '8:0 Read 1\n8:0 Write 2\n8:0 Total 3\nTotal 3',
  'blkio.throttle.io_service_bytes_recursive': '8:0 Read 512\n8:0 Write 4096\n8:0 Total 4608\nTotal 4608',
};
const v2: Files = {
  'cpu.stat':
    'usage_usec 2500000\nuser_usec 2000000\nsystem_usec 500000\nnr_periods 30\nnr_throttled 20\nthrottled_usec 1500000',
  'cpu.max': '10000 100000',
  'cpu.weight': '1',
  'memory.current': '900',
  'memory.peak': '950',
  'memory.max': 'max',
  'memory.swap.current': '7',
  'memory.events': 'max 4\noom 2\noom_kill 1',
  'memory.stat': 'anon 500\nfile 300\ninactive_file 100',
  'io.stat': '7:0 \n8:0 rbytes=512 wbytes=4096 rios=1 wios=2 dbytes=0 dios=0',
};

/** Scrapes a pod with the sandbox `s0` and the containers `main-0` and `gone-0`. @param children the cgroups in the pod's */
async function scrape(t: Test, version: 1 | 2, children: Readonly<Record<string, Files>>): Promise<readonly string[]> {
  const sys = t.testdir({ dev: { block: { '8:0': { uevent: 'MAJOR=8\nDEVNAME=sda\n' } } } });
  const write = (path: string, text: string): void => {
    mkdirSync(dirname(join(sys, 'fs/cgroup', path)), { recursive: true });
    writeFileSync(join(sys, 'fs/cgroup', path), `${text}\n`);
  };
  if (version === 2) write('cgroup.controllers', 'cpu memory io');
  for (const [child, files] of Object.entries(children))
    for (const [name, text] of Object.entries(files))
      write(join(version === 2 ? '' : (name.split('.')[0] ?? ''), 'pod', child, name), text);
  const lastRead = runtime(ready, [
    ['main', 'running', { image: 'app', startedAt: 5000 }],
    ['gone', 'running'],
  ]);
  const samples = await sampleCgroups([{ pod: newPod({}), status: {}, lastRead }], {
    stats: new CgroupStats(sys),
    cgroups: { parentOf: () => '/pod', qosPaths: ['/missing'] },
    sandboxImage: async () => 'pause',
    clock: new VirtualClock(NOW),
  });
  return cadvisorMetrics(samples, { cpu: 1, memoryBytes: 1 })
    .split('\n')
    .filter((line) => line.includes('pod="p"'));
}

for (const [version, files, child] of [
  [1, v1, 'main-0'],
  [2, v2, 'cri-containerd-main-0.scope'],
] as const)
  await t.test(
    `cgroup v${version} is converted to cAdvisor's series, without missing files and containers`,
    async (t) => {
      const labels = `container="main",id="/pod/${child}",image="app",name="main-0",namespace="ns",pod="p"`;
      const lines = await scrape(t, version, { [child]: files });
      t.same(
        lines.map((line) => line.replace('container_', '').replace(labels, '…').replace(` ${NOW}`, ' NOW')),
        [
          'cpu_usage_seconds_total{…,cpu="total"} 2.5 NOW',
          `last_seen{…} ${NOW / 1000} NOW`,
          'cpu_cfs_periods_total{…} 30 NOW',
          'cpu_cfs_throttled_periods_total{…} 20 NOW',
          'cpu_cfs_throttled_seconds_total{…} 1.5 NOW',
          'cpu_system_seconds_total{…} 0.5 NOW',
          'cpu_user_seconds_total{…} 2 NOW',
          'memory_cache{…} 300 NOW',
          'memory_failcnt{…} 4 NOW',
          'memory_max_usage_bytes{…} 950 NOW',
          'memory_rss{…} 500 NOW',
          'memory_swap{…} 7 NOW',
          'memory_total_inactive_file_bytes{…} 100 NOW',
          'memory_usage_bytes{…} 900 NOW',
          'memory_working_set_bytes{…} 800 NOW',
          'oom_events_total{…} 1 NOW',
          'spec_cpu_period{…} 100000',
          'spec_cpu_quota{…} 10000',
          'spec_cpu_shares{…} 2',
          'spec_memory_limit_bytes{…} 0',
          'start_time_seconds{…} 5',
          'fs_reads_bytes_total{…,device="/dev/sda"} 512 NOW',
          'fs_reads_total{…,device="/dev/sda"} 1 NOW',
          'fs_writes_bytes_total{…,device="/dev/sda"} 4096 NOW',
          'fs_writes_total{…,device="/dev/sda"} 2 NOW',
        ],
      );
    },
  );

await t.test("the pod and its sandbox have series, and CRI-O's monitor has none", async (t) => {
  const unlimited = { ...v2, 'cpu.max': 'max 100000' };
  const lines = await scrape(t, 2, {
    '': unlimited,
    'crio-s0': unlimited,
    'crio-conmon-main-0': unlimited,
    'crio-main-0': v2,
    'crio-gone-0': { 'cpu.stat': '' },
  });
  const labelsOf = (name: string) =>
    lines.filter((line) => line.startsWith(`${name}{`)).map((line) => /\{(.*),namespace/u.exec(line)?.[1]);
  const main = 'container="main",id="/pod/crio-main-0",image="app",name="main-0"';
  t.same(labelsOf('container_last_seen'), [
    'container="",id="/pod/crio-s0",image="pause",name="s0"',
    'container="",id="/pod",image="",name=""',
    main,
  ]);
  t.same(labelsOf('container_cpu_cfs_periods_total'), [main], 'only a cgroup with a quota has periods');
});
