/**
 * Merges the user's containerd settings into naru's. containerd's own `imports` cannot be used, because containerd 1.x replaces
 * a plugin's whole section with the imported one. Pure.
 */
import { UsageError } from '@naru/component';
import { parse, stringify, type TomlTable } from 'smol-toml';

const CRI = ['plugins', 'io.containerd.grpc.v1.cri'] as const;
/** The settings that naru must control to find a node's containerd and to clean up after it. */
const reserved: readonly (readonly string[])[] = [
  ['root'],
  ['state'],
  ['imports'],
  ['grpc', 'address'],
  [...CRI, 'cni', 'conf_dir'],
  [...CRI, 'cni', 'conf_template'],
  [...CRI, 'registry', 'config_path'],
  [...CRI, 'registry', 'mirrors'],
];

const isTable = (value: unknown): value is TomlTable =>
  typeof value === 'object' && value !== null && !Array.isArray(value) && !(value instanceof Date);

const has = (table: TomlTable, path: readonly string[]): boolean =>
  path.reduce<unknown>((value, key) => (isTable(value) ? value[key] : undefined), table) !== undefined;

/** Integers and floats stay distinct, as containerd requires. */
const read = (text: string): TomlTable => parse(text, { integersAsBigInt: true });

/** @param source names the file in errors @throws UsageError */
export function parseDropIn(text: string, source: string): TomlTable {
  const refuse = (problem: string): UsageError => new UsageError(`--containerd-config: ${source}: ${problem}`);
  let table: TomlTable;
  try {
    table = read(text);
  } catch (error) {
    throw refuse((error as Error).message.trimEnd());
  }
  if ((table['version'] ?? 2n) !== 2n) throw refuse('must use configuration version 2, which containerd 2 also reads');
  const path = reserved.find((each) => has(table, each));
  if (path === undefined) return table;
  const name = path.map((key) => (key.includes('.') ? `"${key}"` : key)).join('.');
  throw refuse(
    `${name} cannot be set${path.includes('registry') ? '; use --registry-mirror' : ', because naru manages it'}`,
  );
}

function merge(base: TomlTable, overrides: TomlTable): TomlTable {
  const merged = Object.entries(overrides).map(([key, value]) => {
    const current = base[key];
    return [key, isTable(current) && isTable(value) ? merge(current, value) : value] as const;
  });
  return { ...base, ...Object.fromEntries(merged) };
}

/** Tables are merged key by key. Other values, arrays included, replace naru's. @throws UsageError */
export function withDropIn(config: string, dropIn = ''): string {
  if (dropIn === '') return config;
  return `${stringify(merge(read(config), parseDropIn(dropIn, 'the saved file')), { numbersAsFloat: true })}\n`;
}
