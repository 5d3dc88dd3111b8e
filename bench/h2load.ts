import { runProgram } from '@naru/testkit';

/** Runs h2load in HTTP/2, with one thread. @returns the requests per second @throws Error when any request failed */
export async function h2load(options: {
  readonly url: string;
  readonly host: string;
  /** The path of the body of a POST. Default: a GET. */
  readonly bodyFile?: string | undefined;
  readonly connections: number;
  readonly seconds: number;
}): Promise<number> {
  const { url, host, bodyFile, connections, seconds } = options;
  const { stdout } = await runProgram('h2load', [
    '--npn-list=h2',
    `--clients=${connections}`,
    `--duration=${seconds}`,
    `--header=:authority: ${host}`,
    ...(bodyFile === undefined ? [] : [`--data=${bodyFile}`]),
    url,
  ]);
  if (!/ 0 failed, 0 errored[^]* 0 3xx, 0 4xx, 0 5xx/u.test(stdout)) throw new Error(`h2load: ${stdout}`);
  return Number(/([\d.]+) req\/s/u.exec(stdout)?.[1]);
}
