// Static analysis of one regular expression. scslre finds the cases in which a repeated character causes backtracking.
// The two rules here add the common cases with a repeated word, such as `/<!--.*?-->/` on `<!--<!--<!--…`.
import { visitRegExpAST, type AST } from '@eslint-community/regexpp';
import { getConsumedChars, getFirstConsumedChar, isPotentiallyEmpty } from 'regexp-ast-analysis';
import { analyse, type Report } from 'scslre';

const isGroup = (node: AST.Node): node is AST.Group | AST.CapturingGroup =>
  node.type === 'Group' || node.type === 'CapturingGroup';

/** Whether a search can run `loop` across many later starts of a match, fail after it, and repeat that from each start. */
function isRetried(loop: AST.Quantifier, flags: AST.Flags): boolean {
  const { chars } = getConsumedChars(loop, flags);
  const fitsInLoop = (element: AST.Element): boolean => {
    if (isGroup(element)) return element.alternatives.some(({ elements }) => elements.every(fitsInLoop));
    if (element.type === 'Quantifier') return element.min === 0 || fitsInLoop(element.element);
    if (element.type === 'Assertion')
      return ['start', 'end'].includes(element.kind) && flags.multiline && chars.has(0x0a);
    return !getConsumedChars(element, flags).chars.isDisjointWith(chars);
  };
  // A terminator such as `(?:"|$)` also accepts the end of the text.
  const canFail = (element: AST.Element): boolean =>
    !isPotentiallyEmpty(element, flags) && !(isGroup(element) && element.alternatives.some(({ raw }) => raw === '$'));
  const [before, after]: [AST.Element[], AST.Element[]] = [[], []];
  for (let node: AST.Node = loop; node.parent !== null; node = node.parent)
    for (const sibling of node.parent.type === 'Alternative' ? node.parent.elements : [])
      if (sibling !== node) (sibling.start < node.start ? before : after).push(sibling);
  return before.every(fitsInLoop) && after.some(canFail);
}

/** Whether two alternatives of a loop can start with the same character, as in `(?:\\.|[^"])*`. */
function hasOverlap({ element }: AST.Quantifier, flags: AST.Flags): boolean {
  const starts = isGroup(element)
    ? element.alternatives.map((each) => getFirstConsumedChar(each, 'ltr', flags).char)
    : [];
  return starts.some((a, i) => starts.slice(0, i).some((b) => !a.isDisjointWith(b)));
}

const retried = ({ raw }: AST.Quantifier): string =>
  `${raw} is retried at each position; anchor it, or let it always match`;

function describe(report: Report): string {
  if (report.type === 'Move') return retried(report.quant);
  const [a, b] = report.type === 'Trade' ? [report.startQuant, report.endQuant] : [report.quant, report.parentQuant];
  return `${a.raw} and ${b.raw} can match the same text; make them disjoint`;
}

/** Says why an expression can take superlinear time. Returns undefined if no cause is found. */
export function backtrackingOf(literal: { readonly source: string; readonly flags: string }): string | undefined {
  // A sticky expression is tried at one position only.
  const isSearch = !literal.flags.includes('y');
  const { parsed, reports } = analyse(literal, { maxReports: 1, reportTypes: { Move: isSearch } });
  const causes = reports.map(describe);
  visitRegExpAST(parsed.pattern, {
    onQuantifierEnter(loop) {
      if (loop.max !== Infinity) return;
      if (hasOverlap(loop, parsed.flags)) causes.push(`the alternatives of ${loop.raw} overlap; make them disjoint`);
      if (isSearch && isRetried(loop, parsed.flags)) causes.push(retried(loop));
    },
  });
  return causes[0];
}
