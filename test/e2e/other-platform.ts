/** Node flags that make a program and its worker threads see another operating system, without Linux's file systems and user IDs. */
export function pretendPlatform(platform: NodeJS.Platform): readonly string[] {
  const preload = `
    const fs = process.getBuiltinModule('node:fs');
    Object.defineProperty(process, 'platform', { value: '${platform}' });
    for (const name of ['getuid', 'geteuid', 'getgid', 'getegid']) delete process[name];
    for (const api of [fs, fs.promises])
      for (const [name, original] of Object.entries(api))
        if (/^(access|exists|open|readdir|readFile|readlink|stat)(Sync)?$/.test(name))
          api[name] = (path, ...rest) => {
            if (!/^.(proc|sys|run)\\b/.test(path)) return original(path, ...rest);
            console.error('used ' + path + ' on ${platform}');
            process.exit(99);
          };
    const threads = process.getBuiltinModule('node:worker_threads');
    threads.Worker = class extends threads.Worker {
      constructor(file, options) {
        super(file, { ...options, execArgv: [...(options?.execArgv ?? []), '--import', import.meta.url] });
      }
    };
    process.getBuiltinModule('node:module').syncBuiltinESMExports();`;
  return ['--import', `data:text/javascript;base64,${Buffer.from(preload).toString('base64')}`];
}
