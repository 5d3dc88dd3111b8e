/** notifications.json: what --notify has posted and has yet to post, so that a restart neither repeats nor loses a message. */
import { join } from 'node:path';
import { writeDurably } from '@naru/component';
import { files } from '../spec/data-dir-layout.ts';
import { formatJson, readJsonFile } from './json-file.ts';
import { notificationsFileSchema } from './options-file-schema.ts';

export interface Notifications {
  /** The URL that the rest applies to. */
  readonly url: string;
  /** The problems that have been announced, and have not ended. */
  readonly open: readonly { readonly level: 'fault' | 'warning'; readonly id: string; readonly headline: string }[];
  /** Oldest first. */
  readonly unsent: readonly string[];
  /** Why the last post failed. */
  readonly failure?: string | undefined;
}

/** Undefined if the file is missing, damaged or for another URL. */
export async function readNotifications(dataDir: string, url: string): Promise<Notifications | undefined> {
  const saved = await readJsonFile(join(dataDir, files.notifications), notificationsFileSchema);
  return saved?.url === url ? saved : undefined;
}

export async function saveNotifications(dataDir: string, state: Notifications): Promise<void> {
  await writeDurably(join(dataDir, files.notifications), formatJson(state), { mode: 0o600, createDirectory: false });
}
