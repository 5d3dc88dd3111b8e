import t from '@naru/testkit/tap';
import { parseFlags, systemClock } from '@naru/component';
import { SeededRandom, SimulatedDisk } from '@naru/testkit';
import { readWhole } from '../src/disk/disk.ts';
import { unsyncedDisk } from '../src/disk/unsynced-disk.ts';
import { flags, toOptions } from '../src/flags.ts';

await t.test('an unsynced disk writes, but never syncs', async (t) => {
  const simulated = new SimulatedDisk({ clock: systemClock, random: new SeededRandom(1) });
  await simulated.makeDirectory('/data');
  const disk = unsyncedDisk(simulated);
  const file = await disk.create('/data/log', { syncsEachWrite: true });
  await file.write(Buffer.from('entry'), 0);
  await file.datasync();
  await disk.syncDirectory('/data');
  t.equal(simulated.counts.syncs, 0);
  t.equal((await readWhole(disk, '/data/log')).toString(), 'entry');
  await (await simulated.open('/data/log')).datasync();
  t.equal(simulated.counts.syncs, 1, 'the disk below counts syncs');
});

await t.test('only --unsafe-no-fsync replaces the disk', async (t) => {
  t.equal((await toOptions(parseFlags(flags, []))).member.disk, undefined);
  t.ok((await toOptions(parseFlags(flags, ['--unsafe-no-fsync=true']))).member.disk);
});
