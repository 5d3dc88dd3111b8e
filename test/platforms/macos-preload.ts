/**
 * With `--import`, gives a Node process on Linux the limits of macOS. /proc, /sys and /run do not exist. The use of a socket or a program
 * that macOS lacks throws, and is appended to the file MACOS_VIOLATIONS in case the caller ignores the error.
 */
import childProcess from 'node:child_process';
import fs from 'node:fs';
import { createRequire, syncBuiltinESMExports } from 'node:module';
import net from 'node:net';

const SOCKET_PATH_BYTES_MAX = 103;

type Method = (this: unknown, ...args: unknown[]) => unknown;

function intercept(owner: object, name: string, rewrite: (args: unknown[]) => unknown[] | void): void {
  const methods = owner as Record<string, Method>;
  methods[name] = new Proxy(methods[name] as Method, {
    apply: (original, self, args: unknown[]) => original.apply(self, rewrite(args) ?? args),
  });
}

function refuse(what: string): never {
  fs.appendFileSync(process.env['MACOS_VIOLATIONS'] ?? '', `${process.argv[1]}: ${what}\n`);
  throw new Error(`not available on macOS: ${what}`);
}

function checkSocket(args: unknown[]): void {
  const [first, second] = args.flat();
  const positional = typeof first === 'string' ? { path: first } : { port: first, host: second };
  const { host, port, path, reusePort } = (typeof first === 'object' ? first : positional) as net.ListenOptions;
  if (reusePort === true) refuse(`SO_REUSEPORT on ${port}`);
  if (!path && host !== '127.0.0.1') refuse(`the address ${host}:${port}`);
  if (path && (path.startsWith('\0') || path.startsWith('/proc/') || Buffer.byteLength(path) > SOCKET_PATH_BYTES_MAX))
    refuse(`the socket ${path}`);
  // With one address, a second node or cluster would need the same port.
  if ([10_248, 10_250, 10_256].includes(Number(port))) refuse(`the fixed port ${port}`);
}

function checkProgram(file: unknown): void {
  if (file !== process.execPath && file !== '/bin/ps') refuse(`the program ${String(file)}`);
}

// The native module is Linux's, so it must be chosen first.
createRequire(import.meta.url)('@node-rs/crc32');
Object.defineProperty(process, 'platform', { value: 'darwin' });
for (const api of [fs, fs.promises])
  for (const name of Object.keys(api))
    if (/^(?:access|exists|l?stat|mkdir|open|read(?:dir|File|link)|realpath|writeFile)(?:Sync)?$/u.test(name))
      intercept(api, name, ([path, ...rest]) => [
        /^\/(?:proc|sys|run)\b/u.test(String(path)) ? '/proc/0/absent' : path,
        ...rest,
      ]);
intercept(net.Server.prototype, 'listen', checkSocket);
intercept(net.Socket.prototype, 'connect', checkSocket);
intercept(childProcess.ChildProcess.prototype, 'spawn', ([options]) => {
  const { file } = options as { file: string };
  // A Mac may have Docker, but this one has none.
  return file === 'docker' ? [{ ...(options as object), file: '/proc/0/absent' }] : checkProgram(file);
});
for (const name of ['spawnSync', 'execFileSync']) intercept(childProcess, name, ([file]) => checkProgram(file));
syncBuiltinESMExports();
