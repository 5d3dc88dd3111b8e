// Reads the TAP output of one test file: what passed, what failed and what did not run.

export interface Skip {
  /** The test's name after those of its parents; empty if the whole file was skipped. */
  readonly path: readonly string[];
  readonly reason: string;
}

export interface TapReport {
  /** Top-level tests that passed. A test that contains nothing but skips is not one of them. */
  readonly passed: number;
  /** Top-level tests that failed. */
  readonly failed: number;
  /** Skipped and todo tests at any depth. */
  readonly skips: readonly Skip[];
  /** The `not ok` lines with their diagnostics. */
  readonly failureLines: readonly string[];
  /** Whether the file printed its plan, which a crashed one does not. */
  readonly isComplete: boolean;
}

interface Results {
  passed: number;
  failed: number;
  readonly skips: Skip[];
}

const SUBTEST_INDENT = 4;
const NO_REASON = 'no reason given';
/** `ok 1 - NAME # SKIP REASON`; a `#` or a backslash within NAME and REASON is escaped with a backslash. */
const testPoint = /^( *)(not )?ok\b(?: \d+)?(?: -)? ?((?:[^\\#]|\\.?)*)(?:# *(?:(SKIP|TODO)\b ?(.*))?)?/iu;
/** `1..0 # REASON`, at the top level. */
const plan = /^1\.\.(\d+)(?: # (?:SKIP\b ?)?(.*))?/u;

const unescape = (text: string): string => text.replaceAll(/\\([\\#])/gu, '$1').trim();

function reasonOf(directive: string, text: string): string {
  const reason = unescape(text) || NO_REASON;
  return directive.toUpperCase() === 'TODO' ? `todo: ${reason}` : reason;
}

/** Counts the results in the lines that a test file printed. */
export function readTap(lines: readonly string[]): TapReport {
  /** Results so far by depth. Subtests are printed before the test point of their parent, which consumes them. */
  const levels: (Results | undefined)[] = [];
  const at = (depth: number): Results => (levels[depth] ??= { passed: 0, failed: 0, skips: [] });
  const failureLines: string[] = [];
  let isComplete = false;
  /** The last test point: lines indented by two more spaces are its diagnostics, which may quote anything. */
  let last: { readonly indent: string; readonly isFailure: boolean } | undefined;
  let isInDiagnostics = false;
  for (const line of lines) {
    if (last !== undefined && (isInDiagnostics || line === `${last.indent}  ---`)) {
      isInDiagnostics = line !== `${last.indent}  ...`;
      if (last.isFailure) failureLines.push(line);
      continue;
    }
    const [, count, why = ''] = plan.exec(line) ?? [];
    if (count !== undefined) isComplete = true;
    if (count === '0') at(0).skips.push({ path: [], reason: reasonOf('SKIP', why) });
    const [, indent, not, escapedName = '', directive, text = ''] = testPoint.exec(line) ?? [];
    if (indent === undefined || indent.length % SUBTEST_INDENT !== 0) continue;
    const depth = indent.length / SUBTEST_INDENT;
    const name = unescape(escapedName);
    const [results, children] = [at(depth), at(depth + 1)];
    levels.length = depth + 1;
    last = { indent, isFailure: not !== undefined && directive === undefined };
    if (directive !== undefined) {
      results.skips.push({ path: [name], reason: reasonOf(directive, text) });
      continue;
    }
    results.skips.push(...children.skips.map(({ path, reason }) => ({ path: [name, ...path], reason })));
    if (last.isFailure) {
      results.failed++;
      failureLines.push(line);
    } else if (children.passed > 0 || children.skips.length === 0) results.passed++;
  }
  return { ...at(0), failureLines, isComplete };
}
