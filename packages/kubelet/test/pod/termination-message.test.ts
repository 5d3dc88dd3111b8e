import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from '@naru/testkit/tap';
import { readTerminationMessage, terminationMessageMount } from '../../src/pod/termination-message.ts';
import { containerStatus } from '../support/container-status.ts';

await t.test('the termination message comes from its file, or from the end of the log after an error', async (t) => {
  const dir = t.testdir();
  const podDir = join(dir, 'pod');
  const container = { name: 'main', terminationMessagePolicy: 'FallbackToLogsOnError' };
  const mount = terminationMessageMount(podDir, container, 0);
  t.equal(mount.containerPath, '/dev/termination-log');
  const logPath = join(dir, 'message.log');
  writeFileSync(logPath, '2026-01-01T00:00:00.000000000Z stdout F one\n2026-01-01T00:00:00.000000000Z stderr F two\n');
  const ended = containerStatus({ exitCode: 1, logPath });
  t.equal(readTerminationMessage(podDir, container, ended), 'one\ntwo\n');
  t.equal(readTerminationMessage(podDir, container, containerStatus({ logPath })), undefined);
  t.equal(readTerminationMessage(podDir, { name: 'main' }, ended), undefined);
  writeFileSync(logPath, `2026-01-01T00:00:00.000000000Z stdout F ${'x'.repeat(6000)}\n`);
  t.equal(readTerminationMessage(podDir, container, ended), `${'x'.repeat(2047)}\n`, 'a long line is cut to its end');
  writeFileSync(mount.hostPath, 'bye');
  t.equal(readTerminationMessage(podDir, container, ended), 'bye');
});
