const RETURNS_VALUE = /\breturn\b(?!\s*[;}])|\[native code\]/u;
const ENDS_WITH_BLOCK = /\}$/u;
/** Transpilers rename imports, as in `(0, _assert.equal)(…)`. */
const CALLS_ASSERTION = /(?:\b|_)(?:expect|assert)\b[\w.)]*\(/u;

/**
 * Whether a function only asserts, so that it has passed if it returns undefined. The result alone cannot tell, because
 * `(object) => object.status?.ready` returns undefined to keep waiting.
 */
export function isAssertion(check: (...args: never[]) => unknown): boolean {
  const source = String(check);
  return !RETURNS_VALUE.test(source) && (ENDS_WITH_BLOCK.test(source) || CALLS_ASSERTION.test(source));
}
