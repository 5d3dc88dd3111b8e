/** `$(NAME)` references in env values, commands and arguments (k8s.io/kubernetes/third_party/forked/golang/expansion). */

/**
 * Replaces each `$(NAME)` that `lookup` resolves, and leaves the others unchanged. `$$` escapes a dollar sign, so `$$(NAME)`
 * becomes `$(NAME)`.
 */
export function expand(text: string, lookup: (name: string) => string | undefined): string {
  return text.replaceAll(/\$(?:\$|\(([^)]*)(\))?)/gu, (whole, name: string, closing: string | undefined) => {
    // An unclosed reference takes the rest of the text, in which only escapes remain.
    if (closing === undefined) return whole.replaceAll('$$', '$');
    return lookup(name) ?? whole;
  });
}
