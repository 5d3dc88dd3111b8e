/** Isolated, because it examines all children of this process. */
import { spawn } from 'node:child_process';
import t from '@naru/testkit/tap';
import { processStartTime } from '../../src/host/processes/process-table.ts';
import { waitForCommands } from '../../src/supervisor/handover.ts';

await t.test('a handover waits for a command that the supervisor runs', async (t) => {
  const { pid = 0 } = spawn('sleep', ['0.3']);
  await waitForCommands(t.testdir());
  t.equal(await processStartTime(pid), undefined);
});
