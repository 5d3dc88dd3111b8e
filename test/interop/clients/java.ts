// Compiles and runs the Java programs of the tests.
import { readdir } from 'node:fs/promises';
import { delimiter, join } from 'node:path';
import { runProgram } from '@naru/testkit';
import { ensureSpark } from '../../../scripts/programs.ts';

const COMPILE_TIMEOUT_MS = 300_000;
/** fabric8 and its dependencies. */
const clientJar =
  /^(?:kubernetes-|vertx-|netty-(?!.*-(?:linux|osx|windows)-)|jackson-(?!module)|snakeyaml|slf4j-api|zjsonpatch|commons-(?:compress|io|lang3|codec))/u;

const programs = await ensureSpark();
export const skip = programs === undefined && 'there is no micromamba that fetches Java and Spark';
export const { jdk = '', jars = '' } = programs ?? {};
/** The options that make a short-lived JVM start sooner. */
export const quickStart = ['-XX:TieredStopAtLevel=1', '-XX:+UseSerialGC'];

export async function clientJars(): Promise<string[]> {
  return (await readdir(jars)).filter((name) => clientJar.test(name)).map((name) => join(jars, name));
}

/** Compiles a source file of this directory into the directory `to`. */
export async function compileJava(source: string, to: string, classPath: readonly string[]): Promise<void> {
  const args = ['-proc:none', '-cp', classPath.join(delimiter), '-d', to, join(import.meta.dirname, source)];
  await runProgram(join(jdk, 'bin', 'javac'), args, { timeoutMs: COMPILE_TIMEOUT_MS });
}
