// Sources run a program with `runProgram`, which has a deadline and reports stderr. boundaries.ts applies this rule to each file.

/** The files and directories in packages/ that may spawn a process themselves, by the reason. */
const spawners: Readonly<Record<string, readonly string[]>> = {
  'runProgram itself': ['node/src/run-program.ts'],
  'the process runs for as long as it is needed': [
    'component/src/process/yarn-loader.ts',
    'explorer/src/process-tree.ts',
    'explorer/src/worker/stand-in/namespaces.ts',
    'kubelet/src/backup/pause-processes.ts',
    'kubelet/src/node/logind.ts',
    'kubelet/src/runtime/process/',
    'kubelet/src/volume/access/helper-process.ts',
    'naru/src/places/compose/component-service.ts',
    'naru/src/places/rootless/rootlesskit.ts',
    'naru/src/library/guard.ts',
    'naru/src/supervisor/processes/process-handle.ts',
    'node/src/parent-guard.ts',
  ],
  'the process shares a file descriptor, or streams binary data': [
    'component/src/directory-lock.ts',
    'naru/src/host/docker-cli.ts',
    'naru/src/nodes/namespaces/loopback-relay.ts',
    'naru/src/host/processes/node-cleanup.ts',
  ],
};
const maySpawn = Object.values(spawners).flat();

/** @param code the file's source without its comments */
export function checkProgramRules(path: string, code: string): string[] {
  if (!/^packages\/(?!testkit\/)[^/]+\/src\//u.test(path)) return [];
  const imports = code.match(/\bimport(?! type )[^;]*'(?:node:)?child_process'/gu) ?? [];
  const isListed = maySpawn.some((each) => path.startsWith(`packages/${each}`));
  return imports.some((each) => !isListed || /\bexec/u.test(each))
    ? [`${path}: use runProgram from @naru/node; a file that needs spawn is listed in scripts/program-rules.ts`]
    : [];
}
