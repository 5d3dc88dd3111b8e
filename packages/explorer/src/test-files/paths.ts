import { readdirSync, statSync } from 'node:fs';
import { basename, isAbsolute, join } from 'node:path';

export const isDirectory = (path: string): boolean => statSync(path, { throwIfNoEntry: false })?.isDirectory() === true;
export const isUrl = (path: string): boolean => /^https?:\/\//u.test(path);
export const pathFrom = (dir: string, path: string): string => (isAbsolute(path) ? path : join(dir, path));
export const entriesOf = (dir: string): string[] =>
  readdirSync(dir)
    .toSorted()
    .map((name) => join(dir, name));
export const subdirectoriesOf = (dir: string): string[] =>
  entriesOf(dir).filter((each) => !basename(each).startsWith('.') && isDirectory(each));

export const KUSTOMIZATION_FILES: readonly string[] = ['kustomization.yaml', 'kustomization.yml', 'Kustomization'];
