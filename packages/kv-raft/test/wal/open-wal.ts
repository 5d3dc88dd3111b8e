import { replayWal, type WalReplay } from '../../src/wal/replay.ts';
import { Wal, type WalOptions } from '../../src/wal/wal.ts';

/** Replays a WAL and opens it for appending. */
export async function openWal(
  options: WalOptions,
  replayOptions?: Parameters<typeof replayWal>[2],
): Promise<{ readonly wal: Wal; readonly replay: WalReplay }> {
  const replay = await replayWal(options.disk, options.directory, replayOptions);
  return { wal: await Wal.open(options, replay), replay };
}
