import { spawn } from 'node:child_process';
import { existsSync, mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { eventually } from '@naru/testkit';
import type { Test } from '@naru/testkit/tap';

export const UNIT_DIR = '/etc/systemd/system';

/**
 * Writes a `systemctl` that runs a unit's command, and waits for its notification. `dir` gets the files `pid`, `journal` and
 * `notifications`. @returns the directory to put on the PATH
 */
export async function fakeSystemctl(t: Test, dir: string): Promise<string> {
  const systemctl = `#!/bin/sh
cd '${dir}'
runs() { [ -e pid ] && [ -e "/proc/$(cat pid)" ]; }
case "$1 $2" in
  'show --property=Version') echo Version=252 ;;
  'show --property=ActiveState') if runs; then echo active; else echo inactive; fi ;;
  start*)
    : > notifications
    command=$(sed -n 's/%%/%/g; s/^ExecStart=//p' "${UNIT_DIR}/$2")
    (cd /; NOTIFY_SOCKET='${dir}/notify' exec sh -c "exec $command") > journal 2>&1 < /dev/null &
    echo $! > pid
    until grep -q READY=1 notifications; do runs || { echo "Job for $2 failed" >&2; exit 1; }; sleep 0.1; done ;;
  stop*) kill "$(cat pid)"; while runs; do sleep 0.1; done ;;
esac
`;
  mkdirSync(join(dir, 'bin'));
  writeFileSync(join(dir, 'bin', 'systemctl'), systemctl, { mode: 0o755 });

  // Perl is part of every Debian system, and has Unix datagram sockets.
  const receive = `socket(S, AF_UNIX, SOCK_DGRAM, 0); bind(S, sockaddr_un("notify")) or die;
while (defined recv(S, $text, 4096, 0)) { open(F, ">>notifications"); print F "$text\\n"; close(F) }`;
  const receiver = spawn('perl', ['-MSocket', '-e', receive], { cwd: dir, stdio: 'ignore' });
  t.teardown(() => void receiver.kill());
  await eventually(() => existsSync(join(dir, 'notify')));
  return join(dir, 'bin');
}
